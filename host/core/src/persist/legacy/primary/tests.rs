//! The rules that the cluster simulation cannot bring about at will.

use super::*;
use crate::primary::{MAX_SERVERS, NotWritable, RecordedServer};
use crate::verdicts::roles::Role;

const WRITABLE: ServerObservation =
    ServerObservation { role: Some(Role::Primary), ..ServerObservation::PASSING };
const STANDBY: ServerObservation =
    ServerObservation { role: Some(Role::Replica), ..ServerObservation::FAILING };
const FAILING: ServerObservation = ServerObservation::FAILING;

fn record(servers: &[(&str, ServerObservation, bool)]) -> PrimaryRecord {
    let servers =
        servers.iter().map(|(server, observation, is_listed)| ((*server).into(), *observation, *is_listed));
    PrimaryRecord::new(Millis(1), &servers.collect::<Vec<_>>())
}

fn report_of(record: &PrimaryRecord, server: &str, observation: Option<ServerObservation>) -> RoleReport {
    let revision = record.revision_of(server);
    RoleReport { server: server.into(), revision, observation, has_waited: false, is_unchecked: false }
}

fn see(record: &mut PrimaryRecord, server: &str, observation: ServerObservation) {
    record.report(&report_of(record, server, Some(observation)), Millis(2));
}

fn primary(record: &PrimaryRecord) -> Option<&str> {
    record.primary().map(|primary| &*primary.server)
}

#[test]
fn a_server_that_was_held_back_does_not_take_a_record_that_begins_in_an_outage() {
    let held_back = ServerObservation { is_passing: false, ..WRITABLE };
    let mut record = record(&[("a", held_back, false), ("b", FAILING, false)]);
    see(&mut record, "a", WRITABLE);
    assert_eq!(primary(&record), None);
    see(&mut record, "b", WRITABLE);
    assert_eq!(primary(&record), Some("b"));
}

#[test]
fn a_former_primary_stays_excluded_in_another_service_cluster_until_the_check_is_removed() {
    for (leaves_first, is_unchecked) in [(false, false), (true, false), (true, true)] {
        let mut record = record(&[("a:1:OLD", WRITABLE, false), ("b:1:OLD", WRITABLE, true)]);
        if !leaves_first {
            see(&mut record, "a:1:NEW", WRITABLE);
        }
        for server in ["a:1:OLD", "b:1:OLD"] {
            record.report(&RoleReport { is_unchecked, ..report_of(&record, server, None) }, Millis(2));
        }
        see(&mut record, "a:1:NEW", WRITABLE);
        see(&mut record, "b:1:NEW", WRITABLE);
        assert_eq!(primary(&record), Some(if is_unchecked { "a:1:NEW" } else { "b:1:NEW" }));
    }
}

#[test]
fn a_report_about_an_earlier_revision_is_ignored() {
    let mut record = record(&[("a", WRITABLE, true), ("b", STANDBY, false)]);
    let late = report_of(&record, "a", Some(STANDBY));
    see(&mut record, "a", FAILING);
    see(&mut record, "b", WRITABLE);
    let before = record.clone();
    record.report(&late, Millis(3));
    assert_eq!(record, before);
}

#[test]
fn a_promoted_server_takes_the_record_only_while_it_is_confirmed_and_enabled() {
    let stale = ServerObservation { is_stale: true, ..WRITABLE };
    let disabled = ServerObservation { is_enabled: false, ..WRITABLE };
    for unfit in [FAILING, stale, disabled] {
        let mut record = record(&[("a", WRITABLE, true), ("b", STANDBY, false)]);
        see(&mut record, "b", WRITABLE);
        see(&mut record, "b", unfit);
        see(&mut record, "a", FAILING);
        assert_eq!(primary(&record), Some("a"), "{unfit:?}");
        see(&mut record, "b", WRITABLE);
        assert_eq!(primary(&record), Some("b"), "{unfit:?}");
    }
}

#[test]
fn an_excluded_server_does_not_take_an_empty_record() {
    let mut record = record(&[("a", WRITABLE, false), ("b", WRITABLE, true)]);
    record.report(&report_of(&record, "b", None), Millis(2));
    assert_eq!((primary(&record), record.rivals().count()), (None, 1));
    see(&mut record, "c", WRITABLE);
    assert_eq!(primary(&record), Some("c"));
}

#[test]
fn a_listed_server_without_a_published_role_is_recorded_only_as_a_primary() {
    let unpublished = ServerObservation::PASSING;
    let mut record = record(&[("a", unpublished, true), ("b", unpublished, true)]);
    see(&mut record, "a", FAILING);
    assert!(record.with_claim(PrimaryClaim::Inherited).count() == 2 && primary(&record).is_none());
    see(&mut record, "b", ServerObservation { is_passing: true, ..STANDBY });
    assert_eq!(primary(&record), Some("a"));
}

#[test]
fn a_choice_needs_a_writable_server_and_ends_all_promotions() {
    let mut record = record(&[("a", WRITABLE, true), ("b", STANDBY, false)]);
    assert_eq!(["b", "c"].map(|server| record.choose(server, Millis(2))), [Err(NotWritable); 2]);
    see(&mut record, "b", WRITABLE);
    record.choose("a", Millis(3)).unwrap();
    see(&mut record, "a", FAILING);
    assert_eq!(record.primary(), Some(&RecordedServer { server: "a".into(), since: Millis(1) }));

    record.choose("b", Millis(4)).unwrap();
    let before = record.clone();
    record.choose("b", Millis(5)).unwrap();
    assert_eq!((primary(&record), &record), (Some("b"), &before));
}

#[test]
fn the_number_of_servers_is_limited() {
    let mut record = record(&[]);
    (0..=MAX_SERVERS).for_each(|number| see(&mut record, &number.to_string(), STANDBY));
    assert_eq!(record.servers().len(), MAX_SERVERS);
}

#[test]
fn both_forms_of_a_record_are_read_back() {
    for stored in [StoredRecord::V1(record(&[("a", WRITABLE, true)])), StoredRecord::V2(Default::default())] {
        let text = serde_json::to_string(&stored).unwrap();
        assert_eq!(serde_json::from_str::<StoredRecord>(&text).unwrap(), stored);
    }
}
