//! Faults of the network between three or five members, with the leader on each side.

use super::faults::Fault;
use super::site::Site;
use muster_tests::Proxy;

/// The number of seeds that cover every cut.
pub(super) const CUTS: u64 = 8;

/// One or two members. A single one is named twice.
pub(super) type Minority = [usize; 2];

/// Returns the number of members of a seed's site.
pub(super) fn site_size(seed: u64) -> usize {
    if seed % CUTS < 6 { 5 } else { 3 }
}

pub(super) fn generate(seed: u64, leader: usize) -> Vec<Fault> {
    let [first, second] = [1, 2].map(|step| (leader + step) % site_size(seed));
    match seed % CUTS {
        0 => vec![Fault::Partition([leader, first])],
        1 => vec![Fault::Partition([first, second])],
        2 => vec![Fault::Firewalled(leader), Fault::Firewalled(first)],
        3 => vec![Fault::Killed(second), Fault::SingleLink(leader, first)],
        4 | 6 => vec![Fault::Partition([leader; 2])],
        _ => vec![Fault::Partition([first; 2])],
    }
}

/// Returns the links between `members` and all others, except for the member `reached`.
pub(super) fn links_around(site: &Site, members: Minority, reached: Option<usize>) -> Vec<&Proxy> {
    let others = site.all().filter(|other| !members.contains(other) && Some(*other) != reached);
    others.flat_map(|other| members.map(|member| site.links_between(member, other))).flatten().collect()
}
