//! Operations on services and service clusters.

use super::done;
use super::{catch_up, check_options, checker, condition, own_keys};
use crate::http::NamingApi;
use crate::http::call::Call;
use crate::http::codes;
use crate::http::error::ApiError;
use crate::http::errors::{invalid_timing, service_not_found};
use crate::http::forms::{self, ServiceForm};
use muster_api::naming::{
    HealthChecker, NacosCluster, NacosService, NacosServiceClusters, ServiceSelector, pairs,
};
use muster_api::reasons::ErrorReason;
use muster_core::access::{Action, Principal};
use muster_core::base::ids::ServiceKey;
use muster_core::checks::check_timing;
use muster_core::checks::health::CheckRules;
use muster_core::model::instance::Metadata;
use muster_core::model::service::{
    CheckerSettings, ClusterSettings, KEY_BATCHES, KEY_EMPTY_BY, KEY_HIDE_FAILING, KEY_KEEP,
    KEY_MAY_BE_EMPTY, KEY_RETIRED_AT, ServiceMetadata,
};
use muster_core::naming::ServiceSnapshot;
use muster_core::verdicts::facts::{self, KEY_FACTS, KEY_METRICS, KEY_SINGLE_PRIMARY};
use muster_core::verdicts::readiness::{HOLD_BACK, KEY_READINESS};
use muster_protocols::http::HttpResult;
use muster_settings::MetadataOwner;
use muster_wasm::PluginHost;
use std::sync::Arc;

pub(crate) use muster_api::naming::decimal;

/// Creates a service (N127–N129).
pub(crate) async fn create(call: &Call<'_>, form: ServiceForm) -> HttpResult {
    let (service, metadata) = split(form)?;
    catch_up::unless(call, &service, |found| found.is_none()).await?;
    warn_of_unknown_keys(&service, MetadataOwner::Service, &metadata.metadata);
    call.app.naming.create_service(service, metadata).await?;
    Ok(done(call))
}

/// Replaces a service's threshold, metadata and selector (N132, N133).
pub(crate) async fn update(call: &Call<'_>, form: ServiceForm) -> HttpResult {
    let (service, settings) = split(form)?;
    catch_up::with_service(call, &service).await?;
    let _guard = condition::check(call, &service).await?;
    warn_of_unknown_keys(&service, MetadataOwner::Service, &settings.metadata);
    let metadata = own_keys::keep(call, &service, settings.metadata, |stored| Some(&stored.metadata)).await?;
    call.app.naming.update_service(service, ServiceMetadata { metadata, ..settings }).await?;
    Ok(done(call))
}

/// Validates the settings of a service, and separates them from its name.
pub(crate) fn split(form: ServiceForm) -> Result<(ServiceKey, ServiceMetadata), ApiError> {
    let ServiceForm { service, protect_threshold, metadata, selector, ephemeral } = form;
    for key in [KEY_FACTS, KEY_METRICS] {
        let names = facts::split(metadata.get(key).unwrap_or_default());
        facts::validate(names).map_err(|error| ApiError::illegal(format!("metadata {key}: {error}")))?;
    }
    validate_flags(&metadata, &[KEY_SINGLE_PRIMARY, KEY_KEEP, KEY_MAY_BE_EMPTY])?;
    for key in [KEY_EMPTY_BY, KEY_RETIRED_AT] {
        if metadata.get(key).is_some_and(|time| time.parse::<u64>().is_err()) {
            return Err(ApiError::illegal(format!("metadata {key}: must be milliseconds since 1970")));
        }
    }
    Ok((
        service,
        ServiceMetadata { ephemeral, protect_threshold, metadata, selector, ..ServiceMetadata::default() },
    ))
}

fn warn_of_unknown_keys(service: &ServiceKey, owner: MetadataOwner, metadata: &Metadata) {
    for warning in owner.warnings(metadata.iter().map(|(key, _)| key)) {
        let namespace = service.namespace();
        tracing::warn!(namespace, service = %service.grouped(), warning, "unknown metadata key");
    }
}

fn validate_flags(metadata: &Metadata, keys: &[&str]) -> Result<(), ApiError> {
    let invalid =
        keys.iter().find(|key| metadata.get(key).is_some_and(|value| !matches!(value, "true" | "false")));
    let Some(&key) = invalid else { return Ok(()) };
    let reason = ErrorReason::MetadataNotBoolean { key: key.into() };
    Err(ApiError::illegal(format!("metadata {key}: must be true or false")).with_reason(&reason))
}

/// Returns a service, or the 400 error of `GET service` (N135).
pub(crate) fn existing(call: &Call<'_>, service: &ServiceKey) -> Result<Arc<ServiceSnapshot>, ApiError> {
    let missing = || {
        let namespace = service.namespace();
        let grouped = service.grouped();
        let text = format!("service not found, namespace: {namespace}, serviceName: {grouped}");
        ApiError::bad_request(codes::SERVICE_NOT_EXIST, text).with_reason(&service_not_found(service))
    };
    if let Some(published) = call.app.published().get(service) {
        return Ok(published.snapshot.clone());
    }
    call.app.lists.ensure_current(service)?;
    Err(missing())
}

/// Returns a service whose instances are all known, or 404.
pub(crate) fn found(app: &NamingApi, service: &ServiceKey) -> Result<Arc<ServiceSnapshot>, ApiError> {
    let missing = || {
        ApiError::not_found(codes::SERVICE_NOT_EXIST, format!("service {} not found!", service.grouped()))
            .with_reason(&service_not_found(service))
    };
    Ok(app.lists.current(service)?.ok_or_else(missing)?.snapshot.clone())
}

/// A service's stored settings, with defaults.
pub(crate) struct ServiceDetail {
    pub(crate) snapshot: Arc<ServiceSnapshot>,
    pub(crate) metadata: Metadata,
    /// Share of healthy instances at which protection begins.
    pub(crate) protect_threshold: f64,
    pub(crate) selector: ServiceSelector,
    /// The clusters that have instances (N136), with their checkers.
    pub(crate) clusters: Vec<ClusterDetail>,
}

impl ServiceDetail {
    /// Converts it to the format of v2 and v3. `hosts` is called for each cluster, in the order
    /// of their names.
    pub(crate) fn into_nacos<H>(self, mut hosts: impl FnMut() -> H) -> NacosServiceClusters<H> {
        let clusters = self.clusters.into_iter().map(|ClusterDetail { name, settings, checker }| {
            let view = NacosCluster {
                cluster_name: name.clone(),
                health_checker: checker,
                healthy_check_port: settings.check_port,
                use_instance_port_for_check: settings.use_instance_port,
                metadata: pairs(&settings.metadata),
                hosts: hosts(),
            };
            (name, view)
        });
        let key = &self.snapshot.key;
        NacosServiceClusters {
            namespace_id: key.namespace().into(),
            service_name: key.name().into(),
            group_name: key.group().into(),
            cluster_map: clusters.collect(),
            metadata: pairs(&self.metadata),
            protect_threshold: self.protect_threshold,
            ephemeral: self.snapshot.ephemeral,
        }
    }
}

/// Returns the requested service in the format of v2 and v3, without hosts.
pub(crate) fn nacos_service(call: &Call<'_>) -> Result<NacosService, ApiError> {
    let key = forms::service(call)?;
    let detail = detail(call, existing(call, &key)?);
    let selector = detail.selector.clone();
    Ok(NacosService { namespace: key.namespace().into(), service: detail.into_nacos(|| ()), selector })
}

/// One cluster of a service.
pub(crate) struct ClusterDetail {
    pub(crate) name: String,
    /// Its settings, or the default ones.
    pub(crate) settings: ClusterSettings,
    /// Its checker, with secrets redacted.
    pub(crate) checker: HealthChecker,
}

pub(crate) fn detail(call: &Call<'_>, snapshot: Arc<ServiceSnapshot>) -> ServiceDetail {
    detail_for(&call.principal, &call.app.plugins, &call.app.published().check_rules(), snapshot)
}

/// Returns the details of a service, redacted for `principal`.
pub(crate) fn detail_for(
    principal: &Principal,
    plugins: &PluginHost,
    rules: &CheckRules,
    snapshot: Arc<ServiceSnapshot>,
) -> ServiceDetail {
    let may_write = principal.allows(Action::Write, &(&snapshot.key).into());
    let stored = snapshot.metadata.clone().unwrap_or_default();
    let clusters = snapshot.clusters().into_keys().map(|name| {
        let check = snapshot.check_of(rules, name);
        let checker = checker::selected_view(plugins, &check, may_write);
        ClusterDetail { name: name.to_owned(), settings: check.settings, checker }
    });
    ServiceDetail {
        clusters: clusters.collect(),
        metadata: stored.metadata.clone(),
        protect_threshold: decimal(stored.protect_threshold),
        selector: ServiceSelector::from(&stored.selector),
        snapshot,
    }
}

/// Replaces the settings of a service cluster (N149, N150).
pub(crate) async fn update_cluster(call: &Call<'_>) -> HttpResult {
    let service = forms::service(call)?;
    let cluster = call.params.required("clusterName")?;
    let check_port: u16 = call.params.required_number("checkPort")?;
    call.params.required("useInstancePort4Check")?;
    let use_instance_port = call.params.flag("useInstancePort4Check", call.bool_syntax())?.unwrap_or(true);
    call.params.required("healthChecker")?;
    let metadata = cluster_metadata(call)?;
    catch_up::with_service(call, &service).await?;
    let Some(published) = call.app.lists.current(&service)? else {
        let group = service.group();
        let name = service.name();
        let text = format!("service not found groupName: {group},serviceName: {name}");
        return Err(
            ApiError::bad_request(codes::SERVER_ERROR, text).with_reason(&service_not_found(&service))
        );
    };
    let stored = published.snapshot.metadata.as_ref().and_then(|stored| stored.clusters.get(cluster));
    let (checker, warnings) = parse_checker(call, stored.map(|stored| &stored.checker)).await?;
    let metadata =
        own_keys::keep(call, &service, metadata, |stored| Some(&stored.clusters.get(cluster)?.metadata))
            .await?;
    let settings = ClusterSettings { check_port, use_instance_port, checker, metadata };
    check_options::admit_cluster(call, &service, cluster, &settings)?;
    let _guard = condition::check(call, &service).await?;
    warn_of_unknown_keys(&service, MetadataOwner::Cluster, &settings.metadata);
    checker::log_warnings(&service, &warnings);
    call.app.naming.update_cluster(service, cluster.to_owned(), settings).await?;
    Ok(done(call))
}

/// Parses and validates the parameter `metadata` of a service cluster.
pub(crate) fn cluster_metadata(call: &Call<'_>) -> Result<Metadata, ApiError> {
    let metadata = forms::metadata(call.params.get("metadata"))?;
    check_timing::validate(&metadata).map_err(invalid_timing)?;
    validate_flags(&metadata, &[KEY_BATCHES, KEY_HIDE_FAILING])?;
    if metadata.get(KEY_READINESS) != Some(HOLD_BACK) {
        validate_flags(&metadata, &[KEY_READINESS])?;
    }
    Ok(metadata)
}

/// Parses and validates the parameter `healthChecker`. `stored` is the current checker.
pub(crate) async fn parse_checker(
    call: &Call<'_>,
    stored: Option<&CheckerSettings>,
) -> Result<(CheckerSettings, Vec<String>), ApiError> {
    Ok(checker::parse(call, call.params.required("healthChecker")?, stored).await?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thresholds_are_shown_as_they_were_written() {
        assert_eq!([0.0, 0.3, 0.75, 1.0].map(decimal), [0.0, 0.3, 0.75, 1.0]);
    }
}
