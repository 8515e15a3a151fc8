//! Fuzzes the reader of another site's listings, which also reads the saved copies.

use muster_core::base::scope::{Names, Scope};
use muster_core::sites::{Listing, Site, SiteMapping, SiteService};
use muster_core::{Millis, ServiceKey};
use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};
use muster_sites::listing::{self, DecodeError, Decoded, encode};
use std::collections::BTreeMap;

const RESPONSE: &[u8] = br#"{"code":0,"message":"success","data":{"clusterId":"9f","run":"7","revision":9,
"delta":false,"complete":true,"services":[
{"namespaceId":"prod","groupName":"G","serviceName":"pay-a","instances":[
{"ip":"127.0.0.1","port":80,"clusterName":"a","weight":1.5,"metadata":{"version":"2"},"instanceId":"one"},
{"ip":"::1","port":81,"clusterName":"b","weight":1,"metadata":{}}]},
{"namespaceId":"prod","groupName":"G","serviceName":"pay-b","instances":[
{"ip":"pay.example","port":80,"clusterName":"a","weight":100,"metadata":{}}],"evacuated":true,
"lastResort":[{"ip":"127.0.0.3","port":80,"clusterName":"a","weight":1,"metadata":{}}],
"withdrawn":[{"ip":"127.0.0.4","port":80}]},
{"namespaceId":"prod","groupName":"G","serviceName":"mail","instances":[
{"ip":"127.0.0.2","port":25,"clusterName":"a","weight":1,"metadata":{}}]}]}}"#;

fn scope() -> Scope {
    Scope { namespace: Names::patterns(["prod"]), service: Names::patterns(["pay-*"]), ..Scope::default() }
}

fn decode(body: &[u8], scope: &Scope) -> Result<Decoded, DecodeError> {
    listing::decode(body, scope, &SiteMapping::default())
}

fn copies(listing: &Listing) -> BTreeMap<ServiceKey, SiteService> {
    listing.entries().map(|(key, entry)| (key.clone(), entry.clone())).collect()
}

/// Checks a body, and returns its number of copies if it is a listing.
fn check(body: &[u8]) -> Option<usize> {
    let scope = scope();
    let listing = decode(body, &scope).ok()?.listing;
    for (service, entry) in listing.entries() {
        assert!(scope.covers_service(service), "{service:?}");
        for copy in entry.instances() {
            assert!(!copy.ip.is_empty() && !copy.ip.contains([' ', '\n']), "{copy:?}");
            assert!(copy.weight > 0.0 && copy.weight.is_finite(), "{copy:?}");
        }
    }
    let mut site = Site::default();
    site.apply(Millis(0), decode(RESPONSE, &scope).expect("valid").listing).expect("within the limit");
    site.apply(Millis(1), listing.clone()).expect("within the limit");
    let expected = copies(&site.listing());
    assert_eq!(site.counts(), (expected.len(), expected.values().flat_map(SiteService::instances).count()));
    let restored = decode(&saved(&site.listing()), &scope).expect("a saved file is valid");
    assert_eq!((copies(&restored.listing), restored.skipped), (expected, 0));
    Some(listing.entries().flat_map(|(_, entry)| entry.instances()).count())
}

fn saved(listing: &Listing) -> Vec<u8> {
    let mut file = Vec::new();
    encode(listing, &mut file).expect("written");
    file
}

#[test]
fn mutated_listings_and_files_give_only_valid_copies_that_survive_a_restart() {
    let file = saved(&decode(RESPONSE, &scope()).unwrap().listing);
    assert_eq!([check(RESPONSE), check(&file)], [Some(4); 2]);
    for_each_input::<(Vec<Mutation>, Vec<u8>)>(|(edits, bytes)| {
        check(bytes);
        for seed in [RESPONSE, &file] {
            check(&apply(seed, edits));
            // Few texts are still JSON after many edits.
            for edit in edits.chunks(1) {
                check(&apply(seed, edit));
            }
        }
    });
}

#[test]
fn listing_that_is_cut_anywhere_is_truncated() {
    for length in 1..RESPONSE.len() {
        assert_eq!(decode(&RESPONSE[..length], &scope()).unwrap_err(), DecodeError::Truncated, "{length}");
    }
}
