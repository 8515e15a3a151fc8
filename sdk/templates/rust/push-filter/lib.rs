//! `{{name}}`: sends subscribers the instances in their own zone, or all instances if none of those is
//! healthy.

use muster_sdk::push_filter::*;

/// Compares a label of the subscriber with a metadata key of the instances.
pub struct {{type}};

impl PushFilter for {{type}} {
    fn describe() -> Descriptor {
        Descriptor::new("{{name}}", env!("CARGO_PKG_VERSION"), "instances of the subscriber's own zone first")
            .setting(
                Setting::text("key", "label of the subscriber and metadata key of the instances")
                    .default("zone"),
            )
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        if settings.text("key").is_empty() {
            return vec![Problem::new("key", "must not be empty")];
        }
        Vec::new()
    }

    fn select(
        _: &Service,
        subscriber: &impl Subscriber,
        instances: &impl View,
        settings: &Settings,
    ) -> Result<Selection, Fault> {
        let key = settings.text("key");
        let Some(zone) = subscriber.label(key) else { return Ok(Selection::All) };
        // Reading a column costs about 1 ns per instance.
        let zones = instances.metadata(key);
        let Some(code) = zones.code(&zone) else { return Ok(Selection::All) };
        let states = instances.states();
        let mut near = Vec::new();
        let mut healthy = false;
        for ((index, &zone_code), &state) in (0_u32..).zip(&zones.codes).zip(&states) {
            if zone_code == code {
                near.push(index);
                healthy |= state & (HEALTHY | ENABLED) == HEALTHY | ENABLED;
            }
        }
        Ok(if healthy { Selection::Only(near) } else { Selection::All })
    }
}

muster_sdk::export_push_filter!({{type}});

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::{FakeSubscriber, FakeView, Row};

    fn select(labels: &[(&str, &str)], rows: Vec<Row>) -> Selection {
        let settings = Settings::with_defaults(&{{type}}::describe(), &[]);
        let subscriber = FakeSubscriber::with(labels);
        {{type}}::select(&Service::named("web"), &subscriber, &FakeView::new(rows), &settings).unwrap()
    }

    fn rows() -> Vec<Row> {
        let row = |address: &str, zone: &str| Row::new(address, 80, "DEFAULT").metadata("zone", zone);
        vec![row("10.0.0.1", "a"), row("10.0.0.2", "b"), row("10.0.0.3", "a")]
    }

    #[test]
    fn a_subscriber_gets_its_own_zone() {
        assert!(matches!(select(&[("zone", "a")], rows()), Selection::Only(near) if near == [0, 2]));
    }

    #[test]
    fn selects_all_without_a_healthy_instance_in_the_zone() {
        assert!(matches!(select(&[], rows()), Selection::All));
        assert!(matches!(select(&[("zone", "c")], rows()), Selection::All));
        let mut rows = rows();
        rows[1] = rows[1].clone().unhealthy();
        assert!(matches!(select(&[("zone", "b")], rows), Selection::All));
    }
}
