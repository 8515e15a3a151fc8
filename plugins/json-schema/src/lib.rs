//! `json-schema`: checks YAML, properties and JSON against the JSON Schema in the binding's rules.
//!
//! The schema is evaluated here, because the existing crates bring URL and Unicode tables that would make the
//! component several times larger, and can neither report lines nor convert scalars as Spring does.

mod convert;
mod evaluate;
mod mistakes;
mod rules;
mod schema;
mod shape;

use evaluate::evaluate;
use muster_sdk::config_validator::*;
use muster_spring::{ContentSyntaxError, Format, Node, Profile, read_plain, read_profiles};
use schema::Schema;
use std::collections::BTreeSet;

/// Maximum number of findings. One more gives the number of the rest.
const MAX_FINDINGS: usize = 1_000;

/// The validator.
pub struct JsonSchema;

impl ConfigValidator for JsonSchema {
    fn describe() -> Descriptor {
        let summary = "checks YAML, properties and JSON against a JSON Schema";
        let style = "spring checks the values that Spring binds; plain those that are written";
        Descriptor::new("json-schema", env!("CARGO_PKG_VERSION"), summary)
            .setting(Setting::choice("style", &["spring", "plain"], style).default("spring"))
    }

    fn inspect(change: &Change, settings: &Settings) -> Result<Vec<Finding>, Fault> {
        let Some(rules) = &change.rules else {
            return Err(Fault::Unsupported("there is no schema; set `rules` in the [[validator]]".into()));
        };
        let source = parse_schema(rules).map_err(invalid)?;
        let schema = Schema::compile(&source, settings.text("style") != "plain").map_err(invalid)?;
        let mistake = mistakes::find(&schema);
        if change.content.is_empty() {
            return mistake.map_or(Ok(Vec::new()), |mistake| Err(invalid(mistake)));
        }
        let Some(format) = Format::of(&change.data_id, &change.format) else {
            let reason =
                format!("cannot read the type {}; publish it as yaml, properties or json", change.format);
            return Err(Fault::Unsupported(reason));
        };
        let mut findings = match find_errors(&schema, format, &change.content) {
            Ok(findings) => findings,
            Err(Failure::Schema(reason)) => return Err(invalid(reason)),
            Err(Failure::Content(ContentSyntaxError { line, message, .. })) => {
                vec![Finding::error("", format!("cannot be parsed: {message}")).at_line(line)]
            }
        };
        if findings.len() > MAX_FINDINGS {
            let rest = findings.drain(MAX_FINDINGS..).count();
            findings.push(Finding::error("", format!("has {rest} more errors")));
        }
        // A stored schema keeps working as it did.
        findings.extend(
            mistake.map(|mistake| Finding::warning("", format!("the schema has a mistake: {mistake}"))),
        );
        Ok(findings)
    }
}

muster_sdk::export_config_validator!(JsonSchema);

fn invalid(reason: String) -> Fault {
    Fault::Unsupported(format!("the schema is invalid: {reason}"))
}

fn parse_schema(text: &str) -> Result<Node, String> {
    let is_json = text.trim_start_matches('\u{feff}').trim_start().starts_with('{');
    let parsed = read_plain(if is_json { Format::Json } else { Format::Yaml }, text);
    let documents =
        parsed.map_err(|ContentSyntaxError { line, message, .. }| format!("line {line}: {message}"))?;
    let [document] = documents.try_into().map_err(|_| "it must be one document")?;
    Ok(document)
}

enum Failure {
    Schema(String),
    Content(ContentSyntaxError),
}

/// Returns the errors in the order of their lines. One that only a profile has names the profile.
fn find_errors(schema: &Schema<'_>, format: Format, text: &str) -> Result<Vec<Finding>, Failure> {
    let mut errors = BTreeSet::new();
    let mut check = |root: &Node, profile: &str, is_partial| {
        for Finding { line, path, message, .. } in
            evaluate(schema, root, is_partial).map_err(Failure::Schema)?
        {
            let mut error = (line, path, message);
            if !profile.is_empty() && !errors.contains(&error) {
                error.2 += &format!(" in the profile {profile}");
            }
            errors.insert(error);
        }
        Ok(())
    };
    if schema.is_spring {
        for profile in read_profiles(format, text).map_err(Failure::Content)? {
            let Profile { name, is_partial, root } = profile.map_err(Failure::Content)?;
            check(&root, &name, is_partial)?;
        }
    } else {
        read_plain(format, text)
            .map_err(Failure::Content)?
            .iter()
            .try_for_each(|root| check(root, "", false))?;
    }
    Ok(errors
        .into_iter()
        .map(|(line, path, message)| Finding { is_error: true, line, path, message })
        .collect())
}

#[cfg(test)]
mod cases;
#[cfg(test)]
mod tests;
