//! The OpenAPI document describes exactly the routes that the node has.

use crate::common::node;
use muster_tests::openapi::OpenApi;
use serde_json::Value;
use std::collections::BTreeSet;

#[test]
fn the_document_has_every_admin_route_and_no_other() {
    let document = OpenApi::of(node()).0;
    let mut described = BTreeSet::new();
    for (path, item) in document["paths"].as_object().unwrap() {
        let methods = item.as_object().unwrap().keys().filter(|key| *key != "parameters");
        described.extend(methods.map(|method| format!("{} {path}", method.to_uppercase())));
    }
    let routes = node().get("/nacos/v3/admin/muster/access/rights").data();
    let routes =
        routes.as_array().unwrap().iter().map(|row| ["method", "path"].map(|key| row[key].as_str().unwrap()));
    let routes = routes.filter(|[_, path]| path.starts_with("/v3/admin/") || path.starts_with("/v3/auth/"));
    let served: BTreeSet<_> = routes.map(|route| route.join(" ")).collect();
    let differences = (served.difference(&described).collect(), described.difference(&served).collect());
    assert_eq!(differences, (Vec::new(), Vec::new()), "(missing from host/api, without a handler)");
    assert_eq!(document["servers"][0]["url"], "/nacos");
}

#[test]
fn every_reference_resolves() {
    fn references<'a>(value: &'a Value, found: &mut BTreeSet<&'a str>) {
        match value {
            Value::Array(items) => items.iter().for_each(|item| references(item, found)),
            Value::Object(fields) => {
                found.extend(fields.get("$ref").and_then(Value::as_str));
                fields.values().for_each(|field| references(field, found));
            }
            _ => {}
        }
    }
    let (document, mut found) = (OpenApi::of(node()), BTreeSet::new());
    references(&document.0, &mut found);
    assert!(found.contains("#/components/schemas/Overview"), "{found:?}");
    found.retain(|reference| document.resolve(reference).is_none());
    assert_eq!(found, BTreeSet::new());
}
