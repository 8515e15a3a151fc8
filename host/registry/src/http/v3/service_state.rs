//! The routes behind `muster service`, `muster instance` and `muster apply`.

use super::{V3, overrides};
use crate::http::call::Call;
use crate::http::ops::{checker, instance, service};
use crate::http::router::{DELETE, GET, HttpResult, POST, Table};
use crate::http::views::SelectorView;
use crate::http::{forms, long_reply, reply};
use muster_core::access::Action;
use muster_core::instance::{Instance, Metadata};
use muster_core::naming::{OverriddenInstance, ServiceSnapshot};
use muster_protocols::async_handler;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

pub(super) fn routes(table: &mut Table<'_>) {
    table.read(V3, GET, "/v3/admin/muster/service-state", async_handler!(state));
    // Not a write route: it changes nothing, so it must not be audited.
    table.read(V3, POST, "/v3/admin/muster/check/validate", async_handler!(validate_check));
    table.write(V3, DELETE, "/v3/admin/muster/check", async_handler!(remove_check));
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceState {
    namespace_id: String,
    group_name: String,
    service_name: String,
    ephemeral: bool,
    protect_threshold: f64,
    metadata: Metadata,
    selector: SelectorView,
    checks: Vec<Value>,
    instances: Instances,
}

struct Instances {
    snapshot: Arc<ServiceSnapshot>,
    /// Persistent instances without their overlays, by `ip:port`.
    registered: HashMap<String, Arc<Instance>>,
    /// The instances with overrides, by `ip:port:cluster`, if they were requested.
    overridden: Option<BTreeMap<String, OverriddenInstance>>,
}

impl Serialize for Instances {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.snapshot.instances.iter().map(|instance| {
            let mut view = overrides::values_view(instance);
            view["ip"] = instance.ip.as_str().into();
            view["port"] = instance.port.into();
            view["clusterName"] = instance.cluster.as_str().into();
            view["healthy"] = instance.healthy.into();
            if let Some(registered) = self.registered.get(&instance.address()) {
                view["registered"] = overrides::values_view(registered);
            }
            if let Some(overridden) = &self.overridden {
                overrides::add_to_view(&mut view, overridden.get(&instance.metadata_id()));
            }
            view
        }))
    }
}

/// Returns a service with its checks and all instances, or `null` if it does not exist.
async fn state(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    instance::ensure_consistency(call, &key).await?;
    let mut registered = HashMap::new();
    if call.params.flag("registered", call.bool_syntax())?.unwrap_or(false) {
        let key = key.clone();
        let publishers = call.app.naming.step(move |naming, _| naming.publishers(&key)).await?;
        let persistent = publishers.into_iter().map(|one| one.instance).filter(|one| !one.ephemeral);
        registered = persistent.map(|instance| (instance.address(), instance)).collect();
    }
    let mut overridden = None;
    if call.params.flag("overrides", call.bool_syntax())?.unwrap_or(false) {
        let key = key.clone();
        overridden = Some(call.app.naming.step(move |naming, _| naming.overridden_instances(&key)).await?);
    }
    let Some(published) = call.app.published().get(&key) else { return reply::data(&Value::Null) };
    let snapshot = published.snapshot.clone();
    let stored = snapshot.metadata.clone().unwrap_or_default();
    let state = ServiceState {
        namespace_id: key.namespace().to_owned(),
        group_name: key.group().to_owned(),
        service_name: key.name().to_owned(),
        ephemeral: snapshot.ephemeral,
        protect_threshold: service::decimal(stored.protect_threshold),
        metadata: stored.metadata.clone(),
        selector: SelectorView::from(&stored.selector),
        checks: checks(call, &snapshot),
        instances: Instances { snapshot, registered, overridden },
    };
    long_reply::json(call, state.instances.snapshot.instances.len(), reply::enveloped(state)).await
}

/// Renders the check of every service cluster that has instances or stored settings.
fn checks(call: &Call<'_>, snapshot: &ServiceSnapshot) -> Vec<Value> {
    let may_write = call.principal.allows(Action::Write, &(&snapshot.key).into());
    let stored = snapshot.metadata.as_deref();
    let configured = stored.into_iter().flat_map(|stored| stored.clusters.keys().map(String::as_str));
    let clusters: BTreeSet<&str> = snapshot.clusters().into_keys().chain(configured).collect();
    let view = |cluster: &str| {
        let check = call.app.published().check_rules().select(&snapshot.key, cluster, stored);
        json!({
            "clusterName": cluster,
            "healthChecker": checker::selected_view(&call.app.plugins, &check, may_write),
            "port": (!check.settings.use_instance_port).then_some(check.settings.check_port),
            "metadata": check.settings.metadata,
            "source": check.source,
            "facts": check.facts.metadata,
            "metrics": check.facts.metrics,
        })
    };
    clusters.into_iter().map(view).collect()
}

/// Validates a checker like `PUT cluster` without storing it. Also compares it with the stored one, which a
/// client cannot do because it sees secrets redacted.
async fn validate_check(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    // A reader could otherwise guess the stored secrets.
    call.authorize_action(Action::Write, &key)?;
    let metadata = call.app.published().get(&key).and_then(|published| published.snapshot.metadata.clone());
    let stored = metadata.as_ref().and_then(|metadata| metadata.clusters.get(forms::cluster(call)));
    let stored = stored.map(|settings| &settings.checker);
    let parsed = service::parse_checker(call, stored).await?;
    reply::data(&json!({ "stored": stored == Some(&parsed) }))
}

/// Removes the stored settings of a service cluster, so that its named or default check applies again.
async fn remove_check(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    service::existing(call, &key)?;
    call.app.naming.remove_cluster(key, forms::cluster(call).to_owned()).await?;
    Ok(reply::data_ok())
}
