//! The series of seeds, and the syntax of `SEEDS`.

use super::cuts::{self, CUTS};
use super::faults::{Fault, MEMBER_KINDS};
use super::lookup::{DEFECTS, LOOKUPS};
use muster_tests::production::MEMBERS;
use std::collections::{HashSet, VecDeque};
use std::fmt;

/// A rolling restart, a kill, a full disk, a freeze, two power cuts, a restart of a member that the
/// address server omits, a returning group, a copied address, and a zone with the leader of five that is cut off.
/// CI runs these, and the suite `all-accidents` runs `all`.
pub(super) const DEFAULT_SEEDS: &str = "6,8,10,79,17,40,lookup-0,operator-0..2,cut-0";
/// The number of lookup seeds in `all`: each defect with two lookups and two kinds of restart.
const LOOKUP_SEEDS: usize = 2 * DEFECTS.len();

#[derive(Clone, Copy)]
pub(super) enum Seed {
    /// A run without faults.
    Healthy,
    Member(u64),
    Lookup(u64),
    Operator(u64),
    Cut(u64),
}

impl Seed {
    pub(super) fn number(self) -> u64 {
        match self {
            Self::Healthy => 0,
            Self::Member(number) | Self::Lookup(number) | Self::Operator(number) | Self::Cut(number) => {
                number
            }
        }
    }

    /// Returns the number of members that it needs.
    pub(super) fn site_size(self) -> usize {
        if let Self::Cut(number) = self { cuts::site_size(number) } else { MEMBERS.len() }
    }

    pub(super) fn faults(self, leader: usize) -> Vec<Fault> {
        match self {
            Self::Healthy => Vec::new(),
            Self::Member(number) => Fault::generate(number, leader),
            Self::Lookup(number) => Fault::generate_for_lookup(number, leader),
            Self::Operator(number) => Fault::generate_for_operator(number, leader),
            Self::Cut(number) => cuts::generate(number, leader),
        }
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Healthy => write!(formatter, "healthy"),
            Self::Member(number) => write!(formatter, "{number}"),
            Self::Lookup(number) => write!(formatter, "lookup-{number}"),
            Self::Operator(number) => write!(formatter, "operator-{number}"),
            Self::Cut(number) => write!(formatter, "cut-{number}"),
        }
    }
}

/// Parses a list of numbers and ranges such as `0..50`, each with `lookup-`, `operator-`, `cut-` or no prefix, and of
/// `healthy` and `all`: `healthy` and seeds for each kind of fault.
pub(super) fn parse_seeds(list: &str) -> VecDeque<Seed> {
    let number = |text: &str| text.parse::<u64>().expect("a number in SEEDS");
    let numbers = |text: &str| match text.split_once("..") {
        Some((first, end)) => number(first)..number(end),
        None => number(text)..number(text) + 1,
    };
    let parse = |item: &str| match item.split_once('-') {
        Some(("lookup", rest)) => numbers(rest).map(Seed::Lookup).collect(),
        Some(("operator", rest)) => numbers(rest).map(Seed::Operator).collect(),
        Some(("cut", rest)) => numbers(rest).map(Seed::Cut).collect(),
        None if item == "all" => parse_seeds(&format!(
            "healthy,0..{MEMBER_KINDS},lookup-0..{LOOKUP_SEEDS},operator-0..4,cut-0..{CUTS}"
        )),
        None if item == "healthy" => VecDeque::from([Seed::Healthy]),
        _ => numbers(item).map(Seed::Member).collect(),
    };
    list.split(',').flat_map(parse).collect()
}

#[test]
fn seeds_cover_different_kinds_of_member_faults() {
    let kinds = |list: &str| -> HashSet<_> {
        let faults = parse_seeds(list).into_iter().filter_map(|seed| seed.faults(0).pop());
        faults.map(|fault| std::mem::discriminant(&fault)).collect()
    };
    assert!(kinds(DEFAULT_SEEDS).len() >= 4);
    assert_eq!(kinds("all"), kinds("0..1000,lookup-0..1000,operator-0..1000,cut-0..1000"));
}

#[test]
fn seeds_cover_each_lookup_and_each_defect() {
    let pairs = |list: &str| -> HashSet<_> {
        let pair = |fault| match fault {
            Fault::Lookup(lookup, defect, _) => Some((lookup, defect)),
            _ => None,
        };
        parse_seeds(list).into_iter().flat_map(|seed| seed.faults(0)).filter_map(pair).collect()
    };
    let (lookups, defects): (HashSet<_>, HashSet<_>) = pairs("all").into_iter().unzip();
    assert_eq!(lookups, HashSet::from(LOOKUPS));
    assert_eq!(defects, HashSet::from(DEFECTS));
    assert_eq!(pairs("lookup-0..20").len(), LOOKUPS.len() * DEFECTS.len());
}
