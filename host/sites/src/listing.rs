//! Decodes a listing, in memory that is bounded by its size and the limit of site instances.

use muster_api::sites::{ServingInstance, ServingList, ServingService, WithdrawnAddress};
use muster_core::base::scope::Scope;
use muster_core::naming::ParamLimits;
use muster_core::sites::{Listing, MAX_SITE_INSTANCES, SiteMapping, SiteService, TooManySiteInstances};
use muster_core::{Instance, ServiceKey, model::validate};
use serde::Deserialize;
use serde::de::{Deserializer, IgnoredAny, SeqAccess, Visitor};
use serde_json::error::Category;
use serde_json::value::RawValue;
use std::io::Read;

/// Maximum size of an instance's JSON. It exceeds that of any instance which a node accepts by default.
const MAX_ENTRY_BYTES: usize = 256 << 10;

/// A decoded listing.
#[derive(Debug)]
pub struct Decoded {
    /// The valid entries within the scope.
    pub listing: Listing,
    /// The number of the other entries.
    pub skipped: usize,
    /// See [`ServingList::cluster_id`].
    pub cluster_id: Option<String>,
    /// The run and the revision with which to ask for a delta.
    pub cursor: (u64, u64),
}

/// Why a response is no listing. The messages quote nothing of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The JSON ends too early.
    #[error("the response is truncated")]
    Truncated,
    /// It is not JSON, or has another shape.
    #[error("the response is not Muster's; check that the URL leads to a member, with its context path")]
    Foreign,
    /// It has too many entries.
    #[error(transparent)]
    TooMany(#[from] TooManySiteInstances),
}

#[derive(Deserialize)]
struct Envelope<T> {
    data: T,
}

/// The undecoded items of an array, or `None` if there are more than [`MAX_SITE_INSTANCES`].
struct Entries<'a>(Option<Vec<&'a RawValue>>);

impl<'a> Entries<'a> {
    /// Returns the items of a field that may be absent.
    fn of_optional(field: Option<Self>) -> Result<Vec<&'a RawValue>, TooManySiteInstances> {
        field.map_or(Ok(Vec::new()), |entries| entries.0.ok_or(TooManySiteInstances))
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Entries<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct EntriesVisitor;

        impl<'de> Visitor<'de> for EntriesVisitor {
            type Value = Entries<'de>;

            fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str("an array")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Self::Value, A::Error> {
                let mut all = Vec::new();
                while let Some(item) = items.next_element()? {
                    if all.len() == MAX_SITE_INSTANCES {
                        while items.next_element::<IgnoredAny>()?.is_some() {}
                        return Ok(Entries(None));
                    }
                    all.push(item);
                }
                Ok(Entries(Some(all)))
            }
        }

        deserializer.deserialize_seq(EntriesVisitor)
    }
}

fn instance(entry: &RawValue, limits: ParamLimits) -> Option<Instance> {
    let text = Some(entry.get()).filter(|text| text.len() <= MAX_ENTRY_BYTES)?;
    let instance = Instance::from(serde_json::from_str::<ServingInstance>(text).ok()?);
    limits.check_instance(&instance).ok()?;
    validate::weight(instance.weight).ok()?;
    (!instance.ip.is_empty() && instance.weight > 0.0).then_some(instance)
}

/// Returns whether JSON is cut in a number such as `1.`, which the parser reports as a syntax error.
fn ends_within_number(body: &[u8]) -> bool {
    body.last().is_some_and(|last| b".eE+-".contains(last))
        && serde_json::from_reader::<_, IgnoredAny>(body.chain(&b"0"[..])).is_err_and(|error| error.is_eof())
}

/// Decodes the body of a response, or a saved file. `scope` and the result have this site's names.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode(body: &[u8], scope: &Scope, mapping: &SiteMapping) -> Result<Decoded, DecodeError> {
    let Envelope::<ServingList<Entries<'_>>> { data: list } =
        serde_json::from_slice(body).map_err(|error| match error.classify() {
            Category::Eof if !body.is_empty() => DecodeError::Truncated,
            Category::Syntax if ends_within_number(body) => DecodeError::Truncated,
            _ => DecodeError::Foreign,
        })?;
    let run = list.run.parse().map_err(|_| DecodeError::Foreign)?;
    // The other site has applied its own limits when the instances registered.
    let limits = ParamLimits { metadata_length: MAX_ENTRY_BYTES, ..ParamLimits::default() }.relaxed();
    let mut listing = Listing::new(list.delta, list.complete);
    let mut copies = 0;
    let mut addresses = 0;
    let mut skipped = 0;
    for entry in list.services.0.ok_or(TooManySiteInstances)? {
        let Ok(service) = serde_json::from_str::<ServingService<Entries<'_>, Entries<'_>>>(entry.get())
        else {
            skipped += 1;
            continue;
        };
        let working = service.instances.0.ok_or(TooManySiteInstances)?;
        let last_resort = Entries::of_optional(service.last_resort)?;
        let withdrawn = Entries::of_optional(service.withdrawn)?;
        let count = working.len() + last_resort.len();
        let key = ServiceKey::new(&service.namespace_id, &service.group_name, &service.service_name);
        // The request names no exclusions.
        if scope.service.excludes(key.name()) {
            continue;
        }
        let is_valid = |key: &ServiceKey| !key.name().is_empty() && limits.check_service(key).is_ok();
        let Some(key) = mapping.service(key).filter(|key| is_valid(key) && scope.covers_service(key)) else {
            skipped += count.max(1);
            continue;
        };
        copies += count;
        addresses += withdrawn.len();
        if copies.max(addresses) > MAX_SITE_INSTANCES {
            return Err(TooManySiteInstances.into());
        }
        let [working, last_resort] = [working, last_resort].map(|entries| {
            let instances = entries.iter().filter_map(|entry| instance(entry, limits));
            instances.map(|instance| mapping.instance(instance)).collect::<Vec<_>>()
        });
        skipped += count - working.len() - last_resort.len() + withdrawn.len();
        let withdrawn: Vec<WithdrawnAddress> =
            withdrawn.iter().filter_map(|entry| serde_json::from_str(entry.get()).ok()).collect();
        skipped -= withdrawn.len();
        let withdrawn = withdrawn.into_iter().map(|address| (address.ip.into(), address.port)).collect();
        let is_evacuated = service.evacuated;
        listing.insert_entry(
            key,
            SiteService { is_evacuated, withdrawn, ..SiteService::new(working, last_resort) },
        );
    }
    Ok(Decoded { listing, skipped, cluster_id: list.cluster_id, cursor: (run, list.revision) })
}

/// Encodes site instances in the form that [`decode`] reads.
///
/// # Errors
/// Fails if `writer` does.
pub fn encode(listing: &Listing, writer: impl std::io::Write) -> serde_json::Result<()> {
    #[derive(serde::Serialize)]
    struct Saved {
        data: ServingList,
    }

    let data = ServingList {
        cluster_id: None,
        run: 0.to_string(),
        revision: 0,
        delta: listing.is_delta,
        complete: listing.is_complete,
        services: listing.entries().map(|(key, entry)| ServingService::new(key, entry)).collect(),
    };
    serde_json::to_writer(writer, &Saved { data })
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::base::scope::Names;
    use serde_json::{Value, json};

    fn response(services: Value) -> Vec<u8> {
        let data = json!({"run": "7", "revision": 9, "delta": false, "complete": true, "services": services});
        json!({"code": 0, "data": data}).to_string().into()
    }

    fn service(name: &str, instances: &[Value]) -> Value {
        json!({"namespaceId": "prod", "groupName": "G", "serviceName": name, "instances": instances})
    }

    fn at(ip: &str, weight: f64) -> Value {
        json!({"ip": ip, "port": 80, "clusterName": "a", "weight": weight, "metadata": {"version": "2"}})
    }

    #[test]
    fn invalid_entries_and_those_outside_the_scope_are_skipped_and_counted() {
        let scope = Scope { service: Names::patterns(["pay-*"]), ..Scope::default() };
        let good = at("127.0.0.1", 1.0);
        let instances = [good.clone(), at("", 1.0), at("a b\n", 1.0), at("127.0.0.2", -1.0), json!(7)];
        let body = response(json!([service("pay-a", &instances), service("other", &[good]), null]));
        let decoded = decode(&body, &scope, &SiteMapping::default()).unwrap();
        assert_eq!((decoded.skipped, decoded.cursor), (6, (7, 9)));
        let mut saved = Vec::new();
        encode(&decoded.listing, &mut saved).unwrap();
        let restored = decode(&saved, &scope, &SiteMapping::default()).unwrap().listing;
        let copies: Vec<_> = restored.services().flat_map(|(_, instances)| instances).collect();
        assert_eq!(
            (copies.len(), copies[0].metadata.get("version"), &*copies[0].cluster),
            (1, Some("2"), "a")
        );
    }

    #[test]
    fn every_kind_of_entry_gets_the_names_of_this_site_and_exclusions_are_no_mistake() {
        let service_names = Names::with_exclusions(["pay-*", "!pay-x"]);
        let scope =
            Scope { namespace: Names::patterns(["live"]), service: service_names, ..Scope::default() };
        let namespace = Some(("prod".into(), "live".into()));
        let mapping = SiteMapping { namespace, clusters: [("a".into(), "b".into())].into() };
        let mut pay = service("pay-a", &[at("127.0.0.1", 1.0)]);
        pay["lastResort"] = json!([at("127.0.0.2", 1.0), at("127.0.0.1", 1.0)]);
        pay["evacuated"] = json!(true);
        pay["withdrawn"] = json!([{"ip": "127.0.0.3", "port": 80}, "invalid"]);
        let body = response(json!([pay, service("pay-x", &[at("127.0.0.4", 1.0)])]));
        let Decoded { listing, skipped, .. } = decode(&body, &scope, &mapping).unwrap();
        let [(key, entry)] = Vec::from_iter(listing.entries())[..] else { unreachable!("{listing:?}") };
        assert_eq!((key, skipped, entry.is_evacuated), (&ServiceKey::new("live", "G", "pay-a"), 1, true));
        let copies = Vec::from_iter(entry.instances().map(|one| one.metadata_id()));
        assert_eq!(
            (copies, entry.working.len()),
            (vec!["127.0.0.1:80:b".into(), "127.0.0.2:80:b".into()], 1)
        );
        assert_eq!(entry.withdrawn, [("127.0.0.3".into(), 80)].into());
    }

    #[test]
    fn response_that_is_no_listing_names_the_cause() {
        let whole = response(json!([service("a", &[at("127.0.0.1", 1.0)])]));
        let too_many = response(json!([service("a", &vec![json!(0); MAX_SITE_INSTANCES + 1])]));
        for (body, expected) in [
            (&whole[..whole.len() - 9], DecodeError::Truncated),
            (b"<html>", DecodeError::Foreign),
            (b"", DecodeError::Foreign),
            (br#"{"code":0,"data":[]}"#, DecodeError::Foreign),
            (&too_many, TooManySiteInstances.into()),
        ] {
            assert_eq!(decode(body, &Scope::default(), &SiteMapping::default()).unwrap_err(), expected);
        }
    }
}
