//! `subset`: sends each subscriber a stable subset of the instances, so that it does not connect to all of
//! them.

use muster_sdk::push_filter::*;
use std::cmp::Reverse;

/// Push filter that selects instances by rendezvous hashing.
pub struct Subset;

impl PushFilter for Subset {
    fn describe() -> Descriptor {
        Descriptor::new(
            "subset",
            env!("CARGO_PKG_VERSION"),
            "sends each subscriber a stable, evenly spread subset of the healthy instances",
        )
        .setting(Setting::integer("size", 1, 1_000_000, "number of instances per subscriber").default("20"))
        .setting(
            Setting::choice(
                "by",
                &["address", "app"],
                "whether subsets are assigned by address or by application",
            )
            .default("address"),
        )
    }

    fn select(
        service: &Service,
        subscriber: &impl Subscriber,
        instances: &impl View,
        settings: &Settings,
    ) -> Result<Selection, Fault> {
        let size: usize = settings.number("size")?.unwrap_or(20);
        let states = instances.states();
        let serving = states.iter().filter(|state| serves(**state)).count();
        // The serving instances fit in one subset.
        if serving <= size {
            return Ok(Selection::All);
        }
        let name = if settings.get("by") == Some("app") { subscriber.app() } else { subscriber.address() };
        let subscriber = spread(&[&service.namespace, &service.group, &service.name, &name]).to_string();
        let entries = instances.addresses().into_iter().zip(instances.ports()).zip(states).zip(0_u32..);
        let mut ranked: Vec<(Reverse<u64>, u32)> = entries
            .filter(|((_, state), _)| serves(*state))
            .map(|(((address, port), _), index)| {
                (Reverse(spread(&[&subscriber, &address, &port.to_string()])), index)
            })
            .collect();
        // Adding or removing an instance affects only the subscribers for which it ranks in the top `size`.
        ranked.select_nth_unstable(size);
        ranked.truncate(size);
        let mut selected: Vec<u32> = ranked.into_iter().map(|(_, index)| index).collect();
        selected.sort_unstable();
        Ok(Selection::Only(selected))
    }
}

muster_sdk::export_push_filter!(Subset);

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::{FakeSubscriber, FakeView, Row};

    fn rows(ports: std::ops::Range<u16>) -> Vec<Row> {
        ports.map(|port| Row::new("10.0.0.1", port, "DEFAULT")).collect()
    }

    fn select(address: &str, rows: &[Row], size: &str) -> Option<Vec<u32>> {
        let settings = Settings::with_defaults(&Subset::describe(), &[("size", size)]);
        let subscriber = FakeSubscriber::with(&[]).at(address);
        match Subset::select(&Service::named("web"), &subscriber, &FakeView::new(rows.to_vec()), &settings)
            .unwrap()
        {
            Selection::All => None,
            Selection::Only(indices) => Some(indices),
        }
    }

    #[test]
    fn subsets_are_stable_and_evenly_spread() {
        let rows = rows(0..50);
        let mut load = [0_u32; 50];
        for n in 0..500 {
            let selected = select(&format!("10.1.{}.{}", n / 250, n % 250), &rows, "10").unwrap();
            assert_eq!(selected.len(), 10);
            assert!(selected.is_sorted());
            selected.iter().for_each(|index| load[*index as usize] += 1);
        }
        assert!(load.iter().all(|count| (60..145).contains(count)), "100 each on average: {load:?}");
        assert_eq!(select("10.1.0.1", &rows, "10"), select("10.1.0.1", &rows, "10"));
    }

    #[test]
    fn only_the_failed_instance_is_replaced() {
        let mut rows = rows(0..50);
        let before = select("10.1.0.1", &rows, "10").unwrap();
        let failed = before[3];
        rows[failed as usize] = rows[failed as usize].clone().unhealthy();
        let after = select("10.1.0.1", &rows, "10").unwrap();
        assert_eq!(after.len(), 10);
        assert!(!after.contains(&failed));
        assert_eq!(before.iter().filter(|index| after.contains(index)).count(), 9);
    }

    #[test]
    fn selects_all_when_few_instances_are_healthy() {
        assert_eq!(select("10.1.0.1", &rows(0..10), "10"), None);
        let mut unhealthy = rows(0..20);
        for row in unhealthy.iter_mut().take(10) {
            *row = row.clone().disabled();
        }
        assert_eq!(select("10.1.0.1", &unhealthy, "10"), None);
    }

    #[test]
    fn small_service_reads_no_subscriber_attributes() {
        let subscriber = FakeSubscriber::with(&[]);
        let settings = Settings::with_defaults(&Subset::describe(), &[]);
        Subset::select(&Service::named("web"), &subscriber, &FakeView::new(rows(0..20)), &settings).unwrap();
        assert_eq!(subscriber.asked(), [""; 0]);
    }
}
