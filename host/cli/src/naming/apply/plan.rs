//! Compares a declared service with its current state.

use muster_api::naming::{InstanceState, InstanceValues, Pairs, ServiceContents, format_address, pairs};
use muster_command::service_client::{Request, with_stored_metadata};
use muster_core::model::instance::KEY_WARNING;
use muster_core::verdicts::facts;
use muster_settings::declaration::{DeclaredInstance, DeclaredService};
use serde::Serialize;
use std::collections::{BTreeSet, HashMap};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Action {
    Create,
    Update,
    Delete,
}

impl Action {
    pub(super) const fn as_str(self) -> &'static str {
        match self {
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
        }
    }
}

/// Nothing is removed before all additions of the file have succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Add,
    Prune,
}

impl Phase {
    pub(super) const ALL: [Self; 2] = [Self::Add, Self::Prune];
}

/// One change of a plan.
#[derive(Debug)]
pub(super) struct Change {
    pub action: Action,
    /// `service`, `check` or `instance`.
    pub kind: &'static str,
    /// The cluster of a check, or the address of an instance.
    pub name: Option<String>,
    /// A description of the change. Never includes the settings of a check, which may be secret.
    pub details: Vec<String>,
    pub request: Request,
}

/// Returns the changes in the order in which to make them. `stored_checkers` has the clusters whose stored
/// checker equals the declared one. With `prune`, whatever the service has beyond the declaration is removed.
pub(super) fn plan(
    declared: &DeclaredService,
    current: Option<&ServiceContents>,
    stored_checkers: &BTreeSet<&str>,
    prune: bool,
) -> Vec<Change> {
    let new = ServiceContents { ephemeral: declared.ephemeral, ..ServiceContents::default() };
    let state = current.unwrap_or(&new);
    let mut changes = Vec::from_iter(service(declared, state, current.is_some(), prune));

    // Checks precede instances, so that no instance is probed with the wrong one.
    for (cluster, check) in &declared.checks {
        let stored = state.check(cluster).filter(|current| current.is_stored());
        let port = (!check.use_instance_port).then_some(check.check_port);
        let mut details = Vec::new();
        match stored {
            None => details.push(check.checker.kind.clone()),
            Some(stored) if stored.kind() != check.checker.kind => {
                details.push(format!("{} -> {}", stored.kind(), check.checker.kind));
            }
            Some(_) if !stored_checkers.contains(cluster.as_str()) => details.push("settings".into()),
            Some(_) => {}
        }
        let show = |port: Option<u16>| port.map_or("none".into(), |port| port.to_string());
        details.extend(difference("port", &show(stored.and_then(|stored| stored.port)), &show(port)));
        let metadata = stored.map(|stored| stored.metadata.clone()).unwrap_or_default();
        details.extend(metadata_differences(&metadata, &merged(&metadata, &pairs(&check.metadata), false)));
        if !details.is_empty() {
            let action = if stored.is_some() { Action::Update } else { Action::Create };
            let request = Request::replace_check(cluster, &with_stored_metadata(state, cluster, check));
            changes.push(Change { action, kind: "check", name: Some(cluster.clone()), details, request });
        }
    }

    let mut undeclared: HashMap<_, _> =
        state.instances.iter().map(|one| ((&one.ip, one.port), one)).collect();
    for one in &declared.instances {
        changes.extend(instance(one, undeclared.remove(&(&one.host, one.port)), prune));
    }
    if prune {
        let delete = |kind, name, request| Change {
            action: Action::Delete,
            kind,
            name: Some(name),
            details: Vec::new(),
            request,
        };
        let instances = state.instances.iter().filter(|one| undeclared.contains_key(&(&one.ip, one.port)));
        let instances = instances.filter(|_| !state.ephemeral);
        changes
            .extend(instances.map(|one| delete("instance", one.address(), Request::deregister(one, false))));
        let clusters = state.checks.iter().filter(|check| check.is_stored()).map(|check| &check.cluster_name);
        let clusters = clusters.filter(|cluster| !declared.checks.contains_key(*cluster));
        changes
            .extend(clusters.map(|cluster| delete("check", cluster.clone(), Request::remove_check(cluster))));
    }
    changes
}

fn service(declared: &DeclaredService, state: &ServiceContents, exists: bool, prune: bool) -> Option<Change> {
    let threshold = declared.protect_threshold.or(prune.then_some(0.0));
    // The node stores the threshold with single precision.
    let threshold = threshold.filter(|new| *new as f32 != state.protect_threshold as f32);
    let desired = ServiceContents {
        ephemeral: state.ephemeral,
        protect_threshold: threshold.unwrap_or(state.protect_threshold),
        metadata: merged(&state.metadata, &declared.metadata, prune),
        selector: state.selector.clone(),
        ..ServiceContents::default()
    };
    let mut details =
        Vec::from_iter(difference("protect-threshold", &state.protect_threshold, &desired.protect_threshold));
    details.extend(metadata_differences(&state.metadata, &desired.metadata));
    (!exists || !details.is_empty()).then(|| Change {
        action: if exists { Action::Update } else { Action::Create },
        kind: "service",
        name: None,
        details,
        request: Request::save_service(&desired, exists),
    })
}

fn instance(declared: &DeclaredInstance, current: Option<&InstanceState>, prune: bool) -> Option<Change> {
    let new = InstanceValues { weight: 1.0, enabled: true, metadata: Pairs::new() };
    let listed = current.map_or(new, |current| without_check_results(&current.values));
    let declare = |base: &InstanceValues| InstanceValues {
        weight: declared.weight.unwrap_or(base.weight),
        enabled: declared.enabled.unwrap_or(base.enabled),
        metadata: merged(&base.metadata, &declared.metadata, prune),
    };
    let desired = declare(&listed);
    let cluster = current.map_or(&declared.cluster, |current| &current.cluster_name);
    let mut details = Vec::from_iter(difference("cluster", cluster, &declared.cluster));
    details.extend(difference("weight", &listed.weight, &desired.weight));
    details.extend(difference("enabled", &listed.enabled, &desired.enabled));
    details.extend(metadata_differences(&listed.metadata, &desired.metadata));
    if current.is_some() && details.is_empty() {
        return None;
    }

    let register = |values| {
        let instance = InstanceState {
            ip: declared.host.clone(),
            port: declared.port,
            cluster_name: declared.cluster.clone(),
            healthy: current.is_none_or(|current| current.healthy),
            values,
            spared: false,
            check: Default::default(),
            origin: None,
            registered: None,
            overrides: None,
        };
        Request::register(&instance, false)
    };
    // An operator's update overrides the registration, but does not follow it into another cluster.
    let in_place = current.filter(|current| current.cluster_name == declared.cluster);
    let request = match in_place.and_then(|current| Some((current, current.registered.as_ref()?))) {
        None => register(desired),
        Some((_, registered)) if declare(registered) != *registered => register(declare(registered)),
        Some((current, registered)) => {
            let mut overrides = desired.metadata.clone();
            overrides.retain(|key, value| registered.metadata.get(key) != Some(value));
            Request::patch(
                current,
                (desired.enabled != listed.enabled).then_some(desired.enabled),
                (desired.weight != listed.weight).then_some(desired.weight),
                (desired.metadata != listed.metadata).then_some(&overrides),
            )
        }
    };
    let action = if current.is_some() { Action::Update } else { Action::Create };
    let name = Some(format_address(&declared.host, declared.port));
    Some(Change { action, kind: "instance", name, details, request })
}

fn without_check_results(values: &InstanceValues) -> InstanceValues {
    let mut values = values.clone();
    values.metadata.retain(|key, _| !facts::is_reserved(key) && key != KEY_WARNING);
    values
}

fn merged(current: &Pairs, declared: &Pairs, prune: bool) -> Pairs {
    let kept = current.iter().filter(|_| !prune);
    kept.chain(declared).map(|(key, value)| (key.clone(), value.clone())).collect()
}

fn difference<T: PartialEq + std::fmt::Display>(name: &str, before: &T, after: &T) -> Option<String> {
    (before != after).then(|| format!("{name} {before} -> {after}"))
}

fn metadata_differences(before: &Pairs, after: &Pairs) -> Vec<String> {
    let removed = before.keys().filter(|key| !after.contains_key(*key)).map(|key| format!("remove {key}"));
    let set = after.iter().filter_map(|(key, value)| match before.get(key) {
        None => Some(format!("{key}={value}")),
        Some(previous) => difference(key, previous, value),
    });
    set.chain(removed).collect()
}
