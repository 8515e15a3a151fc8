//! The slow steps that prepare a candidate outside the rollout task: fetch, verify, compile and validate.

use crate::file_transfer::{FetchError, fetch};
use crate::package::{Origin, Package, verify};
use crate::plugins::{Identity, KeptError};
use crate::registry::Registry;
use crate::validation::{Users, show_the_ill, would_lose_all};
use crate::version_store::Kept;
use muster_cluster::Links;
use muster_core::rollout::Digests;
use muster_settings::plugin_secrets::Secrets;
use muster_trust::Trust;
use muster_wasm::{PluginHost, PluginVersion};
use std::sync::Arc;
use std::time::Duration;

/// Delay before retrying to fetch files that no member had.
const FETCH_AGAIN: Duration = Duration::from_secs(1);

/// A long-running step in preparing a candidate.
pub(crate) enum Step {
    Fetch(Kept, Option<Links>, Digests),
    /// Also stores the package if it came from another member.
    Verify(Arc<Package>, Trust, Origin, Option<Kept>),
    Compile(Arc<Package>),
    /// The candidate, the active version and the plugin's users.
    Validate(PluginVersion, Option<PluginVersion>, Users),
}

impl Step {
    async fn take(self, host: PluginHost, secrets: Secrets, registry: &dyn Registry) -> Result<Done, String> {
        match self {
            Self::Fetch(kept, links, digests) => match fetch(kept, links.as_ref(), &digests).await {
                Ok(package) => Ok(Done::Fetched(Some(Arc::new(package)))),
                Err(FetchError::Nowhere) => {
                    tokio::time::sleep(FETCH_AGAIN).await;
                    Ok(Done::Fetched(None))
                }
                Err(FetchError::Kept(error)) => Err(of_disk(&error)),
            },
            Self::Verify(package, trust, origin, kept) => {
                let verifying = package.clone();
                let verified = tokio::task::spawn_blocking(move || {
                    verify(&verifying, &trust, origin)?;
                    let stored = kept.map(|kept| kept.store(&verifying)).transpose();
                    stored.map(drop).map_err(|error| of_disk(&error))
                });
                let verified = verified.await;
                verified.map_err(|_| "verification was aborted".to_owned())??;
                Ok(Done::Verified(package))
            }
            Self::Compile(package) => {
                let component = package.component.clone();
                let prepared = host.prepare(component.wasm, component.manifest).await;
                prepared.map(Done::Compiled).map_err(|error| with_cause(&error))
            }
            Self::Validate(version, active, users) => {
                users.refuse(&version, &secrets).await?;
                users.would_be_left(&version, active.as_ref(), &secrets, registry).await?;
                would_lose_all(&version, active.as_ref()).await?;
                show_the_ill(&version).await?;
                Ok(Done::Validated(users.is_called))
            }
        }
    }
}

/// A step that has not run yet.
pub(crate) struct Begun {
    pub(crate) whom: Identity,
    pub(crate) serial: u64,
    pub(crate) step: Step,
}

impl Begun {
    pub(crate) async fn run(self, host: PluginHost, secrets: Secrets, registry: &dyn Registry) -> Stepped {
        let Self { whom, serial, step } = self;
        Stepped { whom, serial, end: step.take(host, secrets, registry).await }
    }
}

/// The result of a step.
pub(crate) struct Stepped {
    pub(crate) whom: Identity,
    pub(crate) serial: u64,
    pub(crate) end: Result<Done, String>,
}

/// The output of a successful step.
pub(crate) enum Done {
    /// `None` if no reachable member has the files.
    Fetched(Option<Arc<Package>>),
    Verified(Arc<Package>),
    Compiled(PluginVersion),
    /// Whether the plugin checks any instances.
    Validated(bool),
}

/// Logs the error and returns a message for other members, without the local path.
fn of_disk(error: &KeptError) -> String {
    tracing::error!(%error, "failed to store the files of a plugin version");
    "its files cannot be stored in the data directory; see the node's log".to_owned()
}

/// Formats an error and its causes on one line.
pub(crate) fn with_cause(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text = format!("{text}: {error}");
        cause = error.source();
    }
    text
}
