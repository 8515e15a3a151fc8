//! `muster instance wait`: waits for a pass of a probe that starts after the command.

use super::instance_args::InstanceArgs;
use crate::arguments::deadline;
use crate::node_error::NodeError;
use crate::{Failure, eprint_line, origin, print_line, warn};
use muster_api::explain::{ExplainInstance, InstanceExplanation};
use muster_api::naming::InstanceState;
use muster_base::escape;
use muster_base::units::format_duration;
use muster_command::service_client::ServiceClient;
use muster_core::verdicts::check_state::CheckState;
use muster_core::verdicts::plugin::Outcome;
use muster_import::migration::missing_export;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout of one request. Behind a load balancer, the next one may reach a member that works.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Time after which a link that has not reported is named as the obstacle.
const EXPORT_PATIENCE: Duration = Duration::from_secs(15);
const NO_RESPONSE: &str = "the node does not respond in time, or has no quorum";
const NOT_EXPORTED: &str =
    "it passes its check, but the link has not copied it to Nacos; see `muster migration status`";

#[derive(Debug, clap::Args)]
pub(crate) struct WaitArgs {
    #[command(flatten)]
    instance: InstanceArgs,
    /// Time after which to give up
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = deadline)]
    timeout: Duration,
    /// Succeed although the instance is drained or disabled, as before `drain --undo`
    #[arg(long)]
    allow_disabled: bool,
}

/// The result of one poll.
#[derive(PartialEq)]
enum Progress {
    /// The node gave no answer, for this reason.
    Unknown(String),
    Unregistered,
    /// Registered, but not ready for this reason. No reason is final, since a new process may register.
    Waiting(&'static str),
    Ready,
}

impl Progress {
    fn describe(&self) -> String {
        match self {
            Self::Unknown(reason) => format!("its state is not known: {}", escape::line(reason)),
            Self::Unregistered => "it is not registered".into(),
            Self::Waiting(reason) => (*reason).into(),
            Self::Ready => "it has passed its check".into(),
        }
    }
}

/// Returns why an instance is not ready.
fn obstacle(instance: &InstanceState, allow_disabled: bool) -> Option<&'static str> {
    if origin::source(instance.origin.as_ref()).is_some() {
        return Some("it is copied from another registry, and Muster does not check imported instances");
    }
    if origin::lacks_client(instance.origin.as_ref()) {
        return Some("it is retained, and its client has yet to register again");
    }
    Some(match instance.check.check_state {
        None => "no check covers it; see `muster check list`",
        Some(CheckState::Unknown) => "its state needs a newer release of this command",
        Some(CheckState::Failing) => "it fails its check",
        Some(CheckState::Pending) if instance.check.unverified => "its check gives no verdicts",
        Some(CheckState::Pending) => "it has yet to pass its check",
        Some(CheckState::Passing) if !instance.healthy => {
            "its heartbeats have stopped, or its client reports it as unhealthy"
        }
        Some(CheckState::Passing) if !instance.values.enabled && !allow_disabled => {
            "it passes its check, but is disabled; see `muster instance enable`, or --allow-disabled for a \
             drain that you undo afterwards"
        }
        Some(CheckState::Passing) => return None,
    })
}

fn is_temporary(error: &NodeError) -> bool {
    match error {
        NodeError::Transport(error) => !matches!(error, muster_client::Error::InvalidUrl(_)),
        NodeError::Rejected { status, .. } => {
            status.is_server_error() || [408, 429].contains(&status.as_u16())
        }
        NodeError::InvalidRequest(_)
        | NodeError::Certificate(_)
        | NodeError::Json(_)
        | NodeError::TooOld { .. }
        | NodeError::Shared(_)
        | NodeError::Local(_) => false,
    }
}

/// Reads through a barrier, so that a member which is cut off cannot report an outdated pass.
async fn poll(
    WaitArgs { instance: target, allow_disabled, .. }: &WaitArgs,
    client: &ServiceClient<'_>,
    started_at: Instant,
) -> Result<Progress, Failure> {
    let state = match timeout(REQUEST_TIMEOUT, client.current_state_with_overrides()).await {
        Ok(Err(failure)) if is_temporary(&failure.error) => {
            return Ok(Progress::Unknown(failure.to_string()));
        }
        Ok(state) => state?.unwrap_or_default(),
        Err(_) => return Ok(Progress::Unknown(NO_RESPONSE.into())),
    };
    let instances = target.matching(&state);
    if let Some(reason) = instances.iter().find_map(|instance| obstacle(instance, *allow_disabled)) {
        return Ok(Progress::Waiting(reason));
    }
    if instances.is_empty() {
        return Ok(Progress::Unregistered);
    }
    // A process that restarts without deregistering keeps the pass of its predecessor.
    let waited = started_at.elapsed();
    let mut progress = explain(target, client, true)
        .await
        .map_or_else(Progress::Unknown, |explanation| judge_verdict(&explanation, waited));
    if progress == Progress::Ready
        && let Some(instance) = instances.first().filter(|_| state.ephemeral)
    {
        // A deployment goes on to stop the providers in Nacos, whose consumers then need the export.
        let address = instance.address();
        progress = match timeout(EXPORT_PATIENCE, missing_export(client.server, &client.key, &address)).await
        {
            Ok(Ok(None)) => Progress::Ready,
            Ok(Ok(Some(_))) | Err(_) => Progress::Waiting(NOT_EXPORTED),
            Ok(Err(failure)) => Progress::Unknown(failure.to_string()),
        };
    }
    if progress == Progress::Ready && instances.iter().any(|instance| instance.values.weight <= 0.0) {
        warn("the instance has the weight 0, so consumers do not call it");
    }
    Ok(progress)
}

/// Accepts only a pass whose probe cannot have started before the time `waited`.
fn judge_verdict(explanation: &InstanceExplanation, waited: Duration) -> Progress {
    const NO_NEW_PROBE: Progress = Progress::Waiting("it has yet to pass a new probe");
    let Some(last) = explanation.probe.as_ref().and_then(|probe| probe.last.as_ref()) else {
        return NO_NEW_PROBE;
    };
    if ![Outcome::Passed, Outcome::Warning].map(Into::into).contains(&last.outcome) {
        return Progress::Waiting("it has not passed its last probe");
    }
    let age = explanation.time.saturating_sub(last.time);
    let probe_timeout = explanation.profile.timeout.value.as_u64().unwrap_or(u64::MAX);
    if Duration::from_millis(age.saturating_add(probe_timeout)) < waited {
        Progress::Ready
    } else {
        NO_NEW_PROBE
    }
}

/// Returns the explanation of the probing member, or why there is none.
async fn explain(
    target: &InstanceArgs,
    client: &ServiceClient<'_>,
    refresh: bool,
) -> Result<InstanceExplanation, String> {
    let (ip, port) = target.address.clone();
    let refresh = refresh.then_some(true);
    let request = ExplainInstance { service: client.service(), ip, port, aggregation: None, refresh };
    let response = timeout(REQUEST_TIMEOUT, client.server.call(&request)).await.map_err(|_| NO_RESPONSE)?;
    let explanation = response.map_err(|failure| failure.to_string())?.data;
    match explanation.missing_members.first() {
        Some(missing) => Err(format!("member {}: {}", missing.member, missing.reason)),
        None => Ok(explanation),
    }
}

/// Describes the last verdict. `None` without a check.
async fn last_verdict(target: &InstanceArgs, client: &ServiceClient<'_>) -> Option<String> {
    let explanation = match explain(target, client, false).await {
        Ok(explanation) => explanation,
        Err(reason) => return Some(format!("not known: {reason}")),
    };
    let Some(last) = explanation.probe?.last else { return Some("none yet".into()) };
    let age = format_duration(explanation.time.saturating_sub(last.time));
    let separator = if last.message.is_empty() { "" } else { ": " };
    let verdict = format!("{} {}", last.outcome.0, last.code);
    Some(format!("{}, {age} ago{separator}{}", verdict.trim_end(), last.message))
}

/// Polls until the instance is ready, and prints each change of its progress.
async fn until_ready<'a>(
    arguments: &'a WaitArgs,
    client: &mut ServiceClient<'a>,
    last: &mut Option<Progress>,
) -> Result<(), Failure> {
    let target = &arguments.instance;
    let started_at = Instant::now();
    loop {
        let progress = poll(arguments, client, started_at).await?;
        if progress == Progress::Ready {
            return Ok(());
        }
        // A node that was down at the start could not resolve the name of the namespace.
        if progress == Progress::Unregistered && matches!(last, Some(Progress::Unknown(_))) {
            *client = target.service.client_or_assume_id().await?;
        }
        if last.as_ref() != Some(&progress) {
            eprint_line(&format!("Waiting for {}: {}.", target.label(), progress.describe()));
        }
        *last = Some(progress);
        sleep(POLL_INTERVAL).await;
    }
}

pub(super) async fn run(arguments: &WaitArgs) -> Result<(), Failure> {
    let target = &arguments.instance;
    let mut client = target.service.client_or_assume_id().await?;
    let mut last = None;
    let waited = timeout(arguments.timeout, until_ready(arguments, &mut client, &mut last)).await;
    let label = format!("{} in {}", target.label(), client.label());
    if let Ok(result) = waited {
        return result.map(|()| print_line(&format!("{label} is ready: {}.", Progress::Ready.describe())));
    }
    let progress = last.unwrap_or_else(|| Progress::Unknown(NO_RESPONSE.into()));
    let mut message = format!("{label} is not ready after {:?}: {}", arguments.timeout, progress.describe());
    if matches!(progress, Progress::Waiting(_)) {
        let verdict = last_verdict(target, &client).await;
        message.extend(verdict.map(|verdict| format!("\nlast verdict: {}", escape::line(&verdict))));
    }
    Err(Failure::failed(message))
}
