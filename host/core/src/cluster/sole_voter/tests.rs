use super::Outcome::{Serving, Undecided, Yielded};
use super::*;
use proptest::collection::vec;
use proptest::prelude::*;

const NODES: usize = 4;

fn node(index: usize, has_data: bool) -> SoleVoter {
    SoleVoter::new(index.to_string(), 0, ServiceRecord { has_data, ..ServiceRecord::default() })
}

fn restarted(node: &SoleVoter) -> SoleVoter {
    SoleVoter::new(node.address.clone(), node.incarnation + 1, node.record.clone())
}

fn contact(node: &SoleVoter) -> Contact {
    Contact::SoleVoter(node.contender())
}

fn beside(contacts: impl IntoIterator<Item = (usize, Contact)>) -> Surroundings {
    let contacts = contacts.into_iter().map(|(index, other)| (index.to_string(), other)).collect();
    Surroundings { is_founder: true, contacts, elapsed: Millis(0), date: Millis(1_000) }
}

fn after(mut node: SoleVoter, seen: &Surroundings) -> SoleVoter {
    node.decide(seen);
    node
}

#[test]
fn empty_node_yields_and_the_other_waits_for_that_until_a_timeout() {
    let empty = after(node(0, false), &beside([]));
    let seen = beside([(0, contact(&empty))]);
    let full = after(node(1, true), &seen);
    assert_eq!(full.outcome(), Undecided);
    assert_eq!(after(full.clone(), &Surroundings { elapsed: YIELD_TIMEOUT, ..seen }).outcome(), Serving);
    let empty = after(empty, &beside([(1, contact(&full))]));
    assert_eq!(empty.yielded_to(), Some("1"));
    assert_eq!(after(full, &beside([(0, contact(&empty))])).outcome(), Serving);
}

#[test]
fn node_awaits_those_with_data_and_unless_it_was_chosen_those_that_may_have_data() {
    let others = [
        contact(&node(1, true)),
        Contact::Unknown,
        Contact::Member(QuorumHistory::Unproven),
        contact(&node(1, false)),
        Contact::Groupless,
    ];
    let awaited = |node: &SoleVoter, is_founder, is_chosen| {
        others.iter().take_while(|other| node.awaits(other, is_founder, is_chosen)).count()
    };
    let restored_long_ago = SoleVoter::new("0".into(), 0, ServiceRecord::standalone());
    assert_eq!(awaited(&restored_long_ago, false, false), 3);
    for own in [node(0, true), node(0, false)] {
        assert_eq!(
            [awaited(&own, true, false), awaited(&own, true, true), awaited(&own, false, false)],
            [3, 1, 1]
        );
        assert!(!own.awaits(&Contact::Groupless, true, false));
    }
}

#[test]
fn later_node_yields_even_with_a_slow_clock_or_a_copy_of_the_record() {
    let first = after(node(1, true), &beside([]));
    let seen = Surroundings { date: Millis(1), ..beside([(1, contact(&restarted(&first)))]) };
    let served_later = after(node(0, true), &Surroundings { date: Millis(2_000), ..beside([]) });
    for later in [node(0, true), SoleVoter::new("0".into(), 0, first.record), served_later] {
        assert_eq!(after(later, &seen).outcome(), Yielded);
    }
}

#[test]
fn restored_node_yields_only_to_members_with_a_quorum() {
    let outcomes = |is_founder, has_data| {
        [QuorumHistory::Unproven, QuorumHistory::Proven, QuorumHistory::Fit].map(|quorum_history| {
            let seen = Surroundings { is_founder, ..beside([(1, Contact::Member(quorum_history))]) };
            after(node(0, has_data), &seen).outcome()
        })
    };
    assert_eq!(outcomes(false, true), [Serving, Serving, Yielded]);
    assert_eq!(outcomes(false, false), [Serving, Serving, Yielded]);
    assert_eq!(outcomes(true, true), [Serving, Yielded, Yielded]);
    assert_eq!(outcomes(true, false), [Yielded; 3]);
}

#[test]
fn yielded_node_returns_only_when_the_winner_and_all_others_have_given_way() {
    let yielded = |index| after(node(index, true), &beside([(3, Contact::Member(QuorumHistory::Fit))]));
    for (contacts, expected) in [
        (vec![], Yielded),
        (vec![(2, Contact::Groupless)], Yielded),
        (vec![(2, Contact::Groupless), (3, Contact::Unknown)], Yielded),
        (vec![(2, Contact::Unknown), (3, Contact::Groupless)], Yielded),
        (vec![(3, Contact::Member(QuorumHistory::Unproven))], Yielded),
        (vec![(0, contact(&yielded(0))), (3, Contact::Groupless)], Yielded),
        (vec![(2, contact(&yielded(2))), (3, Contact::Groupless)], Serving),
    ] {
        let seen = beside(contacts);
        assert_eq!(after(restarted(&yielded(1)), &seen).outcome(), expected, "{seen:?}");
    }
}

#[derive(Clone, Debug)]
enum Event {
    Dial(usize),
    FailToDial(usize),
    /// With the date on the node's clock, which may be wrong.
    Decide(u64),
    Write,
    Restart,
}

fn events() -> impl Strategy<Value = Vec<(usize, Event)>> {
    let event = prop_oneof![
        4 => (0..NODES).prop_map(Event::Dial),
        1 => (0..NODES).prop_map(Event::FailToDial),
        4 => (0..3_u64).prop_map(Event::Decide),
        1 => Just(Event::Write),
        1 => Just(Event::Restart),
    ];
    vec((0..NODES, event), 0..120)
}

/// Sole voters that list each other, each with what it last saw of the others.
struct Network(Vec<(SoleVoter, Surroundings)>);

impl Network {
    fn new(has_data: [bool; NODES]) -> Self {
        Self((0..NODES).map(|own| (node(own, has_data[own]), Self::unreached(own))).collect())
    }

    fn unreached(own: usize) -> Surroundings {
        beside((0..NODES).filter(|other| *other != own).map(|other| (other, Contact::Unknown)))
    }

    fn apply(&mut self, own: usize, event: &Event) {
        let found =
            if let Event::Dial(other) = event { contact(&self.0[*other].0) } else { Contact::Unknown };
        let (node, seen) = &mut self.0[own];
        match event {
            Event::Dial(other) | Event::FailToDial(other) => {
                seen.contacts.entry(other.to_string()).and_modify(|known| *known = found);
            }
            Event::Decide(date) => node.decide(&Surroundings { date: Millis(*date), ..seen.clone() }),
            Event::Write if node.outcome() == Serving => node.set_has_data(),
            Event::Write => {}
            Event::Restart => {
                *node = restarted(node);
                *seen = Self::unreached(own);
            }
        }
    }

    fn dial_all(&mut self, own: usize) {
        (0..NODES).for_each(|other| self.apply(own, &Event::Dial(other)));
    }

    fn settle(&mut self) {
        for own in (0..NODES).cycle().take(3 * NODES) {
            self.dial_all(own);
            self.apply(own, &Event::Decide(5));
        }
    }

    /// Returns the nodes that would admit an empty node.
    fn admitting(&self) -> Vec<usize> {
        let admits = |(node, seen): &(SoleVoter, Surroundings)| {
            node.outcome() == Serving && !seen.contacts.values().any(|other| node.awaits(other, true, false))
        };
        (0..NODES).filter(|index| admits(&self.0[*index])).collect()
    }

    fn with_outcome(&self, outcome: Outcome) -> Vec<usize> {
        (0..NODES).filter(|index| self.0[*index].0.outcome() == outcome).collect()
    }
}

proptest! {
    /// Node 0 is the production node. The others are empty, test nodes or its clones.
    #[test]
    fn only_the_production_node_admits_members_once_the_others_are_emptied(
        mut has_data in any::<[bool; NODES]>(),
        events in events(),
    ) {
        has_data[0] = true;
        let mut network = Network::new(has_data);
        for (own, event) in &events {
            network.apply(*own, event);
            prop_assert!(network.admitting().iter().all(|node| *node == 0), "{:?}", network.admitting());
        }
        network.settle();
        let is_contested = network.0[1..].iter().any(|(node, _)| node.has_data());
        prop_assert_eq!(network.admitting(), if is_contested { vec![] } else { vec![0] });

        let (production, seen) = &mut network.0[0];
        seen.contacts.values_mut().for_each(|other| *other = Contact::Groupless);
        production.decide(seen);
        prop_assert_eq!(network.admitting(), [0]);
    }

    #[test]
    fn one_node_wins_after_any_history_and_stays_the_winner(
        has_data in any::<[bool; NODES]>(),
        before in events(),
        later in events(),
    ) {
        let mut network = Network::new(has_data);
        for (own, event) in &before {
            network.apply(*own, event);
            prop_assert!(network.with_outcome(Yielded).len() < NODES);
        }
        network.settle();
        let winners = network.with_outcome(Serving);
        let losers = network.with_outcome(Yielded);
        prop_assert_eq!((winners.len(), losers.len()), (1, NODES - 1));
        prop_assert_eq!(network.0[winners[0]].0.has_data(), network.0.iter().any(|one| one.0.has_data()));
        for (own, event) in &later {
            network.apply(*own, event);
            prop_assert_eq!(&network.with_outcome(Yielded), &losers);
        }
        network.settle();
        prop_assert_eq!(network.with_outcome(Serving), winners);
    }

    #[test]
    fn nodes_that_reach_each_other_never_serve_together(
        has_data in any::<[bool; NODES]>(),
        events in events(),
    ) {
        let mut network = Network::new(has_data);
        // The first node served before the others started.
        network.apply(0, &Event::Decide(1));
        (1..NODES).for_each(|own| network.dial_all(own));
        for (own, event) in events.iter().filter(|(_, event)| !matches!(event, Event::FailToDial(_))) {
            network.apply(*own, event);
            if matches!(event, Event::Restart) {
                network.dial_all(*own);
            }
            prop_assert!(network.with_outcome(Serving).len() <= 1);
        }
    }
}
