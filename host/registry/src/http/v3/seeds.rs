//! `/v3/admin/muster/seeds`: lists the ephemeral instances of another registry on every member, until their
//! providers move here.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::router::{HttpResult, Table};
use crate::http::{NamingApi, ParamLimits};
use muster_api::import::{
    MEMBERS_NOT_SEEDED, PutSeeds, SeedReport, SeededInstance, SeededService, SkippedSeed,
};
use muster_api::reasons::ErrorReason;
use muster_cluster::RequestKind;
use muster_core::naming::{ImportLifetime, InstanceImportError};
use muster_core::{Instance, Millis, ServiceKey, base::ids, model::validate};
use muster_protocols::async_handler;
use muster_protocols::http::{self, Unchanged, V3};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashSet};
use std::error::Error;
use std::sync::Arc;

/// Seeds a member.
pub(crate) const SEED: RequestKind = RequestKind { name: "seed" };

const MAX_BODY_BYTES: usize = 8 << 20;
/// Maximum number of services, and of instances, in a request. They are applied in one step.
const MAX_ITEMS: usize = 20_000;
/// Twice the restart hold, because clients may also wait for their cached name lookups to expire.
const DEFAULT_TTL: u64 = 120_000;
const MAX_TTL: u64 = 600_000;
/// SDKs reconnect after at most 5 s of silence and redo registrations every 3 s.
const DEFAULT_GRACE: u64 = 10_000;
const MAX_GRACE: u64 = 60_000;
const MAX_SOURCE_BYTES: usize = 256;

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<PutSeeds>(V3, async_handler!(put));
}

fn skip(service: &ServiceKey, address: Option<&str>, code: &str, error: &dyn Error) -> SkippedSeed {
    SkippedSeed {
        namespace_id: service.namespace().to_owned(),
        group_name: service.group().to_owned(),
        service_name: service.name().to_owned(),
        address: address.map(|address| validate::truncate_label(address).to_owned()),
        code: code.to_owned(),
        message: error.to_string(),
    }
}

/// The content of [`SEED`].
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct SeedRequest {
    services: Vec<(ServiceKey, Vec<Instance>)>,
    lifetime: ImportLifetime,
    #[serde(default)]
    source: Option<String>,
}

/// A member's response to a [`SeedRequest`].
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct SeedResponse {
    listed: usize,
    moved: usize,
    changed: bool,
    /// The services that it did not seed, by their position in the request.
    refused: Vec<(usize, InstanceImportError)>,
}

async fn put(call: &Call<'_>) -> HttpResult {
    let (request, mut skipped) = parse(call.body, &call.app.limits)?;
    let all = call.app.peers.gather(SEED, &request, apply(call.app, request.clone())).await;
    if !all.missing.is_empty() {
        let missing: Vec<_> =
            all.missing.iter().map(|one| format!("{}: {}", one.member, one.reason)).collect();
        let text = format!("{MEMBERS_NOT_SEEDED}; {}", missing.join("; "));
        return Err(ApiError::server_error(&text).with_reason(&ErrorReason::MembersNotSeeded));
    }
    let responses = || all.value.iter().map(|response| &response.value);
    let refused: BTreeMap<_, _> = responses().flat_map(|response| response.refused.iter().copied()).collect();
    skipped.extend(refused.into_iter().filter_map(|(index, error)| {
        let code = match error {
            InstanceImportError::Persistent => "persistent",
            InstanceImportError::Full => "full",
        };
        Some(skip(&request.services.get(index)?.0, None, code, &error))
    }));
    let (listed, moved) = responses().next().map(|own| (own.listed, own.moved)).unwrap_or_default();
    let members = all.value.len();
    let mut reply = http::respond::<PutSeeds>(&SeedReport { members, listed, moved, skipped })?;
    if !responses().any(|response| response.changed) {
        reply.extensions_mut().insert(Unchanged);
    }
    Ok(reply)
}

/// Handles [`SEED`].
pub(crate) async fn respond(app: Arc<NamingApi>, request: SeedRequest) -> Option<SeedResponse> {
    apply(&app, request).await
}

async fn apply(
    app: &NamingApi,
    SeedRequest { services, lifetime, source }: SeedRequest,
) -> Option<SeedResponse> {
    let step = app.naming.step(move |naming, now| {
        let mut response = SeedResponse::default();
        if lifetime.two_way {
            naming.record_listing(now);
        }
        for (index, (service, instances)) in services.into_iter().enumerate() {
            match naming.import_instances(now, &service, instances, source.as_deref(), lifetime) {
                Ok(seeded) => {
                    response.listed += seeded.listed;
                    response.moved += seeded.moved;
                    response.changed |= seeded.changed;
                }
                Err(error) => response.refused.push((index, error)),
            }
        }
        response
    });
    step.await.ok()
}

/// Invalid services and instances are skipped, so that one of them does not keep out all the others.
fn parse(body: &[u8], limits: &ParamLimits) -> Result<(SeedRequest, Vec<SkippedSeed>), ApiError> {
    let too_large = || {
        let mib = MAX_BODY_BYTES >> 20;
        ApiError::illegal(format!("send at most {mib} MiB and {MAX_ITEMS} services or instances per request"))
    };
    if body.len() > MAX_BODY_BYTES {
        return Err(too_large());
    }
    let json: PutSeeds = serde_json::from_slice(body)
        .map_err(|error| ApiError::illegal(format!("the body must be JSON with the seeds: {error}")))?;
    let instances: usize = json.services.iter().map(|service| service.instances.len()).sum();
    if instances.max(json.services.len()) > MAX_ITEMS {
        return Err(too_large());
    }
    let ttl = json.ttl_millis.unwrap_or(DEFAULT_TTL);
    let grace = json.grace_millis.unwrap_or(DEFAULT_GRACE);
    if !(1..=MAX_TTL).contains(&ttl) || grace > MAX_GRACE {
        return Err(ApiError::illegal(format!(
            "ttlMillis must be 1 to {MAX_TTL}, and graceMillis at most {MAX_GRACE}"
        )));
    }
    let is_name =
        |name: &str| (1..=MAX_SOURCE_BYTES).contains(&name.len()) && !name.contains(char::is_control);
    if !json.source.as_deref().is_none_or(is_name) {
        return Err(ApiError::illegal(format!(
            "source must have 1 to {MAX_SOURCE_BYTES} bytes, and no control characters"
        )));
    }
    let two_way = json.two_way.unwrap_or_default();
    let mut services = Vec::new();
    let mut skipped = Vec::new();
    let mut seen = HashSet::new();
    for SeededService { namespace_id, group_name, service_name, instances } in json.services {
        let namespace = namespace_id.unwrap_or_default();
        let group = group_name.unwrap_or_default();
        let service = ServiceKey::new(&namespace, &group, &service_name);
        if !seen.insert(service.clone()) {
            return Err(ApiError::illegal(format!(
                "{service} occurs twice; send all its instances in one list"
            )));
        }
        if let Err(error) = check_service(&service, limits) {
            skipped.push(skip(&service, None, "invalid", &*error));
            continue;
        }
        let mut valid = Vec::with_capacity(instances.len());
        for instance in instances.into_iter().map(to_instance) {
            match check_instance(&instance, limits) {
                Ok(()) => valid.push(instance),
                Err(error) => skipped.push(skip(&service, Some(&instance.address()), "invalid", &*error)),
            }
        }
        services.push((service, valid));
    }
    let lifetime = ImportLifetime { ttl: Millis(ttl), grace: Millis(grace), two_way };
    Ok((SeedRequest { services, lifetime, source: json.source }, skipped))
}

fn to_instance(seed: SeededInstance) -> Instance {
    Instance {
        cluster: ids::cluster(seed.cluster_name.as_deref().unwrap_or_default()),
        weight: seed.weight.unwrap_or(1.0),
        healthy: seed.healthy.unwrap_or(true),
        enabled: seed.enabled.unwrap_or(true),
        metadata: seed.metadata.unwrap_or_default(),
        id: seed.instance_id.filter(|id| !id.is_empty()).map(Into::into),
        check: Default::default(),
        ..Instance::new(seed.ip.trim(), seed.port)
    }
}

/// Names are repeated in the response for every skipped instance, so their length is limited in any case.
fn check_service(service: &ServiceKey, limits: &ParamLimits) -> Result<(), Box<dyn Error>> {
    if service.name().is_empty() {
        return Err("serviceName is blank".into());
    }
    let checks = [
        validate::namespace(service.namespace()),
        limits.names.check(validate::group, service.group()),
        limits.names.check(validate::service, service.name()),
    ];
    let mut errors = checks.into_iter().filter_map(Result::err);
    let error = errors.find(|error| limits.check || matches!(error, validate::InvalidParam::TooLong { .. }));
    error.map_or(Ok(()), |error| Err(error.into()))
}

fn check_instance(instance: &Instance, limits: &ParamLimits) -> Result<(), Box<dyn Error>> {
    if instance.ip.is_empty() {
        return Err("ip is blank".into());
    }
    limits.check_instance(instance)?;
    if limits.check {
        validate::instance_id(instance.id.as_deref().unwrap_or_default())?;
    }
    Ok(validate::weight(instance.weight)?)
}
