use super::backlog::Outcome;
use super::duty::Deliverers;
use super::state::QueueState;
use crate::contact::Contact;
use muster_cluster::member::{HOOKS_INFO, Member, MemberState};
use muster_core::Millis;
use muster_core::cluster::NodeId;
use muster_core::events::{Event, EventKind, Subject};
use muster_settings::Settings;
use muster_wasm::HookEvent;
use std::collections::BTreeSet;
use std::time::Duration;

const START: Millis = Millis(1_000_000);

fn queue(options: &str, run: u64) -> QueueState {
    let text = format!("[[hook]]\nplugin = \"webhook\"\nbatch-delay = \"0s\"\n{options}");
    QueueState::new(Settings::parse("f", &text, []).unwrap().hooks.remove(0), run)
}

/// Returns an event about the namespace `name`.
fn event(id: &str, name: &str, at: Millis) -> HookEvent {
    let event = Event { at, kind: EventKind::NamespaceChanged, subject: Subject::Namespace(name.into()) };
    HookEvent::new(id.into(), &event)
}

fn ids(queue: &QueueState) -> Vec<String> {
    queue.events().iter().map(|event| event.id.clone()).collect()
}

/// A standalone node with virtual time, whose attempts take none.
struct Solo {
    queue: QueueState,
    now: Millis,
    /// The time, ids and outcome of each attempt.
    attempts: Vec<(Millis, Vec<String>, Outcome)>,
}

impl Solo {
    fn new(options: &str) -> Self {
        Self { queue: queue(options, 1), now: START, attempts: Vec::new() }
    }

    fn offer(&mut self, ids: &str) {
        ids.split(' ').for_each(|id| self.queue.offer(event(id, id, self.now)));
    }

    fn run(&mut self, seconds: u64, receiver: impl Fn(&[String]) -> Outcome) {
        let end = self.now + Millis::from_secs(seconds);
        while self.now < end {
            match self.queue.take(self.now, u64::MAX) {
                Ok(attempt) => {
                    let ids: Vec<_> = attempt.events().iter().map(|event| event.id.clone()).collect();
                    let outcome = receiver(&ids);
                    self.queue.finish(self.now, &attempt, outcome);
                    self.attempts.push((self.now, ids, outcome));
                }
                Err(due) => self.now = due.unwrap_or(end).min(end),
            }
        }
    }

    fn delivered(&self) -> String {
        let delivered = self.attempts.iter().filter(|(.., outcome)| *outcome == Outcome::Delivered);
        delivered.flat_map(|(_, ids, _)| ids.clone()).collect::<Vec<_>>().join(" ")
    }
}

fn accept(_: &[String]) -> Outcome {
    Outcome::Delivered
}

fn refuse_bad(ids: &[String]) -> Outcome {
    if ids.iter().any(|id| id.starts_with("bad")) { Outcome::Failed } else { Outcome::Delivered }
}

#[test]
fn full_queue_drops_and_counts_the_oldest_that_wait() {
    let mut node = Solo::new("max-queued = 3");
    node.offer("a");
    node.run(1, |_| Outcome::Failed);
    node.offer("b c d e f");
    assert_eq!((node.queue.stats().overflowed, node.queue.stats().queued), (2, 4));
    node.run(1, accept);
    assert_eq!(node.delivered(), "a d e f");
}

#[test]
fn outage_neither_drops_nor_reorders() {
    for outcome in [Outcome::Failed, Outcome::Unavailable(Duration::ZERO)] {
        let mut node = Solo::new("");
        for ids in ["a b", "c", "d e"] {
            node.offer(ids);
            node.run(3_600, |_| outcome);
        }
        node.run(61, accept);
        assert_eq!(node.delivered(), "a b c d e");
    }
}

#[test]
fn refused_event_holds_back_neither_its_batch_nor_later_ones() {
    for (batch, later) in [("bad", "a b"), ("a bad b", ""), ("bad1 bad2", "bad3 a b")] {
        let mut node = Solo::new("");
        node.offer(batch);
        node.run(1, refuse_bad);
        later.split_terminator(' ').for_each(|id| node.offer(id));
        node.run(120, refuse_bad);
        let delivered = node.delivered();
        assert_eq!(delivered.split(' ').collect::<BTreeSet<_>>(), ["a", "b"].into(), "{batch}; {later}");
        assert_eq!(delivered.len(), 3, "each once");
    }
}

#[test]
fn isolated_event_is_dropped_only_while_others_are_delivered() {
    let mut node = Solo::new("");
    node.offer("bad a");
    node.run(3_600, refuse_bad);
    assert_eq!(ids(&node.queue), ["bad"]);
    for id in ["b", "c", "d", "e"] {
        node.offer(id);
        node.run(1, refuse_bad);
        assert!(node.delivered().ends_with(id));
        node.run(120, refuse_bad);
    }
    assert_eq!((node.queue.stats().queued, node.queue.stats().rejected), (0, 1));
}

#[test]
fn dingtalk_gets_fewer_than_twenty_messages_in_any_minute() {
    let mut node = Solo::new("retry-delay = \"10ms\"\nsettings = { format = \"dingtalk\" }");
    (0..12_000).for_each(|number| node.offer(&number.to_string()));
    for second in 0..300 {
        node.offer(if second % 50 == 0 { "bad" } else { "x" });
        node.run(1, refuse_bad);
    }
    node.run(3_600, accept);
    assert_eq!(node.queue.stats().delivered + node.queue.stats().rejected, 12_300);
    assert!(node.attempts.windows(17).all(|window| window[16].0.since(window[0].0) >= Millis(60_000)));
}

#[test]
fn requested_delay_is_kept() {
    let mut node = Solo::new("");
    node.offer("a b");
    node.run(600, |_| Outcome::Unavailable(Duration::from_secs(100)));
    assert_eq!(node.attempts.len(), 6);
}

/// Three members, in order of precedence.
struct Trio {
    nodes: Vec<QueueState>,
    members: Vec<Member>,
    now: Millis,
}

fn member(id: NodeId) -> Member {
    let mut member = Member { id: Some(id), ..Member::new(&format!("h{id}"), 1, MemberState::Up) };
    member.extend_info.insert(HOOKS_INFO.into(), ["webhook"].into());
    member
}

impl Trio {
    fn new() -> Self {
        let all = [0, 1, 2, 3].map(|id| member(NodeId(id)));
        let members = Deliverers::new("webhook", &all, &BTreeSet::new()).others().map(member).collect();
        let mut this = Self { nodes: (1..=3).map(|run| queue("", run)).collect(), members, now: START };
        this.pass(0);
        this
    }

    fn id(&self, node: usize) -> NodeId {
        self.members[node].id.unwrap()
    }

    /// Lets time pass, and shows every node the member list.
    fn pass(&mut self, seconds: u64) {
        self.now = self.now + Millis::from_secs(seconds);
        for (index, node) in self.nodes.iter_mut().enumerate() {
            let mut members = self.members.clone();
            members.swap(0, index);
            node.set_members(self.now, &members, true);
        }
    }

    fn set_state(&mut self, node: usize, state: MemberState) {
        self.members[node].state = state;
        self.pass(0);
    }

    /// Has `nodes` derive an event about `name`. Its id is the name and the node.
    fn derive(&mut self, name: &str, nodes: &[usize]) {
        for node in nodes {
            self.nodes[*node].offer(event(&format!("{name}{node}"), name, self.now));
        }
    }

    /// Like [`Self::derive`], for the health of one instance.
    fn observe(&mut self, health: &str, nodes: &[usize]) {
        for node in nodes {
            let event = event(&format!("{health}{node}"), "instance", self.now);
            self.nodes[*node].offer(HookEvent { kind: format!("instance.{health}"), ..event });
        }
    }

    fn set_contact(&mut self, node: usize, contact: Contact) {
        let hooks = if contact == Contact::Lost { vec![] } else { vec!["webhook"] };
        self.members[node].extend_info.insert(HOOKS_INFO.into(), hooks.into());
        let mut members = self.members.clone();
        members.swap(0, node);
        self.nodes[node].set_contact(self.now, contact, &members);
        self.pass(0);
    }

    fn can_deliver(&mut self, node: usize) -> bool {
        self.nodes[node].take(self.now, u64::MAX).is_ok()
    }

    fn send(&mut self, from: usize, to: usize, is_hand_over: bool) -> bool {
        let (receiver, end) = (self.id(to), self.nodes[from].next_number());
        let Some(update) = self.nodes[from].update_for(receiver, end, is_hand_over) else { return false };
        let received = serde_json::from_str(&serde_json::to_string(&update).unwrap()).unwrap();
        let reply = self.nodes[to].receive(self.now, &received);
        self.nodes[from].confirm(receiver, &update, Some(reply))
    }

    fn announce(&mut self, from: usize) {
        for to in 0..3 {
            while self.nodes[from].outdated_members().contains(&self.id(to)) {
                self.send(from, to, false);
            }
        }
    }

    fn deliver(&mut self, node: usize) {
        self.announce(node);
        let attempt = self.nodes[node].take(self.now, u64::MAX).unwrap();
        self.nodes[node].finish(self.now, &attempt, Outcome::Delivered);
        self.announce(node);
    }

    fn queued(&self) -> Vec<String> {
        self.nodes.iter().map(|node| ids(node).join(" ")).collect()
    }
}

#[test]
fn successor_of_a_crashed_member_has_its_backlog_and_what_it_missed() {
    let mut trio = Trio::new();
    trio.derive("delivered", &[0, 1, 2]);
    trio.deliver(0);
    trio.derive("old", &[0, 1, 2]);
    trio.announce(0);
    trio.pass(600);
    trio.derive("late", &[0]);
    trio.announce(0);
    trio.derive("late", &[1, 2]);
    trio.derive("missed", &[1, 2]);
    trio.set_state(0, MemberState::Down);
    assert_eq!(trio.queued()[1..], ["old0 late0 missed1", ""]);
    trio.announce(1);
    trio.set_state(1, MemberState::Down);
    assert_eq!(trio.queued()[2], "old0 late0 missed1");
}

#[test]
fn stopping_member_hands_over_and_gets_the_backlog_back() {
    let mut trio = Trio::new();
    trio.derive("a", &[0, 1, 2]);
    trio.announce(0);
    trio.nodes[0].begin_stop();
    assert!(trio.send(0, 1, true));
    trio.derive("b", &[0, 1, 2]);
    trio.announce(0);
    trio.pass(0);
    trio.derive("c", &[0, 1, 2]);
    assert_eq!(trio.queued(), ["", "a0 b1 c1", ""]);

    // It returns before anyone has seen it down.
    trio.nodes[0] = queue("", 9);
    trio.pass(5);
    trio.announce(0);
    trio.pass(0);
    trio.derive("d", &[0, 1, 2]);
    trio.derive("before-its-start", &[1, 2]);
    assert_eq!(trio.nodes[1].rightful_member(), Some(trio.id(0)));
    trio.announce(1);
    assert!(trio.send(1, 0, true));
    assert_eq!(trio.queued(), ["a0 b1 c1 d1 before-its-start1", "", ""]);
}

#[test]
fn event_survives_a_crash_right_after_its_hand_over() {
    for (is_delivered, expected) in [(false, "a1"), (true, "")] {
        let mut trio = Trio::new();
        trio.set_state(0, MemberState::Down);
        trio.derive("a", &[1, 2]);
        trio.set_state(0, MemberState::Up);
        trio.announce(1);
        assert!(trio.send(1, 0, true));
        trio.announce(1);
        if is_delivered {
            trio.deliver(0);
        }
        trio.set_state(0, MemberState::Down);
        assert_eq!(trio.queued()[1..], [expected, ""]);
    }
}

#[test]
fn handed_over_event_survives_if_the_successor_missed_its_announcement() {
    let mut trio = Trio::new();
    (0..2).for_each(|member| trio.set_state(member, MemberState::Down));
    trio.derive("a", &[2]);
    (0..2).for_each(|member| trio.set_state(member, MemberState::Up));
    trio.announce(2);
    assert!(trio.send(2, 0, true));
    trio.announce(2);
    trio.send(0, 2, false);
    trio.set_state(0, MemberState::Down);
    assert_eq!(trio.queued()[1..], ["", "a2"]);
}

#[test]
fn stopping_member_takes_nothing_over() {
    let mut trio = Trio::new();
    trio.derive("a", &[0, 1, 2]);
    trio.nodes.iter_mut().for_each(QueueState::begin_stop);
    assert!(!trio.send(0, 1, true));
    trio.set_state(0, MemberState::Down);
    assert_eq!(trio.queued(), ["a0", "", ""]);
}

#[test]
fn crash_is_noticed_when_the_member_returns_at_once() {
    let mut trio = Trio::new();
    trio.derive("a", &[0, 1, 2]);
    trio.announce(0);
    trio.derive("b", &[1, 2]);
    trio.nodes[0] = queue("", 9);
    trio.pass(1);
    trio.announce(0);
    assert_eq!(trio.queued(), ["", "a0 b1", ""]);
}

#[test]
fn members_that_do_not_know_each_others_hook_keep_one_copy() {
    for (is_crossing, has_shared_id) in [(false, false), (true, false), (false, true), (true, true)] {
        let mut trio = Trio::new();
        trio.members.iter_mut().for_each(|member| _ = member.extend_info.remove(HOOKS_INFO));
        trio.pass(0);
        if has_shared_id {
            trio.nodes.iter_mut().for_each(|node| node.offer(event("a0", "a", START)));
        } else {
            trio.derive("a", &[0, 1, 2]);
        }
        if is_crossing {
            // Each has announced its copy, and no update has arrived yet.
            for node in 0..3 {
                let other = trio.id((node + 1) % 3);
                trio.nodes[node].update_for(other, 1, false);
            }
        }
        (0..3).for_each(|node| trio.announce(node));
        assert_eq!(trio.queued().concat().len(), 2, "{:?}", trio.queued());
    }
}

#[test]
fn equal_events_are_paired_one_to_one() {
    let mut trio = Trio::new();
    trio.derive("a", &[0, 1]);
    trio.deliver(0);
    trio.derive("a", &[1]);
    trio.set_state(0, MemberState::Down);
    assert_eq!(trio.queued()[1], "a1");
}

#[test]
fn recent_events_of_an_older_release_are_repeated() {
    let mut trio = Trio::new();
    trio.derive("old", &[1]);
    trio.pass(15);
    trio.derive("recent", &[1]);
    trio.pass(5);
    trio.set_state(0, MemberState::Suspicious);
    trio.pass(40);
    assert_eq!(trio.queued()[1], "");
    trio.set_state(0, MemberState::Down);
    assert_eq!(trio.queued()[1], "recent1");
}

#[test]
fn event_about_the_delivering_member_is_queued_by_the_next() {
    let mut trio = Trio::new();
    let subject = Subject::Member(trio.members[0].address.as_str().into());
    let event = HookEvent::new("up".into(), &Event { at: START, kind: EventKind::MemberUp, subject });
    trio.nodes[1..].iter_mut().for_each(|node| node.offer(event.clone()));
    assert_eq!(trio.queued(), ["", "up", ""]);
}

#[test]
fn long_backlog_is_copied_in_parts() {
    let mut trio = Trio::new();
    (0..2_000).for_each(|number| trio.derive(&format!("{number:0200}"), &[0]));
    trio.send(0, 1, false);
    assert!(!trio.nodes[0].has_confirmed(trio.id(1), 2_000));
    trio.announce(0);
    trio.set_state(0, MemberState::Down);
    assert_eq!(trio.nodes[1].events(), trio.nodes[0].events());
}

#[test]
fn member_that_returns_from_a_partition_repeats_nothing() {
    for (isolated, others) in [(0, [1, 2]), (1, [0, 2]), (2, [0, 1])] {
        let mut trio = Trio::new();
        trio.derive("before", &[0, 1, 2]);
        trio.announce(0);
        trio.set_contact(isolated, Contact::Lost);
        trio.observe("unhealthy", &others);
        trio.pass(60);
        trio.observe("healthy", &others);
        let deliverer = others[0];
        assert_eq!(trio.queued()[deliverer], format!("before0 unhealthy{deliverer} healthy{deliverer}"));
        trio.deliver(deliverer);

        // It catches up.
        trio.observe("unhealthy", &[isolated]);
        trio.observe("healthy", &[isolated]);
        assert!(!trio.can_deliver(isolated));
        assert!(!trio.send(isolated, deliverer, true));
        trio.set_contact(isolated, Contact::Confirmed);
        assert_eq!(trio.queued(), ["", "", ""]);
        for other in others {
            trio.set_state(other, MemberState::Down);
        }
        trio.observe("unhealthy", &[isolated]);
        assert_eq!(trio.queued()[isolated], format!("unhealthy{isolated}"));
    }
}

#[test]
fn events_of_a_time_without_any_quorum_are_delivered_once() {
    for (contact, order) in
        [(Contact::InDoubt, [0, 1, 2]), (Contact::Lost, [0, 1, 2]), (Contact::Lost, [2, 1, 0])]
    {
        let mut trio = Trio::new();
        (0..3).for_each(|node| trio.set_contact(node, Contact::InDoubt));
        (0..3).for_each(|node| trio.set_contact(node, contact));
        trio.observe("unhealthy", &[0, 1, 2]);
        trio.pass(600);
        assert!(!trio.can_deliver(0));
        for node in order {
            trio.set_contact(node, Contact::Confirmed);
        }
        assert_eq!(trio.queued().concat(), format!("unhealthy{}", order[0]));
        assert!(trio.can_deliver(order[0]));
    }
}

#[test]
fn late_events_of_the_only_survivor_end_with_the_true_state() {
    let mut trio = Trio::new();
    trio.announce(1);
    trio.set_contact(0, Contact::Lost);
    trio.set_state(2, MemberState::Down);
    trio.observe("unhealthy", &[0]);
    assert_eq!(trio.queued()[0], "", "a stop would not save it");
    trio.nodes[1] = queue("", 9);
    trio.pass(60);
    trio.observe("healthy", &[0, 1]);
    trio.deliver(1);
    trio.set_contact(0, Contact::Confirmed);
    assert_eq!(trio.queued()[0], "unhealthy0 healthy0");
}

#[test]
fn returning_member_does_not_overtake_the_backlog_of_another() {
    let mut trio = Trio::new();
    trio.set_contact(0, Contact::Lost);
    trio.observe("unhealthy", &[1, 2]);
    trio.announce(1);
    trio.pass(60);
    trio.set_contact(0, Contact::Confirmed);
    trio.pass(2);
    trio.observe("healthy", &[0, 1, 2]);
    assert!(!trio.can_deliver(0));
    assert!(trio.send(1, 0, true));
    trio.pass(0);
    assert_eq!(trio.queued(), ["unhealthy1 healthy0", "", ""]);
    assert!(trio.can_deliver(0));
}

#[test]
fn successor_that_lagged_does_not_repeat_a_failure_after_its_recovery() {
    for (early, late) in [(&[0, 1][..], &[][..]), (&[0], &[1])] {
        let mut trio = Trio::new();
        trio.observe("unhealthy", &[0]);
        trio.deliver(0);
        trio.pass(4);
        trio.observe("unhealthy", &[1]);
        trio.pass(1);
        trio.observe("healthy", early);
        trio.deliver(0);
        trio.observe("healthy", late);
        trio.set_state(0, MemberState::Down);
        assert_eq!(trio.queued()[1], "");
    }
}

#[test]
fn survivor_reports_what_a_restarted_deliverer_has_not_seen() {
    for contact in [Contact::InDoubt, Contact::Lost] {
        let mut trio = Trio::new();
        trio.announce(0);
        trio.set_contact(1, contact);
        trio.nodes[0] = queue("", 9);
        trio.set_state(2, MemberState::Down);
        trio.announce(0);
        trio.pass(7);
        trio.set_contact(1, Contact::Confirmed);
        trio.derive("third-is-down", &[1]);
        assert_eq!(trio.queued()[1], "third-is-down1");
    }
}

#[test]
fn only_an_alert_passes_a_hold() {
    let mut node = Solo::new("");
    node.queue.set_members(START, &[], true);
    node.queue.set_contact(START, Contact::Lost, &[]);
    node.offer("held");
    node.queue.alert(event("alert", "alert", START));
    node.run(5, |_| Outcome::Failed);
    node.run(60, accept);
    assert_eq!(node.delivered(), "alert");
    assert_eq!(ids(&node.queue), ["held"]);
}

#[test]
fn return_of_a_member_is_reported_by_one_that_saw_it_fail() {
    let mut trio = Trio::new();
    let fields = vec![("member".to_owned(), trio.members[2].address.clone())];
    let about =
        |kind: &str, now| HookEvent { kind: kind.into(), fields: fields.clone(), ..event(kind, "", now) };
    trio.set_state(2, MemberState::Down);
    trio.nodes[1].offer(about("member.down", trio.now));
    trio.pass(60);
    trio.set_state(0, MemberState::Down);
    trio.set_state(0, MemberState::Up);
    trio.pass(60);
    trio.set_state(2, MemberState::Up);
    trio.nodes[1].offer(about("member.up", trio.now));
    assert_eq!(trio.queued()[1], "member.up");
}
