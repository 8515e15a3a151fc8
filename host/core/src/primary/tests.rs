//! The rules that the cluster simulation cannot bring about at will.

use super::*;

fn writable(id: &str) -> ServerObservation {
    ServerObservation { role: Some(Role::Primary), is_passing: true, id: Some(id.into()), ..down() }
}

fn replica(id: &str, source: Option<&str>) -> ServerObservation {
    ServerObservation { role: Some(Role::Replica), source: source.map(Into::into), ..writable(id) }
}

fn down() -> ServerObservation {
    ServerObservation::default()
}

fn report_of(record: &PrimaryRecord, server: &str, observation: ServerObservation) -> RoleReport {
    let (revision, observation) = (record.revision_of(server), Some(observation));
    RoleReport { server: server.into(), revision, observation, is_confirmed: true, ..RoleReport::default() }
}

fn see(record: &mut PrimaryRecord, server: &str, observation: ServerObservation) {
    record.report(&report_of(record, server, observation), Millis(2));
}

fn primary(record: &PrimaryRecord) -> Option<&str> {
    record.primary().map(|primary| &*primary.server)
}

fn pair() -> PrimaryRecord {
    let mut record = PrimaryRecord::new(Millis(1), true, Vec::new());
    see(&mut record, "a", writable("1"));
    assert!(record.is_dormant());
    see(&mut record, "b", replica("2", Some("1")));
    assert_eq!((primary(&record), record.servers()["b"].standing), (Some("a"), Standing::Replica));
    record
}

#[test]
fn only_a_later_probe_of_the_primary_takes_the_readers_from_a_replica_without_a_link() {
    let mut record = pair();
    let earlier = report_of(&record, "a", writable("1"));
    see(&mut record, "b", replica("2", None));
    record.report(&earlier, Millis(2));
    record.report(&RoleReport { is_confirmed: false, ..report_of(&record, "a", writable("1")) }, Millis(2));
    for (observation, is_reader) in [(down(), true), (writable("1"), false), (down(), false)] {
        see(&mut record, "a", observation);
        assert_eq!(record.admits_readers(&record.servers()["b"]), is_reader);
        assert_eq!(record.excuses_lag("b"), is_reader);
    }
}

#[test]
fn a_source_that_matches_no_server_or_several_changes_no_standing() {
    let mut record = pair();
    see(&mut record, "twin", writable("1"));
    for source in ["1", "9"] {
        see(&mut record, "b", replica("2", Some(source)));
        see(&mut record, "c", replica("3", Some(source)));
        let standings = ["b", "c"].map(|server| record.servers()[server].standing);
        assert_eq!(standings, [Standing::Replica, Standing::Outsider]);
    }
}

#[test]
fn a_restored_record_goes_to_the_only_writable_server_once_all_are_probed() {
    for (other, expected) in [(down(), Some("a")), (writable("2"), None), (replica("2", Some("9")), None)] {
        let mut record = pair().restored();
        record
            .report(&RoleReport { awaits_others: true, ..report_of(&record, "a", writable("1")) }, Millis(2));
        assert!(!record.admits("a") && !record.lacks_roles());
        see(&mut record, "b", other);
        assert_eq!((primary(&record), record.admits("a")), (expected, expected.is_some()));
    }
}

#[test]
fn the_record_of_readers_ends_when_its_server_streams_from_outside() {
    for is_passing in [true, false] {
        let mut record = pair();
        see(&mut record, "a", ServerObservation { is_passing, ..replica("1", Some("9")) });
        assert_eq!(primary(&record).is_none(), is_passing);
    }
}

#[test]
fn a_cluster_of_peers_implies_no_record() {
    let mut record = PrimaryRecord::new(Millis(1), true, Vec::new());
    see(&mut record, "a", ServerObservation { is_peer: true, ..writable("1") });
    see(&mut record, "b", replica("2", Some("1")));
    assert!(record.is_dormant());
}

#[test]
fn the_number_of_servers_is_limited() {
    let mut record = pair();
    (0..MAX_SERVERS).for_each(|number| see(&mut record, &number.to_string(), down()));
    assert_eq!(record.servers().len(), MAX_SERVERS);
}

#[test]
fn a_switchover_ends_no_record_if_the_former_primary_is_reported_first() {
    let streaming = |source: &str| ServerObservation { id: None, ..replica("", Some(source)) };
    let mut record = PrimaryRecord::new(Millis(1), true, Vec::new());
    see(&mut record, "a", writable("1"));
    see(&mut record, "b", streaming("1"));
    see(&mut record, "a", streaming("2"));
    assert_eq!(primary(&record), Some("a"));
    see(&mut record, "b", writable("2"));
    assert_eq!((primary(&record), record.servers()["a"].standing), (Some("b"), Standing::Replica));
}

#[test]
fn a_primary_that_a_check_for_replicas_rejects_still_works() {
    let unwanted = |id| ServerObservation { is_passing: false, is_unwanted: true, ..writable(id) };
    let mut record = pair();
    see(&mut record, "a", unwanted("1"));
    assert!(!record.excuses_lag("b"));
    see(&mut record, "b", unwanted("2"));
    assert_eq!(primary(&record), Some("a"));
}

#[test]
fn a_server_whose_channel_only_waits_for_the_primary_cannot_be_chosen() {
    let mut record = pair();
    see(&mut record, "a", down());
    see(&mut record, "b", ServerObservation { has_channel: true, ..writable("2") });
    assert_eq!(primary(&record), Some("a"));
    assert_eq!(record.choose("b", Millis(3)), Err(NotWritable));
    see(&mut record, "b", writable("2"));
    assert_eq!(record.choose("b", Millis(3)), Ok(()));
}

#[test]
fn another_origin_counts_unless_the_server_has_returned_as_a_replica() {
    for (returns_as_replica, expected) in [(false, "a"), (true, "b")] {
        let mut record = pair();
        see(&mut record, "a", down());
        see(&mut record, "b", down());
        if returns_as_replica {
            see(&mut record, "b", replica("2", None));
        }
        see(&mut record, "b", ServerObservation { origin: Some("9".into()), ..writable("2") });
        assert_eq!(primary(&record), Some(expected));
    }
}
