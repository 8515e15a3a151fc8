//! Compares the values that `json-schema` sees with those that Spring Boot's binder gives an application.

#[path = "../../../plugins/json-schema/src/cases.rs"]
mod cases;

use super::{Random, generate, run_java};
use muster_tests::{Config, Node, Request, encode};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const GENERATED_CONTENTS: usize = 300;
const IN_PROD: &str = " in the profile prod";

/// The possible values of each key, with `None` for one that cannot be bound.
type Values = BTreeMap<String, Vec<Option<Value>>>;

/// Returns a schema with the types of `Bindings.Db` that refuses every value, so that the findings quote them all.
fn revealing_schema() -> Value {
    let of = |name: &str| json!({"type": name, "not": {}});
    json!({"properties": {"db": {"type": "object", "properties": {
        "pool-size": of("integer"), "max-bytes": of("integer"), "ratio": of("number"), "ssl": of("boolean"),
        "url": of("string"), "user": of("string"), "password": of("string"), "version": of("string"), "mode": of("string"),
        "hosts": of("array"), "levels": {"type": "object", "additionalProperties": of("string")},
    }}}})
}

fn normalize(path: &str) -> String {
    path.replace('[', ".").replace(['-', '_', ']'], "").to_lowercase()
}

/// Returns the values in the findings: those of the profile `prod`, or else those without a profile.
fn seen_values(findings: &[Value]) -> Values {
    let (mut values, mut of_prod) = (Values::new(), Values::new());
    // The node adds warnings of its own, for example that `012345` is an octal number.
    for finding in findings.iter().filter(|finding| finding["plugin"] == "json-schema") {
        let [path, message] = ["path", "message"].map(|field| finding[field].as_str().expect("text"));
        let (values, message) = match message.strip_suffix(IN_PROD) {
            Some(message) => (&mut of_prod, message),
            None if message.contains(" in the profile ") => continue,
            None => (&mut values, message),
        };
        let value =
            message.strip_prefix("must not be ").map(|value| serde_json::from_str(value).expect(message));
        values.entry(normalize(path)).or_default().push(value);
    }
    values.extend(of_prod);
    values
}

fn agrees(seen: &Values, bound: &Value) -> bool {
    let Some(fields) = bound.as_object() else { return seen.values().flatten().any(Option::is_none) };
    let levels = bound["levels"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(key, value)| (format!("levels.{key}"), value));
    let others = fields.iter().filter(|(key, value)| *key != "levels" && !value.is_null());
    let bound: Vec<_> = others.map(|(key, value)| (key.clone(), value)).chain(levels).collect();
    let is_seen = |(key, value): &(String, &Value)| {
        let is_equal =
            |other: &Value| other == *value || (value.is_number() && other.as_f64() == value.as_f64());
        seen.get(&normalize(&format!("db.{key}"))).is_some_and(|values| values.iter().flatten().any(is_equal))
    };
    bound.len() == seen.len() && bound.iter().all(is_seen)
}

#[test]
fn the_validator_sees_the_values_that_spring_binds() {
    let mut random = Random::new();
    let listed = cases::CASES.iter().map(|(kind, _, text, _)| (*kind, (*text).to_owned()));
    let contents: Vec<_> =
        listed.chain((0..GENERATED_CONTENTS).map(|_| generate::content(&mut random))).collect();
    let bindings = run_java("Bindings", &contents);
    let failures = bindings.iter().filter(|bound| *bound == "\"fails\"").count();
    assert!((1..contents.len() / 2).contains(&failures), "Spring fails to bind {failures} of them");

    let node = Node::with(
        Config::new().append("[[validator]]\nplugin = \"json-schema\"\nrules = \"SCHEMAS/all\"\n"),
    );
    let post = |path: &str, key: &str, text: &str| {
        let form = format!("{key}&content={}", encode(text));
        node.send(&Request::new("POST", format!("/nacos/v3/admin/{path}")).form(form)).data()
    };
    post("cs/config", "groupName=SCHEMAS&dataId=all", &revealing_schema().to_string());
    for ((kind, text), bound) in contents.iter().zip(bindings) {
        let checked = post("muster/config/check", &format!("groupName=G&dataId=a.{kind}"), text);
        let seen = seen_values(checked["findings"].as_array().expect("findings"));
        let bound = serde_json::from_str(&bound).expect("JSON");
        assert!(agrees(&seen, &bound), "{text}\nSpring binds {bound}\nthe validator sees {seen:?}");
    }
}
