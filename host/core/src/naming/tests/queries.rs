//! Queries on snapshots without checks.

use super::*;

fn snapshot(threshold: Option<f32>, instances: &[(u16, &str, bool, bool)]) -> ServiceSnapshot {
    let make = |(port, cluster, healthy, enabled): &(u16, &str, bool, bool)| {
        crate::Listed::from(Instance {
            cluster: (*cluster).into(),
            healthy: *healthy,
            enabled: *enabled,
            ..Instance::new("10.0.0.5", *port)
        })
    };
    let metadata =
        threshold.map(|t| Arc::new(ServiceMetadata { protect_threshold: t, ..ServiceMetadata::default() }));
    ServiceSnapshot {
        key: ServiceKey::new("", "", "orders"),
        ephemeral: true,
        revision: 1,
        metadata,
        instances: instances.iter().map(make).collect(),
        checks: Default::default(),
    }
}

fn run_query(snapshot: &ServiceSnapshot, query: InstanceQuery<'_>) -> (Vec<u16>, bool) {
    let selected = snapshot.select(&query);
    (selected.instances.iter().map(|i| i.port).collect(), selected.protected)
}

const ENABLED: InstanceQuery<'static> =
    InstanceQuery { clusters: "", healthy_only: false, enabled_only: true, protection: Protection::Nacos };

#[test]
fn n108_n109_protection_applies_at_the_threshold_but_not_above() {
    assert_eq!(
        run_query(&snapshot(Some(0.5), &[(1, "A", true, true), (2, "A", false, true)]), ENABLED),
        (vec![1, 2], true)
    );
    let two_of_three = [(1, "A", true, true), (2, "A", true, true), (3, "A", false, true)];
    assert_eq!(run_query(&snapshot(Some(0.5), &two_of_three), ENABLED), (vec![1, 2, 3], false));
}

#[test]
fn n110_n111_n112_n113_threshold_zero_protects_only_with_stored_metadata() {
    let unhealthy = [(1, "A", false, true)];
    assert!(run_query(&snapshot(Some(0.0), &unhealthy), ENABLED).1);
    assert!(run_query(&snapshot(Some(-1.0), &unhealthy), ENABLED).1);
    assert!(!run_query(&snapshot(None, &unhealthy), ENABLED).1);
    assert!(!run_query(&snapshot(Some(0.0), &[]), ENABLED).1);
}

#[test]
fn n114_healthy_only_never_returns_protected_ones_below_threshold_one() {
    let half = [(1, "A", true, true), (2, "A", false, true)];
    let query = InstanceQuery { healthy_only: true, ..ENABLED };
    assert_eq!(run_query(&snapshot(Some(0.5), &half), query), (vec![1], false));
    assert_eq!(run_query(&snapshot(Some(1.0), &half), query), (vec![1], true));
}

#[test]
fn n115_n116_cluster_and_disabled_filters_apply_before_protection() {
    let hosts = [(1, "A", true, true), (2, "B", false, true), (3, "A", false, false)];
    assert_eq!(
        run_query(&snapshot(Some(0.5), &hosts), InstanceQuery { clusters: "A", ..ENABLED }),
        (vec![1], false)
    );
    assert_eq!(
        run_query(&snapshot(Some(0.5), &hosts), InstanceQuery { clusters: "B", ..ENABLED }),
        (vec![2], true)
    );
}

#[test]
fn n078_n079_clusters_are_a_list_of_exact_names() {
    let hosts = [(1, "A", true, true), (2, "B", true, true), (3, "C", true, true)];
    let ports_of = |clusters| run_query(&snapshot(None, &hosts), InstanceQuery { clusters, ..ENABLED }).0;
    assert_eq!(
        (ports_of("A,B"), ports_of(""), ports_of("a"), ports_of(" A , C ")),
        (vec![1, 2], vec![1, 2, 3], vec![], vec![1, 3])
    );
}

#[test]
fn strict_protection_needs_a_threshold_and_being_below_it() {
    let half = [(1, "A", true, true), (2, "A", false, true)];
    let strict = InstanceQuery { protection: Protection::Strict, ..ENABLED };
    assert!(!run_query(&snapshot(Some(0.5), &half), strict).1);
    assert!(run_query(&snapshot(Some(0.6), &half), strict).1);
    assert!(!run_query(&snapshot(Some(0.0), &[(1, "A", false, true)]), strict).1);
    assert!(
        !run_query(&snapshot(Some(0.6), &half), InstanceQuery { protection: Protection::Off, ..ENABLED }).1
    );
}
