//! `canary`: sends canary instances to a percentage of subscribers, and the remaining instances to the
//! others.

use muster_sdk::push_filter::*;

/// Push filter that selects either the canaries or all other instances.
pub struct Canary;

/// Subscriber label values that override the percentage.
const ALWAYS: &str = "always";
const NEVER: &str = "never";

impl PushFilter for Canary {
    fn describe() -> Descriptor {
        Descriptor::new(
            "canary",
            env!("CARGO_PKG_VERSION"),
            "sends canary instances to a percentage of subscribers, and the rest to the others",
        )
        .setting(Setting::text("key", "metadata key that marks a canary").default("canary"))
        .setting(Setting::text("value", "metadata value that marks a canary").default("true"))
        .setting(
            Setting::integer("percent", 0, 100, "percentage of subscribers that get the canaries")
                .default("5"),
        )
        .setting(
            Setting::choice(
                "by",
                &["address", "app"],
                "whether subscribers are split by address or by application",
            )
            .default("address"),
        )
        .setting(
            Setting::text(
                "label",
                "subscriber label whose value `always` or `never` overrides the percentage",
            )
            .default("canary"),
        )
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let empty = |key: &&str| settings.get(key).is_some_and(str::is_empty);
        let empty = ["key", "value", "label"].into_iter().filter(empty);
        empty.map(|key| Problem::new(key, "must not be empty")).collect()
    }

    fn select(
        service: &Service,
        subscriber: &impl Subscriber,
        instances: &impl View,
        settings: &Settings,
    ) -> Result<Selection, Fault> {
        let column = instances.metadata(settings.get("key").unwrap_or("canary"));
        let Some(canary_code) = column.code(settings.get("value").unwrap_or("true")) else {
            return Ok(Selection::All);
        };
        let states = instances.states();
        let group =
            |canaries: bool| InstanceGroup::new(&column, &states, |code| (code == canary_code) == canaries);
        let (preferred, fallback) = match gets_canaries(service, subscriber, settings)? {
            true => (group(true), group(false)),
            false => (group(false), group(true)),
        };
        // Fall back to the other group rather than leave a subscriber without a serving instance.
        Ok(match (preferred.serving, fallback.serving) {
            (true, _) => Selection::Only(preferred.indices),
            (false, true) => Selection::Only(fallback.indices),
            (false, false) => Selection::All,
        })
    }
}

/// Returns whether the subscriber gets the canaries. Reads its address or application only if needed, so that
/// more subscribers share a cached selection.
fn gets_canaries(
    service: &Service,
    subscriber: &impl Subscriber,
    settings: &Settings,
) -> Result<bool, Fault> {
    match subscriber.label(settings.get("label").unwrap_or("canary")).as_deref() {
        Some(ALWAYS) => return Ok(true),
        Some(NEVER) => return Ok(false),
        _ => {}
    }
    let percent: u64 = settings.number("percent")?.unwrap_or(5);
    if percent == 0 || percent >= 100 {
        return Ok(percent > 0);
    }
    let name = if settings.get("by") == Some("app") { subscriber.app() } else { subscriber.address() };
    Ok(spread(&[&service.namespace, &service.group, &service.name, &name]) % 10_000 < percent * 100)
}

/// The canaries, or all other instances.
struct InstanceGroup {
    indices: Vec<u32>,
    /// Whether at least one instance is healthy and enabled.
    serving: bool,
}

impl InstanceGroup {
    fn new(column: &Column, states: &[u8], keep: impl Fn(u32) -> bool) -> Self {
        let indices = column.rows(keep);
        let serving = any_serves(&indices, states);
        Self { indices, serving }
    }
}

muster_sdk::export_push_filter!(Canary);

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::{FakeSubscriber, FakeView, Row};

    fn rows() -> Vec<Row> {
        let row = |port| Row::new("10.0.0.1", port, "DEFAULT");
        vec![row(1), row(2).metadata("canary", "true"), row(3), row(4).metadata("canary", "no")]
    }

    fn select(subscriber: &FakeSubscriber, rows: Vec<Row>, pairs: &[(&str, &str)]) -> Option<Vec<u32>> {
        let settings = Settings::with_defaults(&Canary::describe(), pairs);
        match Canary::select(&Service::named("web"), subscriber, &FakeView::new(rows), &settings).unwrap() {
            Selection::All => None,
            Selection::Only(indices) => Some(indices),
        }
    }

    fn labelled(value: &str) -> FakeSubscriber {
        FakeSubscriber::with(&[("canary", value)])
    }

    #[test]
    fn configured_percentage_gets_the_canaries() {
        let mut canary_count = 0;
        for n in 0..1_000 {
            let subscriber = FakeSubscriber::with(&[]).at(&format!("10.1.{}.{}", n / 250, n % 250));
            let selected = select(&subscriber, rows(), &[("percent", "20")]).unwrap();
            assert!(selected == [1] || selected == [0, 2, 3], "{selected:?}");
            assert_eq!(
                select(&subscriber, rows(), &[("percent", "20")]).unwrap(),
                selected,
                "the selection is stable"
            );
            canary_count += u32::from(selected == [1]);
        }
        assert!((160..240).contains(&canary_count), "{canary_count} of 1000");
    }

    #[test]
    fn raising_the_percentage_keeps_existing_subscribers() {
        for n in 0..200 {
            let subscriber = FakeSubscriber::with(&[]).at(&format!("10.1.0.{n}"));
            let gets_canary =
                |percent: &str| select(&subscriber, rows(), &[("percent", percent)]).unwrap() == [1];
            assert!(!gets_canary("10") || gets_canary("30"), "{n} fell out");
        }
    }

    #[test]
    fn label_overrides_percentage_without_reading_other_attributes() {
        let (always, never) = (labelled("always"), labelled("never"));
        assert_eq!(select(&always, rows(), &[("percent", "1")]), Some(vec![1]));
        assert_eq!(select(&never, rows(), &[("percent", "99")]), Some(vec![0, 2, 3]));
        assert_eq!(always.asked(), ["label canary"]);
        let none = labelled("perhaps");
        assert_eq!(select(&none, rows(), &[("percent", "0")]), Some(vec![0, 2, 3]));
        assert_eq!(none.asked(), ["label canary"], "the address is not read at 0 percent");
        let by_app = labelled("perhaps");
        select(&by_app, rows(), &[("by", "app")]);
        assert_eq!(by_app.asked(), ["label canary", "app"]);
    }

    #[test]
    fn falls_back_when_no_preferred_instance_is_serving() {
        let mut unhealthy = rows();
        unhealthy[1] = unhealthy[1].clone().unhealthy();
        assert_eq!(
            select(&labelled("always"), unhealthy.clone(), &[]),
            Some(vec![0, 2, 3]),
            "the canary is unhealthy"
        );
        for row in [0, 2, 3] {
            unhealthy[row] = unhealthy[row].clone().disabled();
        }
        assert_eq!(select(&labelled("never"), unhealthy.clone(), &[]), None, "no instance is serving");
        let canaries = vec![rows()[1].clone(), rows()[0].clone().unhealthy()];
        assert_eq!(select(&labelled("never"), canaries, &[]), Some(vec![0]), "the others are unhealthy");
        assert_eq!(select(&labelled("always"), vec![rows()[0].clone()], &[]), None, "there is no canary");
    }

    #[test]
    fn empty_settings_are_rejected() {
        let settings = Settings::from([("key", ""), ("value", "x")].as_slice());
        assert_eq!(Canary::validate(&settings).iter().map(|p| p.key.as_str()).collect::<Vec<_>>(), ["key"]);
    }
}
