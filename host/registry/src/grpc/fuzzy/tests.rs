use super::*;
use arcstr::ArcStr;

const INIT: &str = "FUZZY_WATCH_INIT_NOTIFY";
const DIFF: &str = "FUZZY_WATCH_DIFF_SYNC_NOTIFY";
const FINISH: &str = "FINISH_FUZZY_WATCH_INIT_NOTIFY";

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("", "", name)
}

fn id() -> ArcStr {
    "1_a_1".into()
}

fn watch(
    watches: &mut FuzzyWatches,
    pattern: &str,
    received: &[&str],
    init: bool,
    services: &[ServiceKey],
) -> Option<WatchStatus> {
    let received = received.iter().map(|key| (*key).to_owned()).collect();
    let pattern = FuzzyPattern::parse(pattern).unwrap();
    watches.watch(&id(), None, pattern.clone(), init, &Quotas::default())?;
    Some(watches.compare(Millis(0), &id(), &pattern, &received, services.iter()))
}

/// Returns the due messages, assuming that all services exist or none.
fn due(watches: &mut FuzzyWatches, now: u64, exists: bool) -> Vec<OutgoingMessage> {
    watches.due(Millis(now), |_| exists)
}

fn wire_name(sync_type: SyncType) -> String {
    serde_json::to_value(sync_type).unwrap().as_str().unwrap().to_owned()
}

fn types(due: &[OutgoingMessage]) -> Vec<(String, usize, usize, usize)> {
    let summaries = due.iter().map(|(_, message)| match &**message {
        WatchMessage::Sync(SyncMessage { sync_type, contexts, total_batch, current_batch, .. }) => {
            (wire_name(*sync_type), contexts.len(), *total_batch, *current_batch)
        }
        WatchMessage::Change { changed_type, .. } => ((*changed_type).to_owned(), 0, 0, 0),
    });
    summaries.collect()
}

#[test]
fn n278_wildcards_match_at_either_end_and_the_namespace_matches_exactly() {
    let matches =
        |pattern: &str, name: &str| pattern_matches(&FuzzyPattern::parse(pattern).unwrap(), &key(name));
    for (pattern, matching, other) in [
        ("public>>*>>*", "orders", ""),
        ("public>>DEFAULT_GROUP>>ord*", "orders", "xord"),
        ("public>>DEFAULT_GROUP>>*ers", "orders", "ersx"),
        ("public>>DEFAULT_GROUP>>*rde*", "orders", "stock"),
        ("public>>DEFAULT_GROUP>>orders", "orders", "orders2"),
    ] {
        assert!(matches(pattern, matching), "{pattern}");
        assert!(other.is_empty() || !matches(pattern, other), "{pattern}");
    }
    assert!(!matches("pub*>>*>>*", "orders") && !matches("public>>G>>*", "orders"));
    assert!(FuzzyPattern::parse("public>>a").is_none() && FuzzyPattern::parse("a>>b>>c>>d").is_none());
}

#[test]
fn n270_n271_n272_matches_are_sent_in_batches_of_ten_and_finish_follows_the_last_ack() {
    let mut watches = FuzzyWatches::default();
    let services: Vec<ServiceKey> = (0..23).map(|n| key(&format!("s{n}"))).collect();
    assert_eq!(watch(&mut watches, "public>>*>>*", &[], true, &services), Some(WatchStatus::Active));
    assert!(due(&mut watches, 999, true).is_empty());
    let sent = due(&mut watches, 1_000, true);
    let init = |n, current| (INIT.to_owned(), n, 3, current);
    assert_eq!(types(&sent), [init(10, 1), init(10, 2), init(3, 3)]);
    sent[..2].iter().for_each(|(id, message)| watches.acknowledged(Millis(1_100), id, message));
    assert_eq!(watches.next_deadline(), None);
    watches.acknowledged(Millis(1_200), &id(), &sent[2].1);
    assert_eq!(types(&due(&mut watches, 1_700, true)), [(FINISH.to_owned(), 0, 1, 1)]);
}

#[test]
fn n273_n274_n275_only_the_difference_is_sent() {
    let mut watches = FuzzyWatches::default();
    watch(&mut watches, "public>>*>>none*", &[], true, &[key("a")]);
    assert_eq!(types(&due(&mut watches, 1_000, true)), [(FINISH.to_owned(), 0, 1, 1)]);
    let known = "public@@DEFAULT_GROUP@@a";
    watch(&mut watches, "public>>*>>a*", &[known], false, &[key("a")]);
    assert!(due(&mut watches, 9_000, true).is_empty());
    watch(&mut watches, "public>>*>>a*", &[known], false, &[]);
    let sent = due(&mut watches, 9_000, false);
    let WatchMessage::Sync(sync) = &*sent[0].1 else { unreachable!() };
    assert_eq!((sync.sync_type, &sync.contexts[0]), (SyncType::Diff, &sync_entry(known, DELETE)));
    // Repeated for clients that ignore deletions in a sync.
    let WatchMessage::Change { service_key, changed_type, .. } = &*sent[1].1 else { unreachable!() };
    assert_eq!((&**service_key, *changed_type, sent.len()), (known, DELETE, 2));
}

#[test]
fn n276_n277_n279_changes_reach_watchers_until_they_cancel() {
    let mut watches = FuzzyWatches::default();
    watch(&mut watches, "public>>*>>a*", &[], true, &[]);
    assert_eq!(types(&watches.changed(&key("abc"), true))[0].0, ADD);
    assert_eq!(types(&watches.changed(&key("abc"), false))[0].0, DELETE);
    assert!(watches.changed(&key("b"), true).is_empty());
    watches.cancel(&id(), "public>>*>>a*");
    assert!(watches.changed(&key("abc"), true).is_empty());
    assert!(due(&mut watches, 9_000, true).is_empty());
}

#[test]
fn n280_a_21st_pattern_is_refused_until_one_is_dropped() {
    let mut watches = FuzzyWatches::default();
    for n in 0..20 {
        assert_eq!(
            watch(&mut watches, &format!("public>>*>>p{n}*"), &[], true, &[]),
            Some(WatchStatus::Active)
        );
    }
    assert_eq!(watch(&mut watches, "public>>*>>more", &[], true, &[]), None);
    assert_eq!(watch(&mut watches, "public>>*>>p1*", &[], true, &[]), Some(WatchStatus::Active));
    watches.remove_connection(&id());
    assert_eq!(watch(&mut watches, "public>>*>>more", &[], true, &[]), Some(WatchStatus::Active));
}

#[test]
fn patterns_are_limited_per_tenant_and_a_full_node_evicts_from_the_largest() {
    let quotas = Quotas { fuzzy_patterns: 2, fuzzy_patterns_per_node: 4, ..Quotas::default() };
    let mut watches = FuzzyWatches::default();
    let mut watch = |user: &str, pattern| {
        watches.watch(&user.into(), Some(user), FuzzyPattern::parse(pattern).unwrap(), false, &quotas)
    };
    for pattern in ["a>>*>>1", "a>>*>>2", "b>>*>>1"] {
        assert_eq!(watch("ann", pattern), Some(vec![]));
    }
    assert_eq!(watch("ann", "a>>*>>3"), None);
    assert_eq!(watch("bob", "a>>*>>3"), Some(vec![]));
    assert_eq!(watch("bob", "a>>*>>4"), Some(vec!["ann".into()]));
    assert_eq!(watch("ann", "b>>*>>1"), None, "both have their share");
    assert!(watches.changed(&ServiceKey::new("b", "G", "1"), true).is_empty());
}

#[test]
fn n281_pattern_at_the_match_limit_syncs_500_services_and_no_deletions() {
    let mut watches = FuzzyWatches::default();
    let services: Vec<ServiceKey> = (0..600).map(|n| key(&format!("s{n}"))).collect();
    let gone = "public@@DEFAULT_GROUP@@gone";
    assert_eq!(
        watch(&mut watches, "public>>*>>*", &[gone], false, &services),
        Some(WatchStatus::AtMatchLimit)
    );
    let sent = due(&mut watches, 1_000, true);
    assert_eq!(sent.len(), 50);
}

#[test]
fn failed_message_is_retried_while_the_watch_exists() {
    let mut watches = FuzzyWatches::default();
    watch(&mut watches, "public>>*>>*", &[], true, &[key("a")]);
    let sent = due(&mut watches, 1_000, true);
    watches.failed(Millis(6_000), &id(), sent[0].1.clone());
    assert_eq!(due(&mut watches, 7_000, true).len(), 1);
    watches.remove_connection(&id());
    watches.failed(Millis(8_000), &id(), sent[0].1.clone());
    assert_eq!(watches.next_deadline(), None);
}

#[test]
fn deletions_are_held_until_the_restart_hold_ends() {
    let known = ["public@@DEFAULT_GROUP@@back", "public@@DEFAULT_GROUP@@lost"];
    let exists = |key: &str| key.ends_with("back");
    let mut watches = FuzzyWatches::with_hold(Millis(60_000));
    watch(&mut watches, "public>>*>>*", &known, false, &[key("new")]);
    assert_eq!(types(&due(&mut watches, 1_000, true)), [(DIFF.to_owned(), 1, 1, 1)]);
    assert_eq!(watches.next_deadline(), Some(Millis(61_000)));
    assert!(due(&mut watches, 60_999, false).is_empty());
    let notified = watches.due(Millis(61_000), exists);
    assert_eq!(types(&notified), [(DIFF.to_owned(), 1, 1, 1), (DELETE.to_owned(), 0, 0, 0)]);
    assert_eq!(watches.next_deadline(), None);
    // Nothing is held after the hold, or for a closed connection.
    let pattern = FuzzyPattern::parse("public>>*>>*").unwrap();
    watches.compare(Millis(62_000), &id(), &pattern, &known.map(str::to_owned).into(), [].iter());
    assert_eq!(watches.next_deadline(), Some(Millis(63_000)));
    let mut watches = FuzzyWatches::with_hold(Millis(60_000));
    watch(&mut watches, "public>>*>>*", &known, false, &[]);
    watches.remove_connection(&id());
    assert_eq!(watches.next_deadline(), None);
}

#[test]
fn outdated_entries_are_dropped_from_a_sync() {
    let mut watches = FuzzyWatches::default();
    watch(&mut watches, "public>>*>>*", &["public@@DEFAULT_GROUP@@b"], true, &[key("a")]);
    // `a` was removed and `b` added; both were notified at the time.
    let notified = watches.due(Millis(1_000), |key| key.ends_with('b'));
    assert_eq!(types(&notified), [(FINISH.to_owned(), 0, 1, 1)]);
    watch(&mut watches, "public>>*>>*", &[], false, &[]);
    let (connection, message) = watches.changed(&key("a"), true).remove(0);
    watches.failed(Millis(2_000), &connection, message);
    assert!(due(&mut watches, 9_000, false).is_empty(), "a no longer exists");
}
