//! The rules that need only one round of notes.

use super::notes::{Answer, ListedMember, Responder, Sample, most_common};
use super::topic::{Observation, Topic};
use crate::base::time::Millis;
use crate::cluster::NodeId;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum difference between clocks. Synchronised clocks stay far below it.
pub const CLOCK_TOLERANCE: Millis = Millis::from_secs(5);

pub(super) fn compare(samples: &[Sample], responders: &[Responder<'_>]) -> Vec<Observation> {
    let mut found: Vec<_> = samples.iter().filter_map(missing_notes).collect();
    found.extend(member_lists(responders));
    // A member that is down is unreachable for all.
    if !samples.iter().any(|sample| matches!(sample.answer, Answer::Silent)) {
        found.extend(responders.iter().filter_map(|responder| contact(responder, responders)));
    }
    found.extend(voters(responders));
    found.extend(last_known(responders));
    found.extend(clocks(responders));
    found.extend(plugins(responders));
    found.extend(settings(responders));
    found
}

fn missing_notes(Sample { member, answer }: &Sample) -> Option<Observation> {
    match answer {
        Answer::Silent => Some(Observation::certain(Topic::Unknown, member, "it did not respond")),
        Answer::Notes { notes, .. } => notes.ephemeral.is_none().then(|| {
            Observation::tentative(Topic::Unknown, member, "it is loading its instances, or is overloaded")
        }),
    }
}

fn member_lists(responders: &[Responder<'_>]) -> Vec<Observation> {
    let ids = |responder: &Responder<'_>| -> BTreeSet<NodeId> {
        responder.notes.members.iter().filter_map(|listed| listed.id).collect()
    };
    let all: BTreeSet<NodeId> = responders.iter().flat_map(ids).collect();
    let lacking = responders.iter().filter_map(|responder| {
        let missing = &all - &ids(responder);
        // An entry that it has not reached yet may be any of them.
        let unidentified = responder.notes.members.iter().filter(|listed| listed.id.is_none()).count();
        // Omitting a member that is down is a step of its removal.
        let omitted = responder.notes.members.iter().filter(|listed| listed.is_omitted && listed.is_reached);
        let omitted: BTreeSet<NodeId> = omitted.filter_map(|listed| listed.id).collect();
        let detail = if missing.len() > unidentified {
            format!("its member list lacks {}", names(&missing, responders))
        } else if omitted.is_empty() {
            return None;
        } else {
            format!("its lookup omits {} of the Raft group", names(&omitted, responders))
        };
        Some(Observation::tentative(Topic::MemberList, responder.member, detail))
    });
    lacking.collect()
}

fn contact(responder: &Responder<'_>, responders: &[Responder<'_>]) -> Option<Observation> {
    let list = &responder.notes.members;
    let is_reached = |listed: &ListedMember| {
        listed.id.is_some() && list.iter().any(|other| other.id == listed.id && other.is_reached)
    };
    let describe =
        |listed: &ListedMember| listed.id.map_or_else(|| listed.address.clone(), |id| name(id, responders));
    let unreached: BTreeSet<_> = list.iter().filter(|listed| !is_reached(listed)).map(describe).collect();
    (!unreached.is_empty()).then(|| {
        let detail = format!("it does not reach {}", Vec::from_iter(unreached).join(", "));
        Observation::tentative(Topic::Contact, responder.member, detail)
    })
}

fn voters(responders: &[Responder<'_>]) -> Vec<Observation> {
    let joined = responders.iter().filter(|responder| !responder.notes.voters.is_empty());
    let Some(usual) = most_common(joined.clone().map(|responder| &responder.notes.voters)) else {
        return Vec::new();
    };
    let differing = joined.filter(|responder| responder.notes.voters != *usual).map(|responder| {
        let own = names(&responder.notes.voters, responders);
        let usual = names(usual, responders);
        Observation::tentative(Topic::Voters, responder.member, format!("its voters are {own}, not {usual}"))
    });
    differing.collect()
}

fn last_known(responders: &[Responder<'_>]) -> Vec<Observation> {
    let counts =
        responders.iter().filter_map(|responder| Some((responder.member, responder.notes.last_known?)));
    let Some(usual) = most_common(counts.clone().map(|(_, count)| count)) else { return Vec::new() };
    let differing = counts.filter(|(_, count)| *count != usual).map(|(member, count)| {
        Observation::tentative(
            Topic::LastKnown,
            member,
            format!("it lists {count} last-known instances, not {usual}"),
        )
    });
    differing.collect()
}

/// Compares each clock with the median one.
/// A slow response widens the bounds, so it is never taken for an offset.
fn clocks(responders: &[Responder<'_>]) -> Vec<Observation> {
    let mut sorted = responders.to_vec();
    sorted.sort_by_key(Responder::estimated_offset);
    let Some(median) = sorted.get(sorted.len().saturating_sub(1) / 2) else { return Vec::new() };
    let differing = responders.iter().filter_map(|responder| {
        let ahead = responder.clock_offset.0.saturating_sub(median.clock_offset.1);
        let behind = median.clock_offset.0.saturating_sub(responder.clock_offset.1);
        let (distance, direction) = if ahead > behind { (ahead, "ahead of") } else { (behind, "behind") };
        (distance > CLOCK_TOLERANCE.0.cast_signed()).then(|| {
            let detail = format!("its clock is {} s {direction} that of {}", distance / 1_000, median.member);
            Observation::tentative(Topic::Clock, responder.member, detail)
        })
    });
    differing.collect()
}

fn plugins(responders: &[Responder<'_>]) -> Vec<Observation> {
    let names = responders.iter().flat_map(|responder| responder.notes.plugins.keys()).collect();
    let differing =
        differing_keys(responders, &names, |responder, name| Some(responder.notes.plugins.get(name)));
    let observe = |(member, names)| {
        Observation::tentative(Topic::Plugins, member, format!("it runs another version of {names}"))
    };
    differing.into_iter().map(observe).collect()
}

fn settings(responders: &[Responder<'_>]) -> Vec<Observation> {
    let keys = responders.iter().flat_map(|responder| responder.notes.settings.keys()).collect();
    let differing = differing_keys(responders, &keys, |responder, key| responder.notes.settings.get(key));
    let observe = |(member, keys)| {
        Observation::certain(Topic::Settings, member, format!("its settings differ in {keys}"))
    };
    differing.into_iter().map(observe).collect()
}

/// Returns each member that has an unusual value, and the keys concerned.
/// Without a value, it is not compared.
fn differing_keys<'a, T: PartialEq>(
    responders: &[Responder<'a>],
    keys: &BTreeSet<&String>,
    value: impl Fn(&Responder<'a>, &str) -> Option<T>,
) -> Vec<(&'a str, String)> {
    let mut found = BTreeMap::<&str, Vec<&str>>::new();
    for key in keys {
        let values: Vec<_> = responders
            .iter()
            .filter_map(|responder| Some((responder.member, value(responder, key)?)))
            .collect();
        let usual = most_common(values.iter().map(|(_, value)| value));
        for (member, _) in values.iter().filter(|(_, value)| Some(value) != usual) {
            found.entry(member).or_default().push(key);
        }
    }
    found.into_iter().map(|(member, keys)| (member, keys.join(", "))).collect()
}

fn names(ids: &BTreeSet<NodeId>, responders: &[Responder<'_>]) -> String {
    ids.iter().map(|id| name(*id, responders)).collect::<Vec<_>>().join(", ")
}

/// Returns a member's address, preferably the one that this node lists.
fn name(id: NodeId, responders: &[Responder<'_>]) -> String {
    let own = responders.iter().find(|responder| responder.id == id).map(|responder| responder.member);
    let mut listed = responders.iter().flat_map(|responder| &responder.notes.members);
    let address = own.or_else(|| Some(&listed.find(|listed| listed.id == Some(id))?.address));
    address.map_or_else(|| id.to_string(), str::to_owned)
}
