//! Conformance checks for member lookups.

use super::scene::{self, Manner};
use super::{Found, Report, health};
use crate::plugin::ask::{Loaded, this_node};
use crate::plugin::{Failure, failed};
use muster_core::plugin::Settings;
use muster_wasm::{End, LiveCall, LookupCall, LookupFiles, LookupNames, Trial};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(1);

pub(super) async fn check(loaded: &Loaded, told: &Settings, report: &mut Report) -> Result<(), Failure> {
    let mut leaks = false;
    let mut ask = async |endpoint: Option<SocketAddr>, cookie: Option<Vec<u8>>| {
        let call = question(loaded, told, endpoint, cookie);
        let trial = loaded.host.record(loaded.name(), LiveCall::Find(call), false).await.map_err(failed)?;
        leaks |= trial.shows_secret;
        Ok::<_, Failure>(trial)
    };
    let nothing = ask(None, None).await?;
    report.add(
        "without-sources",
        "reports a fault, not an empty list, when no source is readable",
        no_empty_list(&nothing),
    );
    let closed = scene::closed().await.map_err(failed)?;
    report.add(
        "dead-endpoint",
        "returns no empty list when the endpoint is down",
        no_empty_list(&ask(Some(closed), None).await?),
    );
    for (name, rule, manner) in [
        ("honours-deadline", "meets the deadline when the endpoint never responds", Manner::Silent),
        ("noise", "returns no empty list for random bytes", Manner::Noise),
        ("hangs-up", "returns no empty list when the endpoint closes immediately", Manner::HangsUp),
    ] {
        let target = scene::open(manner).await.map_err(failed)?;
        report.add(name, rule, no_empty_list(&ask(Some(target), None).await?));
    }
    let noise = ask(None, Some(scene::noise(4096))).await?;
    report.add("strange-cookie", "tolerates a cookie from another version", broken(&noise));
    report.add(
        "replays",
        "replaying a trace gives the same list",
        health::again(loaded, &nothing).await?,
    );
    if loaded.descriptor.secrets().next().is_some() {
        let found = if leaks { Err("a secret was leaked".into()) } else { Ok(()) };
        report.add("keeps-secrets", "does not leak secrets in results, errors or the log", found);
    }
    Ok(())
}

/// Builds a call in which every URL setting points to `endpoint`, with no files or DNS names available.
fn question(
    loaded: &Loaded,
    told: &Settings,
    endpoint: Option<SocketAddr>,
    cookie: Option<Vec<u8>>,
) -> LookupCall {
    let mut settings = told.clone();
    let endpoints = endpoint.map(|_| loaded.component.manifest.grants.fetch.clone()).unwrap_or_default();
    for key in &endpoints {
        settings.extend(endpoint.map(|address| (key.clone(), format!("http://{address}/members"))));
    }
    let files = LookupFiles {
        folder: PathBuf::from("/nowhere"),
        names: loaded.component.manifest.grants.files.clone(),
    };
    LookupCall {
        node: this_node(),
        settings: Arc::new(settings),
        cookie,
        files,
        endpoints,
        names: LookupNames::default(),
        lacking: None,
        deadline: DEADLINE,
    }
}

fn no_empty_list(trial: &Trial) -> Found {
    broken(trial)?;
    match &trial.trace.end {
        End::Answer(said) if said["changed"]["members"].as_array().is_some_and(Vec::is_empty) => {
            Err("returned an empty list".into())
        }
        _ => Ok(()),
    }
}

/// Fails if the plugin crashed. A fault that it reports itself is acceptable.
fn broken(trial: &Trial) -> Found {
    match &trial.trace.end {
        End::Error { code, message } if !code.starts_with("plugin.fault.") => {
            Err(format!("{code}: {message}"))
        }
        _ => Ok(()),
    }
}
