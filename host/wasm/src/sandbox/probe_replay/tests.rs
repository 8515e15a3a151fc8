use super::*;
use crate::bindings::since_v0_1_8::fetch::Response;
use muster_core::verdicts::plugin::Outcome;

/// Returns the prefix recorded from these calls, each paired with whether it succeeded.
fn recorded(calls: Vec<(PrefixCall, bool)>) -> Option<String> {
    let mut replay = ProbeReplay::Recording(PrefixRecorder::default());
    for (call, succeeded) in calls {
        replay.record(|| call, succeeded);
    }
    match replay.into_update()? {
        ReplayCacheUpdate::Prefix(prefix) => Some(format!("{:?}", prefix.calls)),
        ReplayCacheUpdate::Verdict(..) => None,
    }
}

fn write(text: &str) -> PrefixCall {
    PrefixCall::Write(text.into())
}

fn fetch() -> PrefixCall {
    let (method, path) = ("GET".to_owned(), "/".to_owned());
    let request = Request { method, path, headers: Vec::new(), body: Vec::new(), timeout_ms: None };
    PrefixCall::Fetch(Box::new(request), ResponseDetail::Status, None)
}

#[test]
fn prefix_ends_with_the_first_response() {
    let calls = vec![
        (PrefixCall::Connect(None, ConnectMode::Open), true),
        (write("a"), true),
        (PrefixCall::Read(9), true),
        (write("b"), true),
    ];
    assert_eq!(
        recorded(calls).unwrap(),
        format!("{:?}", [PrefixCall::Connect(None, ConnectMode::Open), write("a"), PrefixCall::Read(9)])
    );
    let fetched = vec![(fetch(), true), (PrefixCall::Connect(None, ConnectMode::Open), true)];
    assert_eq!(recorded(fetched).unwrap(), format!("{:?}", [fetch()]));
    let twice = vec![
        (PrefixCall::Connect(Some(5), ConnectMode::Open), true),
        (PrefixCall::Connect(None, ConnectMode::Open), true),
        (write("a"), true),
    ];
    assert_eq!(recorded(twice).unwrap(), format!("{:?}", [PrefixCall::Connect(Some(5), ConnectMode::Open)]));
}

#[test]
fn failed_or_empty_prefix_is_not_recorded() {
    assert_eq!(recorded(vec![(PrefixCall::Connect(None, ConnectMode::Open), false)]), None);
    assert_eq!(
        recorded(vec![(PrefixCall::Connect(None, ConnectMode::Open), true), (PrefixCall::Read(9), false)]),
        None
    );
    assert_eq!(recorded(Vec::new()), None);
    assert!(ProbeReplay::Disabled.into_update().is_none());
}

#[test]
fn oversized_write_is_excluded_from_the_prefix() {
    let long = write(&"x".repeat(MAX_PREFIX_SEND_BYTES + 1));
    let calls =
        vec![(PrefixCall::Connect(None, ConnectMode::Open), true), (long, true), (PrefixCall::Read(9), true)];
    assert_eq!(recorded(calls).unwrap(), format!("{:?}", [PrefixCall::Connect(None, ConnectMode::Open)]));
}

fn cached_entry() -> Arc<ReplayEntry> {
    entry_with(false, vec![PrefixCall::Connect(None, ConnectMode::Open), PrefixCall::Read(9)])
}

fn entry_with(on_pooled: bool, calls: Vec<PrefixCall>) -> Arc<ReplayEntry> {
    Arc::new(ReplayEntry { prefix: ProbePrefix { on_pooled, calls }, verdicts: Mutex::default() })
}

/// Returns an executed prefix to which the target responded with `text`.
fn executed(cached_entry: &Arc<ReplayEntry>, text: &str) -> ProbeReplay {
    let calls = &cached_entry.prefix.calls;
    let reply = |call: &PrefixCall| match call {
        PrefixCall::Connect(..) => PrefixReply::Connected(Ok(())),
        _ => PrefixReply::Read(Ok(text.into())),
    };
    let replies = calls.iter().map(reply).collect();
    let (response, connection) = (target_response(calls, &replies), Some(TargetConnection::replayed()));
    ProbeReplay::Executed(ExecutedPrefix {
        entry: cached_entry.clone(),
        consumed: 0,
        replies,
        connection,
        response,
        goodbye: None,
    })
}

fn pooled() -> Option<PooledConnection> {
    Some(PooledConnection::new(TargetConnection::replayed(), Arc::new([])))
}

fn cached_verdict(mut replay: ProbeReplay) -> Option<Verdict> {
    replay.cached_verdict().map(|(verdict, _)| verdict)
}

#[test]
fn replies_are_returned_in_order_to_matching_calls() {
    let mut replay = executed(&cached_entry(), "a");
    let connected = replay.next_reply(|call| matches!(call, PrefixCall::Connect(..)));
    assert!(matches!(connected, Ok(Some(PrefixReply::Connected(Ok(_))))));
    let read = replay.next_reply(|call| matches!(call, PrefixCall::Read(9)));
    assert!(matches!(read, Ok(Some(PrefixReply::Read(Ok(bytes)))) if bytes == b"a"));
    assert!(matches!(replay.next_reply(|_| false), Ok(None)), "the prefix is exhausted");
    assert!(executed(&cached_entry(), "a").next_reply(|call| matches!(call, PrefixCall::Fetch(..))).is_err());
}

#[test]
fn verdict_is_cached_unless_it_depends_on_other_input() {
    let (cache, settings, entry) = (ProbeReplayCache::new(true), Arc::new(Settings::new()), cached_entry());
    let verdict = Verdict::from_host(Outcome::Warning, "x", "");
    let evaluate = |replay: ProbeReplay| {
        let recorded = replay.into_update()?;
        cache.update(&settings, false, recorded, &verdict);
        Some(())
    };
    assert_eq!(cached_verdict(executed(&entry, "a")), None);
    evaluate(executed(&entry, "a")).unwrap();
    assert_eq!(cached_verdict(executed(&entry, "a")), Some(verdict.clone()));
    assert_eq!(cached_verdict(executed(&entry, "b")), None, "a different response");
    let mut uncacheable = executed(&entry, "b");
    uncacheable.mark_uncacheable();
    assert_eq!(evaluate(uncacheable), None);
    let mut continued = executed(&entry, "b");
    for _ in 0..3 {
        continued.next_reply(|_| true).unwrap();
    }
    assert_eq!(evaluate(continued), None);
    for response in 0..MAX_CACHED_VERDICTS {
        evaluate(executed(&entry, &response.to_string())).unwrap();
    }
    assert_eq!(cached_verdict(executed(&entry, "a")), None, "the oldest was evicted");
}

#[test]
fn cached_verdict_pools_the_connection() {
    let (cache, settings, entry) = (ProbeReplayCache::new(true), Arc::new(Settings::new()), cached_entry());
    let verdict = Verdict::from_host(Outcome::Passed, "", "");
    for (response, pools) in [("a", true), ("b", false)] {
        let mut replay = executed(&entry, response);
        if pools {
            replay.record_keep(&b"bye".as_slice().into());
        }
        cache.update(&settings, false, replay.into_update().unwrap(), &verdict);
        assert_eq!(executed(&entry, response).cached_verdict().unwrap().1.is_some(), pools);
    }
}

#[test]
fn prefix_records_use_of_a_pooled_connection() {
    let mut first = ProbeReplay::Recording(PrefixRecorder::default());
    assert!(first.take_pooled(&mut pooled()).unwrap().is_some());
    first.record(|| write("a"), true);
    first.record(|| PrefixCall::Read(9), true);
    let Some(ReplayCacheUpdate::Prefix(recorded)) = first.into_update() else {
        panic!("no prefix was recorded")
    };
    assert_eq!((recorded.on_pooled, recorded.calls.len()), (true, 2));
    let mut next = executed(&entry_with(true, recorded.calls), "a");
    assert!(next.take_pooled(&mut None).unwrap().is_some(), "the host used it for the prefix");
    assert!(next.take_pooled(&mut None).unwrap().is_none(), "there is only one");
    // Requesting the pooled connection only after the prefix has run is a mismatch.
    assert!(executed(&cached_entry(), "a").take_pooled(&mut pooled()).is_err());
    assert!(executed(&cached_entry(), "a").take_pooled(&mut None).unwrap().is_none());
}

#[test]
fn failures_long_responses_and_full_http_responses_are_not_cached() {
    let response = || Response { status: 200, headers: Vec::new(), body: b"DOWN".to_vec(), cut: false };
    let fetched = || [PrefixReply::Fetched(Box::new(Ok(response())))].into();
    let with_full_response = |call: PrefixCall| match call {
        PrefixCall::Fetch(request, ..) => PrefixCall::Fetch(request, ResponseDetail::All, None),
        other => other,
    };
    assert_eq!(target_response(&[fetch()], &fetched()).unwrap().status, Some(200));
    assert_eq!(
        target_response(&[with_full_response(fetch())], &fetched()),
        None,
        "the verdict may depend on the body"
    );
    assert_eq!(
        target_response(
            &[PrefixCall::Connect(None, ConnectMode::Open)],
            &[PrefixReply::Connected(Err(DialError::Refused))].into()
        ),
        None
    );
    assert_eq!(
        target_response(
            &[PrefixCall::Read(9)],
            &[PrefixReply::Read(Ok(vec![0; MAX_CACHED_RESPONSE_BYTES + 1]))].into()
        ),
        None
    );
}

#[test]
fn cache_is_keyed_by_settings_and_limited() {
    let numbered = |number: usize| Arc::new(Settings::from([("number".to_owned(), number.to_string())]));
    let (cache, settings) = (ProbeReplayCache::new(true), numbered(0));
    let verdict = Verdict::from_host(Outcome::Passed, "", "");
    let is_cached =
        |settings: &Arc<Settings>| matches!(cache.lookup(settings, false), ProbeReplay::Cached(_));
    let insert = |settings: &Arc<Settings>| {
        let recorded =
            ProbePrefix { on_pooled: false, calls: vec![PrefixCall::Connect(None, ConnectMode::Open)] };
        cache.update(settings, false, ReplayCacheUpdate::Prefix(recorded), &verdict);
    };
    assert!(!is_cached(&settings));
    insert(&settings);
    assert!(is_cached(&numbered(0)) && !is_cached(&numbered(1)));
    assert!(
        matches!(cache.lookup(&settings, true), ProbeReplay::Recording(_)),
        "a pooled connection has a separate prefix"
    );
    let many: Vec<_> = (1..=MAX_ENTRIES).map(numbered).collect();
    many.iter().for_each(insert);
    assert!(!is_cached(&settings), "the full cache was cleared");
    assert!(cache.disable() && !cache.disable());
    assert!(matches!(cache.lookup(&settings, false), ProbeReplay::Disabled));
}
