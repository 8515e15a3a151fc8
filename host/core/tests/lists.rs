//! Property test: the explanation of a query agrees with its result.

use muster_core::model::service::ServiceMetadata;
use muster_core::naming::{ExclusionStep, InstanceQuery, Protection, ServiceSnapshot};
use muster_core::{Instance, ServiceKey};
use proptest::prelude::*;
use std::sync::Arc;

const CLUSTERS: [&str; 3] = ["A", "B", "C"];

fn snapshot() -> impl Strategy<Value = ServiceSnapshot> {
    let instance = (0_usize..3, any::<bool>(), any::<bool>());
    let threshold = prop::option::of(-0.5_f32..1.5);
    (prop::collection::vec(instance, 0..24), threshold).prop_map(|(instances, threshold)| {
        let generated = instances.into_iter().zip(1..).map(|((cluster, healthy, enabled), port)| {
            let cluster = CLUSTERS[cluster].into();
            muster_core::Listed::from(Instance {
                cluster,
                healthy,
                enabled,
                ..Instance::new("10.0.0.5", port)
            })
        });
        let metadata = threshold.map(|protect_threshold| {
            Arc::new(ServiceMetadata { protect_threshold, ..ServiceMetadata::default() })
        });
        let instances = generated.collect();
        ServiceSnapshot {
            key: ServiceKey::new("", "", "s"),
            ephemeral: true,
            revision: 1,
            metadata,
            instances,
            checks: Default::default(),
        }
    })
}

fn query() -> impl Strategy<Value = InstanceQuery<'static>> {
    let clusters = prop::sample::select(vec!["", " ", "A", "A,B", " B , C ", "D", ","]);
    let modes = prop::sample::select(vec![Protection::Nacos, Protection::Strict, Protection::Off]);
    (clusters, any::<bool>(), any::<bool>(), modes).prop_map(
        |(clusters, healthy_only, enabled_only, protection)| InstanceQuery {
            clusters,
            healthy_only,
            enabled_only,
            protection,
        },
    )
}

proptest! {
    #[test]
    fn the_explanation_and_the_list_agree(snapshot in snapshot(), query in query()) {
        let selected = snapshot.select(&query);
        let trace = snapshot.trace(&query);
        prop_assert_eq!(trace.exclusions.len(), snapshot.instances.len());
        let each = snapshot.instances.iter().zip(&trace.exclusions);
        let included: Vec<_> = each.clone().filter(|(_, exclusion)| exclusion.is_none()).map(|(i, _)| i.clone()).collect();
        prop_assert_eq!(&included, &selected.instances);
        prop_assert_eq!(trace.threshold.is_some_and(|threshold| threshold.reached), selected.protected);
        for (instance, exclusion) in each {
            let in_clusters = query.clusters.trim().is_empty()
                || query.clusters.split(',').any(|name| name.trim() == &*instance.cluster);
            match exclusion {
                Some(ExclusionStep::ClusterFilter) => prop_assert!(!in_clusters),
                Some(ExclusionStep::Disabled) => prop_assert!(in_clusters && query.enabled_only && !instance.enabled),
                Some(ExclusionStep::Unhealthy) => {
                    prop_assert!(in_clusters && query.healthy_only && !instance.healthy);
                    prop_assert!(instance.enabled || !query.enabled_only);
                }
                Some(ExclusionStep::HeldBack | ExclusionStep::Failing) => prop_assert!(false, "it has no check"),
                None => prop_assert!(in_clusters && (instance.enabled || !query.enabled_only)),
            }
        }
        if let Some(threshold) = trace.threshold {
            let healthy = included.iter().filter(|instance| instance.healthy).count();
            prop_assert_eq!((threshold.healthy, threshold.total), (healthy, included.len()));
        } else {
            prop_assert!(snapshot.metadata.is_none() || included.is_empty() || query.protection == Protection::Off);
        }
    }
}
