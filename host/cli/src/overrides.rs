//! Shows the overrides of an instance beside the values that its client registered.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The values that operators set for an instance.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct InstanceOverrides {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weight: Option<f64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub metadata: BTreeMap<String, String>,
}

/// The values of an instance that operators can override.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub(crate) struct InstanceValues {
    pub weight: f64,
    pub enabled: bool,
    pub metadata: BTreeMap<String, String>,
}

pub(crate) const fn yes_or_no(flag: bool) -> &'static str {
    if flag { "yes" } else { "no" }
}

/// Returns a table row for each override. `overrides` is `None` if the node does not report them.
pub(crate) fn rows(
    overrides: Option<&InstanceOverrides>,
    registered: Option<&InstanceValues>,
) -> Vec<Vec<String>> {
    let lines = match (overrides, registered) {
        (None, _) => vec!["unknown: the node runs an older release".to_owned()],
        (Some(_), None) => Vec::new(),
        (Some(overrides), Some(registered)) => describe(overrides, registered),
    };
    let names = std::iter::once("overrides").chain(std::iter::repeat(""));
    names.zip(lines).map(|(name, line)| vec![name.to_owned(), line]).collect()
}

fn describe(overrides: &InstanceOverrides, registered: &InstanceValues) -> Vec<String> {
    let line = |name: &str, value: &str, own: &str| format!("{name} {value} (the client registered {own})");
    let enabled =
        overrides.enabled.map(|enabled| line("enabled", yes_or_no(enabled), yes_or_no(registered.enabled)));
    let weight =
        overrides.weight.map(|weight| line("weight", &weight.to_string(), &registered.weight.to_string()));
    let metadata = overrides.metadata.iter().map(|(key, value)| {
        let own =
            registered.metadata.get(key).map_or_else(|| format!("no {key}"), |own| format!("{key}={own}"));
        line("metadata", &format!("{key}={value}"), &own)
    });
    enabled.into_iter().chain(weight).chain(metadata).collect()
}
