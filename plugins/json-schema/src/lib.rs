//! `json-schema`: checks YAML, properties and JSON against the JSON Schema in the binding's rules.
//!
//! The schema is evaluated here, because the existing crates bring URL and Unicode tables that would make the
//! component several times larger, and can neither report lines nor convert scalars as Spring does.

mod evaluate;
mod json;
mod node;
mod properties;
mod schema;
mod spring;
mod yaml;

use muster_sdk::config_validator::*;
use node::{Node, SyntaxError};
use schema::Schema;
use std::collections::BinaryHeap;

/// Maximum number of findings. One more gives the number of the rest.
const MAX_FINDINGS: usize = 1_000;

/// The validator.
pub struct JsonSchema;

impl ConfigValidator for JsonSchema {
    fn describe() -> Descriptor {
        let summary = "checks YAML, properties and JSON against a JSON Schema";
        let style = "spring nests dotted keys and converts values; plain does neither";
        Descriptor::new("json-schema", env!("CARGO_PKG_VERSION"), summary)
            .setting(Setting::choice("style", &["spring", "plain"], style).default("spring"))
    }

    fn inspect(change: &Change, settings: &Settings) -> Result<Vec<Finding>, Fault> {
        let Some(rules) = &change.rules else {
            return Err(Fault::Unsupported("there is no schema; set `rules` in the [[validator]]".into()));
        };
        let invalid = |reason| Fault::Unsupported(format!("the schema is invalid: {reason}"));
        let source = parse_schema(rules).map_err(invalid)?;
        let schema = Schema::compile(&source).map_err(invalid)?;
        if change.content.is_empty() {
            return Ok(Vec::new());
        }
        let is_spring = settings.text("style") != "plain";
        let documents = match parse_content(change, is_spring)? {
            Ok(documents) => documents,
            Err(SyntaxError { line, message }) => {
                return Ok(vec![Finding::error("", format!("cannot be parsed: {message}")).at_line(line)]);
            }
        };
        // A heap needs less code than a sort.
        let mut sorted = BinaryHeap::new();
        for document in documents {
            for Finding { line, path, message, .. } in
                evaluate::evaluate(&schema, &document, is_spring).map_err(invalid)?
            {
                sorted.push((line, path, message));
            }
        }
        let to_finding = |(line, path, message)| Finding { is_error: true, line, path, message };
        let mut findings: Vec<_> = sorted.into_sorted_vec().into_iter().map(to_finding).collect();
        // Later documents repeat the errors of the first.
        findings.dedup();
        if findings.len() > MAX_FINDINGS {
            let rest = findings.drain(MAX_FINDINGS..).count();
            findings.push(Finding::error("", format!("has {rest} more errors")));
        }
        Ok(findings)
    }
}

muster_sdk::export_config_validator!(JsonSchema);

fn without_byte_order_mark(text: &str) -> &str {
    text.trim_start_matches('\u{feff}')
}

fn parse_schema(text: &str) -> Result<Node, String> {
    let text = without_byte_order_mark(text);
    let parsed =
        if text.trim_start().starts_with('{') { json::parse(text, true) } else { yaml::parse(text, true) };
    let documents = parsed.map_err(|SyntaxError { line, message }| format!("line {line}: {message}"))?;
    let [document] = documents.try_into().map_err(|_| "it must be one document")?;
    Ok(document)
}

type Documents = Box<dyn Iterator<Item = Node>>;

fn parse_content(change: &Change, is_spring: bool) -> Result<Result<Documents, SyntaxError>, Fault> {
    let text = without_byte_order_mark(&change.content);
    let parse = |format: &str| match format {
        "yaml" | "yml" => Some(yaml::parse(text, !is_spring)),
        "json" => Some(json::parse(text, !is_spring)),
        "properties" => Some(properties::parse(text, is_spring)),
        _ => None,
    };
    // Applications go by the extension, whatever type the publisher chose.
    let extension = change.data_id.rsplit_once('.').map(|(_, extension)| extension.to_ascii_lowercase());
    let Some(parsed) = extension.as_deref().and_then(parse).or_else(|| parse(&change.format)) else {
        let reason =
            format!("cannot read the type {}; publish it as yaml, properties or json", change.format);
        return Err(Fault::Unsupported(reason));
    };
    Ok(parsed.and_then(|documents| -> Result<Documents, _> {
        Ok(if is_spring { Box::new(spring::profiles(documents)?) } else { Box::new(documents.into_iter()) })
    }))
}

#[cfg(test)]
mod tests;
