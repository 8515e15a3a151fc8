//! Parses request parameters into typed values, for all API versions.

use super::call::Call;
use super::codes;
use super::error::ApiError;
pub(crate) use muster_protocols::http::{page, required_page};

use super::errors::{invalid_instance, invalid_selector, over_quota};
use super::params::BoolSyntax;
use super::router::ApiVersion;
use crate::json;
use muster_core::base::ids::{DEFAULT_CLUSTER, DEFAULT_GROUP, ServiceKey, split_grouped};
use muster_core::model::instance::{Instance, Metadata};
use muster_core::model::service::{Selector, SelectorError};
use muster_core::model::validate;
use muster_core::naming::Heartbeat;
use muster_protocols::lenient::{LenientNumber, LenientString};
use serde::{Deserialize, Deserializer};
use std::collections::HashSet;

/// Returns the service of a request: `serviceName`, with the group in it or in `groupName`.
///
/// # Errors
/// The name is missing or malformed, or the caller lacks the route's permission for it.
pub(crate) fn service(call: &Call<'_>) -> Result<ServiceKey, ApiError> {
    service_named(call, call.params.required("serviceName")?)
}

/// Like [`service`], with the error text of Nacos's web framework for a missing name.
pub(crate) fn service_in_framework(call: &Call<'_>) -> Result<ServiceKey, ApiError> {
    let missing = || ApiError::missing_in_framework("serviceName");
    service_named(call, call.params.get("serviceName").ok_or_else(missing)?)
}

/// Like [`service`], for the v2 routes that require a grouped name.
pub(crate) fn service_grouped(call: &Call<'_>) -> Result<ServiceKey, ApiError> {
    let name = call.params.required("serviceName")?;
    if split_grouped(name).is_none() {
        return Err(bad_name("it should be format as 'groupName@@serviceName'"));
    }
    service_named(call, name)
}

fn service_named(call: &Call<'_>, name: &str) -> Result<ServiceKey, ApiError> {
    let namespace = namespace(call);
    let key = match split_grouped(name) {
        Some(("", _)) => return Err(bad_name("groupName can't be empty")),
        Some((_, "")) => return Err(bad_name("it should be format as 'groupName@@serviceName'")),
        Some((group, name)) => ServiceKey::new(namespace, group, name),
        None => ServiceKey::new(namespace, call.params.or("groupName", DEFAULT_GROUP), name),
    };
    call.authorize(&key)?;
    Ok(key)
}

fn bad_name(reason: &str) -> ApiError {
    ApiError::illegal(format!("Param 'serviceName' is illegal, {reason}"))
}

/// Returns `namespaceId`, or `public` if it is blank.
pub(crate) fn namespace<'s>(call: &'s Call<'_>) -> &'s str {
    call.params.or("namespaceId", muster_core::base::ids::PUBLIC)
}

/// Returns `clusterName` or `cluster`, or `DEFAULT` if both are blank.
pub(crate) fn cluster<'s>(call: &'s Call<'_>) -> &'s str {
    call.params.get_any(&["clusterName", "cluster"]).unwrap_or(DEFAULT_CLUSTER)
}

/// Returns `ip` and `port`.
pub(crate) fn address<'s>(call: &'s Call<'_>) -> Result<(&'s str, u16), ApiError> {
    Ok((call.params.required("ip")?, call.params.required_number("port")?))
}

/// Returns `aggregation`: whether to query the other members too. Default: `true`.
pub(crate) fn aggregation(call: &Call<'_>) -> Result<bool, ApiError> {
    Ok(call.params.flag("aggregation", call.bool_syntax())?.unwrap_or(true))
}

/// Returns `ephemeral`. Default: the switch `defaultInstanceEphemeral` (N060).
pub(crate) fn ephemeral(call: &Call<'_>) -> Result<bool, ApiError> {
    let value = call.params.flag("ephemeral", call.bool_syntax())?;
    Ok(value.unwrap_or_else(|| call.app.naming.switches().default_instance_ephemeral))
}

/// Returns the validated `weight`, if given.
pub(crate) fn weight(call: &Call<'_>) -> Result<Option<f64>, ApiError> {
    let weight = call.params.number("weight")?;
    weight.map_or(Ok(()), validate::weight).map_err(invalid_instance)?;
    Ok(weight)
}

/// Returns `enabled`, or `enable` on v1, if given.
pub(crate) fn enabled(call: &Call<'_>) -> Result<Option<bool>, ApiError> {
    let value = call.params.flag("enabled", call.bool_syntax())?;
    match call.version {
        ApiVersion::V1 if value.is_none() => call.params.flag("enable", BoolSyntax::Loose),
        ApiVersion::V1 | ApiVersion::V2 | ApiVersion::V3 => Ok(value),
    }
}

/// Parses the instance of a registration, deregistration or update. Parameters are checked in the same order
/// as in Nacos.
pub(crate) fn instance(call: &Call<'_>) -> Result<(ServiceKey, Instance), ApiError> {
    let service = service(call)?;
    let (ip, port) = address(call)?;
    let weight = weight(call)?.unwrap_or(1.0);
    let instance = Instance {
        cluster: muster_core::base::ids::cluster(cluster(call)),
        weight,
        healthy: call.params.flag("healthy", call.bool_syntax())?.unwrap_or(true),
        enabled: enabled(call)?.unwrap_or(true),
        ephemeral: ephemeral(call)?,
        metadata: metadata(call.params.get("metadata"))?,
        ..Instance::new(ip, port)
    };
    Ok((service, instance))
}

/// Parses metadata: a JSON object or `k=v,k=v` (N053). Trailing commas and spaces around keys and values are
/// ignored.
pub(crate) fn metadata(text: Option<&str>) -> Result<Metadata, ApiError> {
    let Some(text) = text.filter(|text| *text != "null") else { return Ok(Metadata::new()) };
    let incorrect = |reason: &str| {
        let text = format!("metadata format incorrect:{text}{reason}");
        ApiError::bad_request(codes::INSTANCE_METADATA_ERROR, text)
    };
    if text.starts_with('{') {
        let json = serde_json::from_str(text).map(|MetadataJson(metadata)| metadata);
        return json.map_err(|error| incorrect(&format!(" (as JSON: {error})")));
    }
    fn pair(pair_text: &str) -> Option<(&str, &str)> {
        let (key, value) = pair_text.split_once('=')?;
        let key = key.trim();
        let value = value.trim();
        (!value.is_empty() && !value.contains('=')).then_some((key, value))
    }
    let pairs = text.trim_end_matches([',', ' ']);
    if pairs.is_empty() {
        return Ok(Metadata::new());
    }
    pairs.split(',').map(pair).collect::<Option<Metadata>>().ok_or_else(|| incorrect(""))
}

/// Numbers and booleans are read as strings; nulls are skipped.
#[derive(Debug, Default)]
struct MetadataJson(Metadata);

impl<'de> Deserialize<'de> for MetadataJson {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Metadata::deserialize_with(deserializer, |value: Option<LenientString>| Some(value?.0)).map(Self)
    }
}

/// The `beat` parameter. Other fields that old clients send are ignored.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct BeatJson {
    ip: Option<LenientString>,
    port: Option<LenientNumber>,
    cluster: Option<LenientString>,
    weight: Option<LenientNumber>,
    metadata: Option<MetadataJson>,
}

/// Parses a heartbeat. The `beat` JSON takes precedence over the other parameters (N091).
pub(crate) fn beat(call: &Call<'_>) -> Result<Heartbeat, ApiError> {
    let Some(text) = call.params.get("beat") else {
        let (ip, port) = address(call)?;
        return Ok(Heartbeat { ip: ip.to_owned(), port, instance: None });
    };
    let json =
        json::object(text).map_err(|error| ApiError::illegal(format!("beat is malformed: {error}")))?;
    beat_from_json(call, json)
}

fn beat_from_json(call: &Call<'_>, json: BeatJson) -> Result<Heartbeat, ApiError> {
    let value = |text: &Option<LenientString>| {
        text.as_ref().map(|text| text.0.trim()).filter(|text| !text.is_empty()).map(str::to_owned)
    };
    let ip = match value(&json.ip) {
        Some(ip) => ip,
        None => call.params.required("ip")?.to_owned(),
    };
    let port = match json.port {
        Some(port) => port.as_port()?,
        None => call.params.required_number("port")?,
    };
    let cluster = value(&json.cluster).unwrap_or_else(|| cluster(call).to_owned());
    let MetadataJson(metadata) = json.metadata.unwrap_or_default();
    check_beat(call, &ip, &cluster, &metadata)?;
    let weight = json.weight.map_or(1.0, |weight| weight.0);
    validate::weight(weight).map_err(invalid_instance)?;
    let full = Instance { cluster: cluster.as_str().into(), weight, metadata, ..Instance::new(&ip, port) };
    Ok(Heartbeat { ip, port, instance: Some(full) })
}

/// Applies the parameter limits to the values in the JSON.
fn check_beat(call: &Call<'_>, ip: &str, cluster: &str, metadata: &Metadata) -> Result<(), ApiError> {
    let limits = &call.app.limits;
    if limits.check {
        validate::ip(ip)?;
        limits.names.check(validate::clusters, cluster)?;
        limits.names.metadata(metadata, limits.metadata_length)?;
    }
    validate::instance(cluster, metadata).map_err(invalid_instance)?;
    Ok(())
}

/// The parameters of a request to create or update a service.
pub(crate) struct ServiceForm {
    pub(crate) service: ServiceKey,
    /// Share of healthy instances at which protection begins.
    pub(crate) protect_threshold: f32,
    pub(crate) metadata: Metadata,
    pub(crate) selector: Selector,
    /// Whether it holds ephemeral instances; v1 services are persistent.
    pub(crate) ephemeral: bool,
}

/// Parses the parameters of a service.
pub(crate) fn service_form(call: &Call<'_>, service: ServiceKey) -> Result<ServiceForm, ApiError> {
    call.app.limits.quotas.check_selector(call.params.or("selector", "")).map_err(over_quota)?;
    Ok(ServiceForm {
        service,
        protect_threshold: threshold(call)?.unwrap_or(0.0),
        metadata: metadata(call.params.get("metadata"))?,
        selector: selector(call.params.get("selector"))?,
        ephemeral: match call.version {
            ApiVersion::V1 => false,
            ApiVersion::V2 | ApiVersion::V3 => {
                call.params.flag("ephemeral", call.bool_syntax())?.unwrap_or(false)
            }
        },
    })
}

/// Returns `protectThreshold`. NaN is rejected, since it would silently disable protection.
pub(crate) fn threshold(call: &Call<'_>) -> Result<Option<f32>, ApiError> {
    match call.params.number::<f32>("protectThreshold")? {
        Some(threshold) if threshold.is_nan() => Err(ApiError::not_a_number("NaN")),
        threshold => Ok(threshold),
    }
}

#[derive(Deserialize)]
struct SelectorJson {
    #[serde(rename = "type")]
    kind: Option<String>,
    #[serde(default)]
    expression: Option<String>,
}

/// Parses a selector's JSON, which some clients percent-encode twice.
pub(crate) fn selector(text: Option<&str>) -> Result<Selector, ApiError> {
    let Some(text) = text else { return Ok(Selector::None) };
    let json = read_selector(text).or_else(|| {
        let decoded = percent_encoding::percent_decode_str(text).decode_utf8().ok()?;
        read_selector(&decoded)
    });
    let unknown = || invalid_selector(SelectorError::UnknownType);
    let SelectorJson { kind, expression } = json.ok_or_else(unknown)?;
    let kind = kind.ok_or_else(unknown)?;
    Selector::parse(&kind, expression.as_deref().unwrap_or_default()).map_err(invalid_selector)
}

fn read_selector(text: &str) -> Option<SelectorJson> {
    json::object(text).ok()
}

/// An instance named in a batch.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct BatchEntry {
    ip: LenientString,
    port: LenientNumber,
    cluster_name: Option<LenientString>,
    cluster: Option<LenientString>,
}

/// Returns the IP address, port and cluster of each entry of `instances`. An empty set selects all instances
/// of the service.
///
/// # Errors
/// The list is too long or malformed. Nacos edits all instances of the service in that case.
pub(crate) fn batch_entries(call: &Call<'_>) -> Result<HashSet<(String, u16, String)>, ApiError> {
    let Some(text) = call.params.get("instances").filter(|text| *text != "null") else {
        return Ok(HashSet::new());
    };
    let malformed = |error| {
        ApiError::illegal(format!("instances must be a JSON array of objects with ip and port: {error}"))
    };
    let quotas = &call.app.limits.quotas;
    let (entries, count) = json::elements(text, quotas.batch_instances).map_err(malformed)?;
    quotas.check_batch(count).map_err(over_quota)?;
    let read = |entry: &serde_json::value::RawValue| {
        let BatchEntry { ip, port, cluster_name, cluster } = json::object(entry.get()).map_err(malformed)?;
        let cluster = cluster_name.or(cluster).map(|name| name.0).filter(|name| !name.is_empty());
        Ok((ip.0, port.as_port()?, cluster.unwrap_or_else(|| DEFAULT_CLUSTER.to_owned())))
    };
    entries.into_iter().map(read).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n054_metadata_is_json_or_pairs() {
        let expected = Metadata::from([("k".into(), "v".into()), ("k2".into(), "v2".into())]);
        assert_eq!(metadata(Some("k=v,k2=v2")).unwrap(), expected);
        assert_eq!(metadata(Some(r#"{"k":"v","k2":"v2"}"#)).unwrap(), expected);
        assert_eq!(
            metadata(Some(r#"{"n":5,"b":true,"x":null}"#)).unwrap(),
            metadata(Some("n=5,b=true")).unwrap()
        );
        for text in ["k=v,k2=v2,", "k=v, k2 = v2 ,, "] {
            assert_eq!(metadata(Some(text)).unwrap(), expected, "{text}");
        }
        for text in [None, Some("{}"), Some("null"), Some(",")] {
            assert_eq!(metadata(text).unwrap(), Metadata::new());
        }
    }

    #[test]
    fn n053_malformed_metadata_is_rejected() {
        let rejected = |text| metadata(Some(text)).unwrap_err().text().into_owned();
        for bad in ["k", "k=", "k=v=w", "k=v,,l=w", ",k=v"] {
            assert_eq!(rejected(bad), format!("metadata format incorrect:{bad}"));
        }
        for (bad, reason) in
            [(r#"{"k":{}}"#, "expected text"), (r#"{"k":"v",}"#, "trailing comma"), (r#"{"k":"a=b","#, "EOF")]
        {
            let text = rejected(bad);
            assert!(text.starts_with(&format!("metadata format incorrect:{bad} (as JSON: ")), "{text}");
            assert!(text.contains(reason), "{text}");
        }
    }

    #[test]
    fn n122_n123_n124_selectors_are_json_maybe_encoded_twice() {
        assert_eq!(selector(None).unwrap(), Selector::None);
        assert_eq!(selector(Some(r#"{"type":"none"}"#)).unwrap(), Selector::None);
        assert_eq!(selector(Some("%7B%22type%22%3A%22none%22%7D")).unwrap(), Selector::None);
        let rejected = |text| selector(Some(text)).unwrap_err().text().into_owned();
        assert_eq!(rejected(r#"{"type":"zone"}"#), "not match any type of selector!");
        assert_eq!(rejected(r#"{"type":"label","expression":"x"}"#), "parse expression failed!");
    }

    #[test]
    fn heartbeats_of_all_clients_are_parsed() {
        let node: BeatJson =
            serde_json::from_str(r#"{"ip":"10.0.0.5","port":"8080","weight":1,"load":null,"stopped":false}"#)
                .unwrap();
        assert_eq!(node.port.unwrap().as_port().unwrap(), 8080);
        assert_eq!(node.weight.unwrap().0, 1.0);
        let bad: BeatJson = serde_json::from_str(r#"{"port":70000}"#).unwrap();
        assert!(bad.port.unwrap().as_port().is_err());
    }
}
