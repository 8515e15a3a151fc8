//! Generates the references of the routes and of the error reasons.

use crate::FAMILIES;
use crate::openapi::{Generators, Operation};
use crate::reasons::ErrorReason;
use serde_json::Value;
use std::fmt::Write;

fn cell(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").replace('|', "\\|")
}

fn parameter((name, schema, is_required): (&String, &Value, bool)) -> String {
    let mark = if is_required { "**" } else { "" };
    match schema["description"].as_str().filter(|text| !text.is_empty()) {
        Some(text) => format!("{mark}`{name}`{mark}: {}", cell(text)),
        None => format!("{mark}`{name}`{mark}"),
    }
}

fn row(operation: &Operation) -> String {
    let Operation { method, path, access, .. } = operation;
    let (summary, details) = operation.summary_and_details();
    let description = cell(&format!("{summary} {details}"));
    let parameters = operation.parameters().map(parameter).collect::<Vec<_>>().join("<br>");
    format!("| `{} {path}` | {access} | {description} | {parameters} |", method.as_str())
}

#[test]
fn route_reference_is_up_to_date() {
    let mut page = String::from(
        "# Admin routes\n\n\
         <!-- Generated from host/api by `cargo test -p muster-api reference`. -->\n\n\
         Required parameters are bold. The OpenAPI document also describes the responses; see [Admin \
         API](admin-api.md).\n",
    );
    let mut generators = Generators::new();
    for (tag, routes) in FAMILIES {
        write!(page, "\n## {tag}\n\n| route | permission | description | parameters |\n|---|---|---|---|\n")
            .unwrap();
        routes.iter().for_each(|describe| writeln!(page, "{}", row(&describe(&mut generators))).unwrap());
    }
    assert_up_to_date("admin-routes.md", &page);
}

#[test]
fn reason_reference_is_up_to_date() {
    let mut page = String::from(
        "# Error reasons\n\n\
         <!-- Generated from host/api by `cargo test -p muster-api reference`. -->\n\n\
         These are the values of the [header `Muster-Error-Reason`](admin-api.md#error-reasons). A `service` \
         is `GROUP@@NAME`.\nA `cause` is another reason, or `null` if the cause has none.\n\n\
         | `code` | arguments | meaning |\n|---|---|---|\n",
    );
    for reason in schemars::schema_for!(ErrorReason).as_value()["oneOf"].as_array().unwrap() {
        let properties = reason["properties"].as_object().unwrap();
        let code = properties["code"]["const"].as_str().unwrap();
        let names = properties.keys().filter(|name| *name != "code");
        let arguments = names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
        let meaning = cell(reason["description"].as_str().expect("a doc comment"));
        writeln!(page, "| `{code}` | {arguments} | {meaning} |").unwrap();
    }
    assert_up_to_date("error-reasons.md", &page);
}

fn assert_up_to_date(name: &str, page: &str) {
    let path = format!("{}/../docs/reference/{name}", env!("CARGO_MANIFEST_DIR"));
    if std::fs::read_to_string(&path).ok().as_deref() != Some(page) {
        std::fs::write(&path, page).unwrap();
        panic!("{path} was outdated and has been rewritten; commit it");
    }
}
