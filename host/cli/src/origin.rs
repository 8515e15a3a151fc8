//! Shows why an instance is listed, and for how much longer.

use muster_api::naming::{InstanceOrigin, InstanceState, OriginKind};
use muster_base::escape;
use muster_base::units::format_duration;

/// Returns the name of the registry from which an instance is copied.
pub(crate) fn source(origin: Option<&InstanceOrigin>) -> Option<String> {
    Some(escape::line(origin?.source.as_deref()?).to_string())
}

/// Returns whether an instance is listed although no client has it registered here.
pub(crate) fn lacks_client(origin: Option<&InstanceOrigin>) -> bool {
    origin.is_some_and(|origin| origin.kind != OriginKind::Registered)
}

/// Describes an origin. It is `None` if the node does not report it.
pub(crate) fn describe(origin: Option<&InstanceOrigin>) -> String {
    let mut text = String::from(match origin.map(|origin| origin.kind) {
        Some(OriginKind::Registered) => "registered",
        Some(OriginKind::Retained) => "retained",
        Some(OriginKind::Imported) => "copied",
        Some(OriginKind::Unknown) | None => "unknown",
    });
    text.extend(source(origin).map(|source| format!(" from {source}")));
    let remaining = origin.and_then(|origin| origin.remaining_millis);
    text.extend(remaining.map(|millis| format!(", {} left", format_duration(millis))));
    text
}

/// Explains why enabling or disabling `instance` here does not reach all consumers: overrides never go to the
/// source of an imported instance. Returns `None` for any other instance, and if the source already has that
/// flag.
pub(crate) fn unreached_source(instance: &InstanceState, enabled: bool) -> Option<String> {
    let source = source(instance.origin.as_ref())?;
    let in_source = instance.registered.as_ref().unwrap_or(&instance.values);
    let (effect, action) = if enabled { ("do not get", "enable") } else { ("still get", "disable") };
    (in_source.enabled != enabled)
        .then(|| format!("is copied from {source}, whose consumers {effect} it: {action} it there"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn description_has_the_source_and_the_time_left() {
        for (kind, source, remaining_millis, expected) in [
            (OriginKind::Registered, None, None, "registered"),
            (OriginKind::Retained, None, Some(42_000), "retained, 42.0 s left"),
            (OriginKind::Imported, Some("Nacos".into()), Some(3_000_000), "copied from Nacos, 50 min left"),
        ] {
            assert_eq!(describe(Some(&InstanceOrigin { kind, source, remaining_millis })), expected);
        }
        assert_eq!(describe(None), "unknown");
    }
}
