//! Shows the overrides of an instance beside the values that its client registered.

use muster_api::naming::{InstanceOverrides, InstanceValues};

pub(crate) const fn yes_or_no(flag: bool) -> &'static str {
    if flag { "yes" } else { "no" }
}

/// Returns a table row for each override.
pub(crate) fn rows(
    overrides: Option<&InstanceOverrides>,
    registered: Option<&InstanceValues>,
) -> Vec<Vec<String>> {
    let values = overrides.zip(registered);
    let lines = values.map(|(overrides, registered)| describe(overrides, registered)).unwrap_or_default();
    let names = std::iter::once("overrides").chain(std::iter::repeat(""));
    names.zip(lines).map(|(name, line)| vec![name.to_owned(), line]).collect()
}

fn describe(overrides: &InstanceOverrides, registered: &InstanceValues) -> Vec<String> {
    let line = |name: &str, value: &str, own: &str| format!("{name} {value} (the client registered {own})");
    let enabled = overrides.enabled.map(|enabled| {
        let value = match overrides {
            InstanceOverrides { host_drained: true, .. } => "no, its host is drained until --undo",
            InstanceOverrides { drained: true, .. } => "no, drained",
            _ => yes_or_no(enabled),
        };
        line("enabled", value, yes_or_no(registered.enabled))
    });
    let weight =
        overrides.weight.map(|weight| line("weight", &weight.to_string(), &registered.weight.to_string()));
    let metadata = overrides.metadata.iter().map(|(key, value)| {
        let own =
            registered.metadata.get(key).map_or_else(|| format!("no {key}"), |own| format!("{key}={own}"));
        line("metadata", &format!("{key}={value}"), &own)
    });
    enabled.into_iter().chain(weight).chain(metadata).collect()
}
