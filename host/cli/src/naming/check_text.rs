//! Formats checks as the arguments that set them.

use super::timing;
use crate::explain::display_value;
use crate::output::pairs;
use muster_api::naming::{
    CheckBinding, CheckDefinition, CheckSourceKind, EffectiveCheck, HealthChecker, Pairs,
};
use muster_base::shell;
use muster_core::base::ids::DEFAULT_CLUSTER;
use muster_core::checks::check_binding::{ANY, BindingScope, InstanceKinds};
use muster_core::checks::check_timing;
use muster_core::model::service::KEY_HIDE_FAILING;
use muster_core::verdicts::readiness::{KEY_READINESS, Readiness};
use serde_json::Value;

/// Formats the settings of a checker as `a=1 b=2`.
pub(super) fn settings_text(checker: &HealthChecker) -> String {
    let settings = checker.settings.iter();
    let settings = settings.filter(|(_, value)| !value.is_null() && **value != "");
    let show = |value: &Value| match value.as_str().map(|text| text.lines().count()) {
        Some(lines @ 2..) => format!("({lines} lines)"),
        _ => display_value(value),
    };
    let settings: Pairs = settings.map(|(key, value)| (key.clone(), show(value))).collect();
    pairs(&settings)
}

/// Formats the settings without the default of Nacos that the node adds to every `HTTP` check.
pub(super) fn chosen_settings(checker: &HealthChecker) -> String {
    let mut checker = checker.clone();
    checker.settings.retain(|key, value| key != "expectedResponseCode" || display_value(value) != "200");
    settings_text(&checker)
}

/// Returns the arguments that select a binding in a command.
pub(super) fn scope_arguments(scope: &BindingScope) -> String {
    let names = scope.names().into_iter().skip(1).filter(|(_, name)| *name != ANY);
    let mut words = vec![format!("-n {}", shell::quote(&scope.namespace))];
    words.extend(names.map(|(part, name)| format!("--{part} {}", shell::quote(name))));
    words.extend(
        scope
            .metadata
            .iter()
            .map(|(key, value)| format!("--match {}", shell::quote(&format!("{key}={value}")))),
    );
    if scope.instances != InstanceKinds::default() {
        words.push(format!("--instances {}", scope.instances.as_str()));
    }
    words.join(" ")
}

/// Returns the flag that selects a service cluster, with a leading space, unless that is the default one.
pub(super) fn cluster_argument(cluster: &str) -> String {
    if cluster == DEFAULT_CLUSTER { String::new() } else { format!(" --cluster {}", shell::quote(cluster)) }
}

fn readiness_flag(is_explicit: bool, is_off: bool) -> Option<String> {
    is_explicit.then_some("--readiness").or(is_off.then_some("--readiness=false")).map(str::to_owned)
}

/// Returns the flags for the port and the timing of a binding's check, in a fixed order.
fn probe_flags(check: &CheckDefinition) -> impl Iterator<Item = Option<String>> {
    let ports = [
        check.port.map(|port| format!("--port {port}")),
        check.port_key.as_ref().map(|key| format!("--port-key {}", shell::quote(key))),
    ];
    ports.into_iter().chain(timing::flags([
        check.interval_millis,
        check.timeout_millis,
        check.rise,
        check.fall,
    ]))
}

/// Returns the flags of `replaced` that `new` omits, and that so return to their defaults.
pub(super) fn dropped_options(replaced: &CheckDefinition, new: &CheckDefinition) -> String {
    let dropped = probe_flags(replaced).zip(probe_flags(new)).map(|(old, new)| old.filter(|_| new.is_none()));
    let allow_empty = (replaced.allow_empty && !new.allow_empty).then(|| "--allow-empty".to_owned());
    dropped.chain([allow_empty]).flatten().collect::<Vec<_>>().join(" ")
}

/// Returns the flags of a binding.
pub(super) fn binding_options(binding: &CheckBinding, check: &CheckDefinition) -> String {
    let probes = binding.check.is_some() && check.health_checker.kind != "NONE";
    let hides_failing = binding.hide_failing.unwrap_or(binding.scope.instances != InstanceKinds::Persistent);
    let others = [
        readiness_flag(check.readiness == Some(true), probes && !binding.holds_back),
        check.protect_threshold.map(|share| format!("--protect-threshold {share}")),
        (probes && !hides_failing).then(|| "--hide-failing=false".to_owned()),
        check.allow_empty.then(|| "--allow-empty".to_owned()),
    ];
    probe_flags(check).chain(others).flatten().collect::<Vec<_>>().join(" ")
}

/// Returns the flags of a service cluster's check, without its port.
pub(super) fn cluster_options(check: &EffectiveCheck) -> String {
    let timing = timing::flags(check_timing::values(&check.metadata.iter().collect()));
    let is_bound = check.source.kind == CheckSourceKind::Binding;
    let has_options = (is_bound || check.is_stored()) && check.kind() != "NONE";
    let hides_failing = check.metadata.get(KEY_HIDE_FAILING).map_or(is_bound, |value| value == "true");
    let readiness = Readiness::from_value(check.metadata.get(KEY_READINESS).map(String::as_str));
    let others = [
        readiness_flag(check.readiness, has_options && readiness == Readiness::Off),
        check.protect_threshold.map(|share| format!("--protect-threshold {share}")),
        (has_options && !hides_failing).then(|| "--hide-failing=false".to_owned()),
    ];
    timing.into_iter().chain(others).flatten().collect::<Vec<_>>().join(" ")
}
