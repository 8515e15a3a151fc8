//! `same-cluster-first`: sends subscribers the instances in their own service cluster, or all instances if
//! too few of those are healthy.

use muster_sdk::push_filter::*;

/// Push filter that prefers instances in the subscriber's location.
pub struct SameClusterFirst;

/// Value of `key` that selects the cluster name instead of a metadata key.
const CLUSTER: &str = "cluster";

impl PushFilter for SameClusterFirst {
    fn describe() -> Descriptor {
        Descriptor::new(
            "same-cluster-first",
            env!("CARGO_PKG_VERSION"),
            "prefers instances in the subscriber's cluster; sends all if too few of those are healthy",
        )
        .setting(Setting::text("label", "subscriber label that holds its location").default(CLUSTER))
        .setting(
            Setting::text(
                "key",
                "metadata key that holds an instance's location, or `cluster` for its cluster name",
            )
            .default(CLUSTER),
        )
        .setting(
            Setting::integer(
                "min-healthy",
                0,
                1_000_000,
                "minimum number of healthy local instances; below it all instances are sent",
            )
            .default("1"),
        )
        .setting(
            Setting::integer(
                "min-healthy-percent",
                0,
                100,
                "minimum percentage of healthy local instances; below it all instances are sent",
            )
            .default("0"),
        )
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let empty = |key: &&str| settings.get(key).is_some_and(str::is_empty);
        ["label", "key"]
            .iter()
            .filter(|key| empty(key))
            .map(|key| Problem::new(key, "must not be empty"))
            .collect()
    }

    fn select(
        _: &Service,
        subscriber: &impl Subscriber,
        instances: &impl View,
        settings: &Settings,
    ) -> Result<Selection, Fault> {
        let label = settings.get("label").unwrap_or(CLUSTER);
        let Some(location) = subscriber.label(label).filter(|location| !location.is_empty()) else {
            return Ok(Selection::All);
        };
        let column = match settings.get("key") {
            None | Some(CLUSTER) => instances.clusters(),
            Some(key) => instances.metadata(key),
        };
        let Some(code) = column.code(&location) else { return Ok(Selection::All) };
        let threshold = HealthThreshold {
            count: settings.number("min-healthy")?.unwrap_or(1),
            percent: settings.number("min-healthy-percent")?.unwrap_or(0),
        };
        Ok(select_local(&column, code, &instances.states(), threshold))
    }
}

/// Minimum number and percentage of healthy local instances.
#[derive(Clone, Copy)]
struct HealthThreshold {
    count: u64,
    percent: u64,
}

/// Selects the instances with `code`, or all instances if too few of those are healthy.
fn select_local(column: &Column, code: u32, states: &[u8], threshold: HealthThreshold) -> Selection {
    let selected = column.rows(|instance_code| instance_code == code);
    let mut enabled = 0_u64;
    let mut healthy = 0_u64;
    for &index in &selected {
        let state = states.get(index as usize).copied().unwrap_or_default();
        enabled += u64::from(state & ENABLED != 0);
        healthy += u64::from(state & (ENABLED | HEALTHY) == ENABLED | HEALTHY);
    }
    let too_few = healthy < threshold.count || healthy * 100 < threshold.percent * enabled;
    if too_few || selected.len() == column.codes.len() { Selection::All } else { Selection::Only(selected) }
}

muster_sdk::export_push_filter!(SameClusterFirst);

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::{FakeSubscriber, FakeView, Row};

    fn select(labels: &[(&str, &str)], rows: Vec<Row>, pairs: &[(&str, &str)]) -> Selection {
        let settings = Settings::with_defaults(&SameClusterFirst::describe(), pairs);
        let subscriber = FakeSubscriber::with(labels);
        SameClusterFirst::select(&Service::named("web"), &subscriber, &FakeView::new(rows), &settings)
            .unwrap()
    }

    fn two_per_cluster() -> Vec<Row> {
        vec![
            Row::new("10.0.0.1", 80, "BJ"),
            Row::new("10.0.0.2", 80, "SH"),
            Row::new("10.0.0.3", 80, "BJ"),
            Row::new("10.0.0.4", 80, "SH"),
        ]
    }

    fn selects(selection: &Selection, expected: &[u32]) -> bool {
        matches!(selection, Selection::Only(indices) if indices == expected)
    }

    #[test]
    fn a_subscriber_gets_its_own_cluster_in_order() {
        assert!(selects(&select(&[("cluster", "SH")], two_per_cluster(), &[]), &[1, 3]));
        assert!(selects(&select(&[("cluster", "BJ")], two_per_cluster(), &[]), &[0, 2]));
    }

    #[test]
    fn subscriber_without_a_matching_cluster_gets_all() {
        for labels in [&[][..], &[("cluster", "")], &[("cluster", "GZ")], &[("zone", "SH")]] {
            assert!(matches!(select(labels, two_per_cluster(), &[]), Selection::All), "{labels:?}");
        }
    }

    #[test]
    fn single_cluster_selects_all() {
        let rows = vec![Row::new("10.0.0.1", 80, "BJ"), Row::new("10.0.0.2", 80, "BJ")];
        assert!(matches!(select(&[("cluster", "BJ")], rows, &[]), Selection::All));
    }

    #[test]
    fn too_few_healthy_instances_spill_over() {
        let mut rows = two_per_cluster();
        rows[1] = rows[1].clone().unhealthy();
        let labels = &[("cluster", "SH")];
        assert!(selects(&select(labels, rows.clone(), &[]), &[1, 3]), "one is enough by default");
        assert!(matches!(select(labels, rows.clone(), &[("min-healthy", "2")]), Selection::All));
        assert!(matches!(select(labels, rows.clone(), &[("min-healthy-percent", "51")]), Selection::All));
        assert!(selects(&select(labels, rows.clone(), &[("min-healthy-percent", "50")]), &[1, 3]));
        rows[3] = rows[3].clone().disabled();
        assert!(
            matches!(select(labels, rows, &[]), Selection::All),
            "disabled instances do not count as healthy"
        );
    }

    #[test]
    fn location_can_come_from_metadata() {
        let rows = vec![
            Row::new("10.0.0.1", 80, "DEFAULT").metadata("zone", "a"),
            Row::new("10.0.0.2", 80, "DEFAULT"),
            Row::new("10.0.0.3", 80, "DEFAULT").metadata("zone", "b"),
            Row::new("10.0.0.4", 80, "DEFAULT").metadata("zone", "b"),
        ];
        let settings = &[("key", "zone"), ("label", "zone")];
        assert!(selects(&select(&[("zone", "b")], rows, settings), &[2, 3]));
    }

    #[test]
    fn reads_only_the_subscriber_label() {
        let subscriber = FakeSubscriber::with(&[("cluster", "SH")]);
        let settings = Settings::with_defaults(&SameClusterFirst::describe(), &[]);
        SameClusterFirst::select(
            &Service::named("web"),
            &subscriber,
            &FakeView::new(two_per_cluster()),
            &settings,
        )
        .unwrap();
        assert_eq!(subscriber.asked(), ["label cluster"]);
    }

    #[test]
    fn empty_settings_are_rejected() {
        let settings = Settings::from([("label", ""), ("key", "zone")].as_slice());
        let problems = SameClusterFirst::validate(&settings);
        assert_eq!(problems.iter().map(|p| p.key.as_str()).collect::<Vec<_>>(), ["label"]);
    }
}
