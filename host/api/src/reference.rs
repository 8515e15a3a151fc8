//! Generates the reference of the routes.

use crate::FAMILIES;
use crate::openapi::{Generators, Operation};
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
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/admin-routes.md");
    if std::fs::read_to_string(path).ok().as_ref() != Some(&page) {
        std::fs::write(path, page).unwrap();
        panic!("{path} was outdated and has been rewritten; commit it");
    }
}
