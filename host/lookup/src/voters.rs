//! The rule that no lookup result drops a voter that is up.

use muster_cluster::member::{Member, MemberState};
use muster_core::cluster::NodeId;
use std::collections::BTreeSet;

/// Returns the addresses of the `listed` members that must stay although the result `found` omits them.
///
/// A result that omits a voter that is up cannot be trusted, so it drops no voter: one that is down may only
/// be restarting. A voter that is up under another address of the result is not omitted.
pub(crate) fn kept_voters(
    listed: &[Member],
    found: &BTreeSet<String>,
    voters: &BTreeSet<NodeId>,
) -> BTreeSet<String> {
    // One lost report makes a member suspicious.
    let is_up = |member: &&Member| member.state != MemberState::Down;
    let (named, omitted): (Vec<_>, Vec<_>) =
        listed.iter().partition(|member| found.contains(&member.address));
    let reached: BTreeSet<_> = named.into_iter().filter(is_up).filter_map(|member| member.id).collect();
    let is_missing_voter =
        |member: &&Member| member.id.is_some_and(|id| voters.contains(&id) && !reached.contains(&id));
    let missing: Vec<_> = omitted.into_iter().filter(is_missing_voter).collect();
    if !missing.iter().any(is_up) {
        return BTreeSet::new();
    }
    missing.into_iter().map(|member| member.address.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use MemberState::{Down, Suspicious, Up};

    #[test]
    fn voters_stay_while_an_omitted_one_is_up() {
        let listed = [
            ("up", Up, Some(1)),
            ("renamed", Up, Some(1)),
            ("slow", Suspicious, Some(2)),
            ("down", Down, Some(3)),
            ("removed", Up, Some(4)),
            ("unreached", Up, None),
        ];
        let listed =
            listed.map(|(host, state, id)| Member { id: id.map(NodeId), ..Member::new(host, 1, state) });
        let addresses =
            |hosts: &[&str]| hosts.iter().map(|host| format!("{host}:1")).collect::<BTreeSet<_>>();
        let kept = |found: &[&str]| kept_voters(&listed, &addresses(found), &[1, 2, 3].map(NodeId).into());
        assert_eq!(kept(&[]), addresses(&["up", "renamed", "slow", "down"]));
        assert_eq!(kept(&["up", "down"]), addresses(&["slow"]));
        assert_eq!(kept(&["renamed", "slow"]), addresses(&[]));
    }
}
