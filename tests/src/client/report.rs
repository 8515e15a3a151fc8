//! Scenario results: one file per SDK and feature, from which `tests/matrix` generates the compatibility
//! matrix.

use super::sdk::{self, Sdk, Transport};
use super::{ScenarioResult, Unsupported};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Mutex, PoisonError};

/// A row of the matrix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[allow(missing_docs, reason = "documented by `Feature::title`")]
pub enum Feature {
    Register,
    BatchRegister,
    Deregister,
    ClusterFilter,
    HealthFilter,
    Paging,
    Subscribe,
    Unsubscribe,
    Metadata,
    Persistent,
    Namespaces,
    Keeps,
    Dies,
    Restart,
    Cut,
    SeenByAll,
    HearsAll,
    Configure,
    Listen,
    ListenOn,
}

impl Feature {
    /// Returns the row title in the matrix.
    pub fn title(self) -> &'static str {
        match self {
            Self::Register => "register with cluster, weight and metadata",
            Self::BatchRegister => "batch registration",
            Self::Deregister => "deregister",
            Self::ClusterFilter => "query with cluster filter",
            Self::HealthFilter => "query with health filter",
            Self::Paging => "list services with pagination",
            Self::Subscribe => "subscribe: notified of changes",
            Self::Unsubscribe => "unsubscribe: notifications stop",
            Self::Metadata => "subscribers are notified of metadata changes",
            Self::Persistent => "persistent instances",
            Self::Namespaces => "namespace isolation",
            Self::Keeps => "instances stay healthy while the client runs",
            Self::Dies => "instances are removed when the client is killed",
            Self::Restart => "registrations and subscriptions recover after a server restart",
            Self::Cut => "registrations and subscriptions recover after a connection loss",
            Self::SeenByAll => "its instances reach the subscribers of every SDK",
            Self::HearsAll => "its subscribers receive the instances of every SDK",
            Self::Configure => "configurations: publish, read, remove",
            Self::Listen => "configuration listeners are notified of each change",
            Self::ListenOn => "configuration listeners recover after a server restart and a connection loss",
        }
    }
}

static VERSIONS: Mutex<BTreeMap<&str, String>> = Mutex::new(BTreeMap::new());

/// Records the version that the SDK's package reports.
pub(super) fn record_version(sdk: &Sdk, version: &str) {
    VERSIONS.lock().unwrap_or_else(PoisonError::into_inner).insert(sdk.name, version.to_owned());
}

/// Runs a scenario and records its result.
///
/// # Panics
/// If the scenario panics.
#[allow(clippy::print_stderr, reason = "libtest shows it with the test")]
pub fn prove(sdk: &'static Sdk, feature: Feature, scenario: impl FnOnce(&'static Sdk) -> ScenarioResult) {
    let outcome = catch_unwind(AssertUnwindSafe(|| scenario(sdk)));
    match &outcome {
        Ok(Ok(())) => write(sdk, feature, json!({"result": "works"})),
        Ok(Err(Unsupported(reason))) => {
            eprintln!("{} lacks it: {reason}", sdk.name);
            write(sdk, feature, json!({"result": "lacks", "why": reason}));
        }
        Err(_) => write(sdk, feature, json!({"result": "fails"})),
    }
    if let Err(panic) = outcome {
        resume_unwind(panic);
    }
}

fn write(sdk: &Sdk, feature: Feature, mut result: Value) {
    let dir = sdk::install_dir().join("results");
    std::fs::create_dir_all(&dir).expect("target is writable");
    let versions = VERSIONS.lock().unwrap_or_else(PoisonError::into_inner);
    result["client"] = sdk.name.into();
    result["package"] = sdk.package.into();
    result["version"] = versions.get(sdk.name).map_or("?", String::as_str).into();
    result["transport"] = if sdk.transport == Transport::Grpc { "gRPC" } else { "HTTP" }.into();
    result["column"] = sdk::ALL.iter().position(|other| other.name == sdk.name).into();
    result["feature"] = feature.title().into();
    result["row"] = (feature as usize).into();
    let file = dir.join(format!("{}-{:02}.json", sdk.name, feature as usize));
    std::fs::write(file, result.to_string()).expect("target is writable");
}
