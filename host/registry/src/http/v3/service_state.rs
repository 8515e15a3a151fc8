//! The routes behind `muster service`, `muster instance` and `muster apply`.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::{catch_up, checker, instance, service};
use crate::http::router::{HttpResult, Table};
use crate::http::survey::concerns::InstanceConcerns;
use crate::http::survey::situation::Survey;
use crate::http::{forms, long_reply, reply};
use muster_api::naming::{
    CheckProgress, EffectiveCheck, GetServiceState, InstanceState, ListCheckTypes, RemoveCheck,
    ServiceContents, UndoCheck, ValidateCheck, ValidatedCheck, format_address, pairs,
};
use muster_cluster::{Aggregated, missing_members};
use muster_core::Listed;
use muster_core::access::Action;
use muster_core::checks::named_check::{CheckSource, SelectedCheck};
use muster_core::model::instance::Instance;
use muster_core::naming::{Origins, OverriddenInstance, ServiceSnapshot};
use muster_core::verdicts::readiness::Readiness;
use muster_protocols::http::{V3, respond};
use muster_protocols::{async_handler, route};
use serde::{Serialize, Serializer};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<GetServiceState>(V3, async_handler!(state));
    route!(table, V3, untyped ValidateCheck => async validate_check);
    table.route::<RemoveCheck>(V3, async_handler!(remove_check));
    table.route::<UndoCheck>(V3, async_handler!(undo_check));
    route!(table, V3, untyped ListCheckTypes => async checker::types);
}

/// Encodes the instances one at a time.
struct Instances {
    snapshot: Arc<ServiceSnapshot>,
    /// Persistent instances without their overlays, by `ip:port`.
    registered: HashMap<String, Arc<Instance>>,
    /// The instances with overrides, by `ip:port:cluster`, if they were requested.
    overridden: Option<BTreeMap<String, OverriddenInstance>>,
    origins: Option<Origins>,
    concerns: InstanceConcerns,
    /// Selects instances, if it is set.
    address: Option<String>,
}

impl Instances {
    fn selected(&self) -> impl Iterator<Item = &Listed> {
        let is_at = |one: &Listed, address: &str| {
            address.contains(&*one.ip) && format_address(&one.ip, one.port) == address
        };
        self.snapshot
            .instances
            .iter()
            .filter(move |one| self.address.as_ref().is_none_or(|address| is_at(one, address)))
    }
}

impl Serialize for Instances {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.selected().map(|instance| {
            let overridden = self.overridden.as_ref().map(|all| all.get(&instance.metadata_id()));
            let registered = overridden.flatten().map(|one| &one.registered);
            let registered = registered.or_else(|| self.registered.get(&instance.address()));
            InstanceState {
                registered: registered.map(|registered| (&**registered).into()),
                overrides: overridden.map(|one| one.map(Into::into).unwrap_or_default()),
                spared: self.snapshot.is_spared(instance),
                check: CheckProgress::of(&self.snapshot, instance, self.concerns.of(instance)),
                origin: self.origins.as_ref().map(|origins| origins.of(instance)),
                ..InstanceState::from(&**instance)
            }
        }))
    }
}

/// Returns a service with its checks and all instances, or `null` if it does not exist.
async fn state(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    instance::ensure_consistency(call, &key).await?;
    let request: GetServiceState = call.parse()?;
    let mut concerns = Aggregated::complete(InstanceConcerns::default());
    if request.concerns {
        let survey = Survey::fetch(call.app).await?;
        concerns = InstanceConcerns::fetch(call.app, &survey, &key).await;
    }
    let mut registered = HashMap::new();
    if request.registered {
        let key = key.clone();
        let publishers = call.app.naming.step(move |naming, _| naming.view().publishers(&key)).await?;
        let persistent = publishers.into_iter().map(|one| one.instance).filter(|one| !one.ephemeral);
        registered = persistent.map(|instance| (instance.address(), instance)).collect();
    }
    let mut details = None;
    if request.overrides {
        let key = key.clone();
        let step = call
            .app
            .naming
            .step(move |naming, now| (naming.overridden_instances(&key), naming.origins(now, &key)));
        details = Some(step.await?);
    }
    let (overridden, origins) = details.unzip();
    let Some(published) = call.app.published().get_own(&key) else {
        return respond::<GetServiceState>(&None);
    };
    let snapshot = published.snapshot.clone();
    let stored = snapshot.metadata.clone().unwrap_or_default();
    let state = ServiceContents {
        namespace_id: key.namespace().to_owned(),
        group_name: key.group().to_owned(),
        service_name: key.name().to_owned(),
        ephemeral: snapshot.ephemeral,
        protect_threshold: service::decimal(stored.protect_threshold),
        metadata: pairs(&stored.metadata),
        selector: (&stored.selector).into(),
        dns_name: call.app.published().dns_name(&key),
        primary: snapshot.primary_status(),
        checks: checks(call, &snapshot),
        instances: Instances {
            snapshot,
            registered,
            overridden,
            origins,
            concerns: concerns.value,
            address: request.address,
        },
        missing_members: missing_members(concerns.missing),
    };
    long_reply::json(call, state.instances.selected().count(), reply::enveloped(state)).await
}

/// Renders the check of every service cluster that has instances or stored settings.
fn checks(call: &Call<'_>, snapshot: &ServiceSnapshot) -> Vec<EffectiveCheck> {
    let rules = call.app.published().check_rules();
    let view = |cluster| check_state(call, snapshot, cluster, snapshot.check_of(&rules, cluster));
    clusters(snapshot).into_iter().map(view).collect()
}

/// Renders the checks that are in effect in a service, except those of bindings.
pub(super) fn unbound_checks(call: &Call<'_>, snapshot: &ServiceSnapshot) -> Vec<EffectiveCheck> {
    let rules = call.app.published().check_rules();
    let is_listed = |check: &SelectedCheck| match check.source {
        CheckSource::Binding { .. } => false,
        CheckSource::Default => !snapshot.ephemeral,
        CheckSource::Api { .. } | CheckSource::Named { .. } => true,
    };
    let views = |cluster| {
        let checks = snapshot.checks_of(&rules, cluster).into_iter().filter(is_listed);
        checks.map(move |check| check_state(call, snapshot, cluster, check))
    };
    clusters(snapshot).into_iter().flat_map(views).collect()
}

/// Returns the service clusters that have instances or stored settings.
fn clusters(snapshot: &ServiceSnapshot) -> BTreeSet<&str> {
    let stored = snapshot.metadata.as_deref();
    let configured = stored.into_iter().flat_map(|stored| stored.clusters.keys().map(String::as_str));
    snapshot.clusters().into_keys().chain(configured).collect()
}

fn check_state(
    call: &Call<'_>,
    snapshot: &ServiceSnapshot,
    cluster: &str,
    check: SelectedCheck,
) -> EffectiveCheck {
    let may_write = call.principal.allows(Action::Write, &(&snapshot.key).into());
    let plugins = &call.app.plugins;
    let bound = check.bound();
    let health_checker = match bound {
        // Its credentials belong to the owner of the whole scope.
        Some(bound) => checker::view_for(plugins, &bound.settings.checker, false),
        None => checker::selected_view(plugins, &check, may_write),
    };
    EffectiveCheck {
        cluster_name: cluster.to_owned(),
        health_checker,
        readiness: check.readiness() == Readiness::Full,
        protect_threshold: bound.and_then(|bound| bound.protect_threshold).map(service::decimal),
        port: (!check.settings.use_instance_port).then_some(check.settings.check_port),
        metadata: pairs(&check.settings.metadata),
        source: check.source.into(),
        facts: check.facts.metadata.into_iter().collect(),
        metrics: check.facts.metrics.into_iter().collect(),
    }
}

/// Validates a checker like `PUT cluster` without storing it. Also compares it with the stored one, which a
/// client cannot do because it sees secrets redacted.
async fn validate_check(call: &Call<'_>) -> Result<ValidatedCheck, ApiError> {
    let key = forms::service(call)?;
    // A reader could otherwise guess the stored secrets.
    call.authorize_action(Action::Write, &key)?;
    let metadata = call.app.published().get(&key).and_then(|published| published.snapshot.metadata.clone());
    let stored = metadata.as_ref().and_then(|metadata| metadata.clusters.get(forms::cluster(call)));
    let stored = stored.map(|settings| &settings.checker);
    let (parsed, warnings) = service::parse_checker(call, stored).await?;
    Ok(ValidatedCheck { stored: stored == Some(&parsed), supports_readiness: true, warnings })
}

/// Removes the stored settings of a service cluster, so that its named or default check applies again.
async fn remove_check(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    catch_up::with_service(call, &key).await?;
    service::existing(call, &key)?;
    call.app.naming.remove_cluster(key, forms::cluster(call).to_owned()).await?;
    Ok(reply::data_ok())
}

/// Restores the settings that a service cluster had before their last change.
async fn undo_check(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    let cluster = forms::cluster(call).to_owned();
    call.app.naming.read_barrier().await?;
    let stored = service::existing(call, &key)?.metadata.clone().unwrap_or_default();
    match stored.previous.get(&cluster) {
        Some(Some(previous)) => {
            let current = stored.clusters.get(&cluster).map(|current| &current.checker);
            checker::authorize_undo(call, &previous.checker, current).await?;
            call.app.naming.update_cluster(key, cluster, previous.clone()).await?;
        }
        Some(None) => call.app.naming.remove_cluster(key, cluster).await?,
        None => {
            return Err(ApiError::illegal(format!(
                "no change of the check of cluster {cluster} is recorded; for a binding, use \
                 `muster check undo`"
            )));
        }
    }
    Ok(reply::data_ok())
}
