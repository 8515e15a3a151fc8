use super::*;
use crate::base::time::Millis;
use crate::cluster::NodeId;
use crate::cluster::ledger::BUCKETS;

const DATE: Millis = Millis(1_800_000_000_000);

/// Returns the notes of a member that reaches the others under addresses of its own.
fn notes(own: u64) -> MemberNotes {
    let listed = |id| ListedMember {
        id: Some(NodeId(id)),
        address: format!("{own}-to-{id}"),
        is_reached: true,
        is_omitted: false,
    };
    MemberNotes {
        date: DATE,
        members: [1, 2, 3].map(listed).into(),
        voters: [1, 2, 3].map(NodeId).into(),
        applied: Some(100),
        ephemeral: Some(vec![7; BUCKETS]),
        last_known: Some(0),
        plugins: [("ping".to_owned(), "a".to_owned())].into(),
        settings: [("access.clients".to_owned(), 1), ("filter".to_owned(), 2)].into(),
    }
}

/// Returns a round in which `change` has altered the notes of the second of three members.
fn round(change: impl Fn(&mut MemberNotes)) -> Vec<Sample> {
    let sample = |id| {
        let mut notes = notes(id);
        if id == 2 {
            change(&mut notes);
        }
        Sample {
            member: format!("m{id}"),
            answer: Answer::Notes { id: NodeId(id), notes, sent: DATE, received: DATE },
        }
    };
    [1, 2, 3].map(sample).into()
}

fn report(tracker: &mut AgreementTracker, second: u64, samples: &[Sample]) -> Vec<String> {
    let (comparison, _) = tracker.observe(Millis::from_secs(second), samples);
    comparison
        .differences
        .iter()
        .map(|one| format!("{} {}: {}", one.topic.as_str(), one.member, one.detail))
        .collect()
}

/// Returns what is reported once `samples` have lasted.
fn lasting(samples: &[Sample]) -> Vec<String> {
    let mut tracker = AgreementTracker::default();
    report(&mut tracker, 0, samples);
    report(&mut tracker, 10, samples)
}

fn flip(notes: &mut MemberNotes, bucket: usize, bits: u32) {
    notes.ephemeral.as_mut().unwrap()[bucket] ^= bits;
}

#[test]
fn equal_members_agree_under_different_addresses() {
    assert_eq!(lasting(&round(|_| ())), [""; 0]);
}

#[test]
fn a_difference_is_reported_once_it_has_lasted_and_until_it_ends() {
    type Change = fn(&mut MemberNotes);
    let cases: [(Change, &str); 12] = [
        (|notes| notes.members.truncate(2), "member-list m2: its member list lacks m3"),
        (|notes| notes.members[2].is_reached = false, "contact m2: it does not reach m3"),
        (|notes| notes.members[2].id = None, "contact m2: it does not reach 2-to-3"),
        (|notes| notes.voters.retain(|id| id.0 < 3), "voters m2: its voters are m1, m2, not m1, m2, m3"),
        (|notes| notes.applied = Some(99), "durable-data m2: it has applied the log up to entry 99 of 100"),
        (|notes| flip(notes, 9, 1), "ephemeral-data m2: its ephemeral instances differ in at least 1 of"),
        (|notes| notes.date = DATE + Millis(6_000), "clock m2: its clock is 6 s ahead of that of m"),
        (|notes| notes.date = DATE - Millis(60_000), "clock m2: its clock is 60 s behind that of m"),
        (|notes| notes.last_known = Some(3), "last-known m2: it lists 3 last-known instances, not 0"),
        (|notes| notes.plugins.clear(), "plugins m2: it runs another version of ping"),
        (
            |notes| drop(notes.plugins.insert("own".into(), "b".into())),
            "plugins m2: it runs another version of own",
        ),
        (|notes| notes.ephemeral = None, "unknown m2: it is loading"),
    ];
    for (change, expected) in cases {
        let (mut tracker, samples) = (AgreementTracker::default(), round(change));
        for second in [0, 9] {
            assert_eq!(report(&mut tracker, second, &samples), [""; 0]);
        }
        let found = report(&mut tracker, 10, &samples);
        assert!(found.len() == 1 && found[0].starts_with(expected), "{found:?} is not {expected}");
        assert_eq!(report(&mut tracker, 11, &round(|_| ())), [""; 0]);
        assert_eq!(report(&mut tracker, 12, &samples), [""; 0], "{expected} must last anew");
    }
}

#[test]
fn settings_are_compared_by_key_among_the_members_that_know_it() {
    let samples = round(|notes| notes.settings = [("access.clients".into(), 9), ("newer".into(), 1)].into());
    let found = report(&mut AgreementTracker::default(), 0, &samples);
    assert_eq!(found, ["settings m2: its settings differ in access.clients"]);
}

#[test]
fn every_member_names_the_same_one_of_two() {
    let mut samples = round(|notes| notes.settings.values_mut().for_each(|digest| *digest = 0));
    samples.truncate(2);
    let found = lasting(&samples);
    samples.reverse();
    assert_eq!(found, ["settings m2: its settings differ in access.clients, filter"]);
    assert_eq!(lasting(&samples), found);
}

#[test]
fn a_member_without_notes_is_never_taken_to_agree() {
    let mut samples = round(|_| ());
    samples[2].answer = Answer::Silent;
    assert_eq!(report(&mut AgreementTracker::default(), 0, &samples), ["unknown m3: it did not respond"]);
}

#[test]
fn a_member_that_is_down_is_not_blamed_on_the_others() {
    let mut samples = round(|notes| (notes.members[2].id, notes.members[2].is_reached) = (None, false));
    samples[2].answer = Answer::Silent;
    assert_eq!(lasting(&samples), ["unknown m3: it did not respond"]);
}

#[test]
fn a_slow_response_is_not_a_clock_offset() {
    let mut samples = round(|notes| notes.date = DATE + Millis(20_000));
    if let Answer::Notes { received, .. } = &mut samples[1].answer {
        *received = DATE + Millis(20_000);
    }
    assert_eq!(lasting(&samples), [""; 0]);
}

#[test]
fn members_that_always_trail_under_load_raise_no_alarm() {
    let mut tracker = AgreementTracker::default();
    for second in 0..100_u32 {
        let mut samples = round(|notes| (0..BUCKETS).for_each(|bucket| flip(notes, bucket, second + 1)));
        for (sample, lag) in samples.iter_mut().zip([0, 5_000, 10]) {
            if let Answer::Notes { notes, .. } = &mut sample.answer {
                notes.applied = Some(u64::from(second + 10) * 1_000 - lag);
            }
        }
        assert_eq!(report(&mut tracker, second.into(), &samples), [""; 0], "at {second} s");
    }
}

#[test]
fn a_lost_registration_is_found_and_stays_reported_among_writes() {
    let mut tracker = AgreementTracker::default();
    for second in 0..40_u32 {
        let in_flight = if second > 10 && second % 3 == 0 { second << 8 } else { 0 };
        let mut samples = round(|notes| flip(notes, 9, 1 ^ in_flight));
        for sample in &mut samples {
            if let Answer::Notes { notes, .. } = &mut sample.answer {
                flip(notes, 9, second << 16);
            }
        }
        assert_eq!(
            report(&mut tracker, second.into(), &samples).len(),
            usize::from(second >= 10),
            "at {second} s"
        );
    }
}

#[test]
fn a_difference_begins_once_and_does_not_end_by_silence() {
    let mut tracker = AgreementTracker::default();
    let mut changes = |samples: &[Sample]| tracker.observe(Millis(0), samples).1;
    let mut samples = round(|notes| notes.settings.values_mut().for_each(|digest| *digest = 0));
    assert!(matches!(&changes(&samples)[..], [AgreementChange::Diverged(one)] if one.member == "m2"));
    assert_eq!(changes(&samples), []);
    samples[1].answer = Answer::Silent;
    assert_eq!(changes(&samples), []);
    assert_eq!(changes(&round(|_| ())), [AgreementChange::Converged("m2".into(), Topic::Settings)]);
    assert_eq!(changes(&round(|_| ())), []);
}
