//! `version-match`: sends subscribers the instances that match their version.

use muster_sdk::push_filter::*;

/// Push filter that selects instances by version.
pub struct VersionMatch;

const VERSION: &str = "version";

impl PushFilter for VersionMatch {
    fn describe() -> Descriptor {
        Descriptor::new(
            "version-match",
            env!("CARGO_PKG_VERSION"),
            "sends the instances whose version matches the subscriber's label",
        )
        .setting(Setting::text("label", "subscriber label that holds its version").default(VERSION))
        .setting(Setting::text("key", "metadata key that holds an instance's version").default(VERSION))
        .setting(
            Setting::choice("match", &["exact", "minor", "major"], "version components that must match")
                .default("exact"),
        )
        .setting(
            Setting::choice(
                "otherwise",
                &["all", "none"],
                "instances to send if no matching instance is healthy and enabled",
            )
            .default("all"),
        )
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let empty = |key: &&str| settings.get(key).is_some_and(str::is_empty);
        let empty = ["label", "key"].into_iter().filter(empty);
        empty.map(|key| Problem::new(key, "must not be empty")).collect()
    }

    fn select(
        _: &Service,
        subscriber: &impl Subscriber,
        instances: &impl View,
        settings: &Settings,
    ) -> Result<Selection, Fault> {
        let subscriber_version =
            subscriber.label(settings.get("label").unwrap_or(VERSION)).filter(|version| !version.is_empty());
        let Some(subscriber_version) = subscriber_version else { return Ok(Selection::All) };
        let depth = match settings.get("match") {
            Some("major") => 1,
            Some("minor") => 2,
            _ => usize::MAX,
        };
        let column = instances.metadata(settings.get("key").unwrap_or(VERSION));
        // Compare once per distinct version, not once per instance.
        let is_match: Vec<bool> =
            column.values.iter().map(|version| versions_match(&subscriber_version, version, depth)).collect();
        let is_match =
            |code: u32| (code as usize).checked_sub(1).and_then(|value| is_match.get(value)) == Some(&true);
        let selected = column.rows(is_match);
        let serving = any_serves(&selected, &instances.states());
        Ok(match settings.get("otherwise") {
            _ if serving => Selection::Only(selected),
            Some("none") => Selection::Only(Vec::new()),
            _ => Selection::All,
        })
    }
}

/// Returns whether the first `depth` components are equal. A leading `v` is ignored, and missing components
/// count as 0.
fn versions_match(left: &str, right: &str, depth: usize) -> bool {
    let strip_v = |version: &str| version.strip_prefix('v').unwrap_or(version).to_owned();
    let left = strip_v(left);
    let right = strip_v(right);
    if depth == usize::MAX {
        return left == right;
    }
    // Pre-release and build suffixes (1.2.3-rc.1+build) matter only for exact matches.
    let parts = |version: &str| -> Vec<String> {
        let release = version.split(['-', '+']).next().unwrap_or_default().to_owned();
        let mut parts: Vec<_> = release.split('.').map(str::to_owned).collect();
        parts.resize(depth.max(parts.len()), "0".to_owned());
        parts.truncate(depth);
        parts
    };
    parts(&left) == parts(&right)
}

muster_sdk::export_push_filter!(VersionMatch);

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::{FakeSubscriber, FakeView, Row};

    fn rows() -> Vec<Row> {
        let row = |port, version: &str| Row::new("10.0.0.1", port, "DEFAULT").metadata("version", version);
        vec![
            row(1, "1.2.3"),
            row(2, "v1.2.4"),
            row(3, "1.3.0"),
            row(4, "2.0"),
            Row::new("10.0.0.1", 5, "DEFAULT"),
        ]
    }

    fn select(version: &str, rows: Vec<Row>, pairs: &[(&str, &str)]) -> Option<Vec<u32>> {
        let settings = Settings::with_defaults(&VersionMatch::describe(), pairs);
        let subscriber = FakeSubscriber::with(&[("version", version)]);
        let selection =
            VersionMatch::select(&Service::named("web"), &subscriber, &FakeView::new(rows), &settings)
                .unwrap();
        assert_eq!(subscriber.asked(), ["label version"]);
        match selection {
            Selection::All => None,
            Selection::Only(indices) => Some(indices),
        }
    }

    #[test]
    fn match_setting_controls_the_compared_components() {
        assert_eq!(select("1.2.3", rows(), &[]), Some(vec![0]));
        assert_eq!(select("1.2.4", rows(), &[]), Some(vec![1]), "with a v or without");
        assert_eq!(select("1.2.9", rows(), &[("match", "minor")]), Some(vec![0, 1]));
        assert_eq!(select("v1", rows(), &[("match", "major")]), Some(vec![0, 1, 2]));
        assert_eq!(select("2.0.0-rc.1", rows(), &[("match", "minor")]), Some(vec![3]));
    }

    #[test]
    fn fallback_applies_when_no_matching_instance_is_serving() {
        assert_eq!(select("3.0", rows(), &[]), None);
        assert_eq!(select("3.0", rows(), &[("otherwise", "none")]), Some(vec![]));
        let mut unhealthy = rows();
        unhealthy[0] = unhealthy[0].clone().unhealthy();
        assert_eq!(select("1.2.3", unhealthy, &[]), None);
        assert_eq!(
            select("", rows(), &[("otherwise", "none")]),
            None,
            "a subscriber without a version gets all instances"
        );
    }

    #[test]
    fn version_key_is_configurable() {
        let rows = vec![
            Row::new("10.0.0.1", 1, "DEFAULT").metadata("api", "2"),
            Row::new("10.0.0.1", 2, "DEFAULT").metadata("api", "1"),
        ];
        assert_eq!(select("1", rows, &[("key", "api")]), Some(vec![1]));
    }

    #[test]
    fn empty_settings_are_rejected() {
        let settings = Settings::from([("label", ""), ("key", "x")].as_slice());
        assert_eq!(VersionMatch::validate(&settings).len(), 1);
    }
}
