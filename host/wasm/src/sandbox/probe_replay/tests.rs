use super::*;
use crate::bindings::since_v0_1_4::fetch::Response;
use muster_core::plugin::Outcome;

/// Returns the prefix recorded from these calls, each paired with whether it succeeded.
fn learnt(moves: Vec<(Move, bool)>) -> Option<String> {
    let mut opening = Opening::Heard(Heard::default());
    for (made, went_well) in moves {
        opening.hear(|| made, went_well);
    }
    match opening.learnt()? {
        Learnt::Opening(beginning) => Some(format!("{:?}", beginning.moves)),
        Learnt::Answer(..) => None,
    }
}

fn write(text: &str) -> Move {
    Move::Write(text.into())
}

fn fetch() -> Move {
    let (method, path) = ("GET".to_owned(), "/".to_owned());
    let request = Request { method, path, headers: Vec::new(), body: Vec::new(), timeout_ms: None };
    Move::Fetch(Box::new(request), Wanted::Status, None)
}

#[test]
fn an_opening_ends_with_the_first_word_of_the_target() {
    let asked =
        vec![(Move::Connect(None), true), (write("a"), true), (Move::Read(9), true), (write("b"), true)];
    assert_eq!(learnt(asked).unwrap(), format!("{:?}", [Move::Connect(None), write("a"), Move::Read(9)]));
    let fetched = vec![(fetch(), true), (Move::Connect(None), true)];
    assert_eq!(learnt(fetched).unwrap(), format!("{:?}", [fetch()]));
    let twice = vec![(Move::Connect(Some(5)), true), (Move::Connect(None), true), (write("a"), true)];
    assert_eq!(learnt(twice).unwrap(), format!("{:?}", [Move::Connect(Some(5))]));
}

#[test]
fn nothing_is_learnt_of_a_target_that_is_away_and_of_a_check_that_asks_nothing() {
    assert_eq!(learnt(vec![(Move::Connect(None), false)]), None);
    assert_eq!(learnt(vec![(Move::Connect(None), true), (Move::Read(9), false)]), None);
    assert_eq!(learnt(Vec::new()), None);
    assert!(Opening::None.learnt().is_none());
}

#[test]
fn what_is_too_long_is_left_to_the_check() {
    let long = write(&"x".repeat(MOST_SENT + 1));
    let moves = vec![(Move::Connect(None), true), (long, true), (Move::Read(9), true)];
    assert_eq!(learnt(moves).unwrap(), format!("{:?}", [Move::Connect(None)]));
}

fn known() -> Arc<Known> {
    beginning(false, vec![Move::Connect(None), Move::Read(9)])
}

fn beginning(on_kept: bool, moves: Vec<Move>) -> Arc<Known> {
    Arc::new(Known { beginning: Beginning { on_kept, moves }, judged: Mutex::default() })
}

/// Returns an executed prefix to which the target responded with `text`.
fn made(known: &Arc<Known>, text: &str) -> Opening {
    let moves = &known.beginning.moves;
    let reply = |one: &Move| match one {
        Move::Connect(_) => Reply::Connected(Ok(())),
        _ => Reply::Read(Ok(text.into())),
    };
    let replies = moves.iter().map(reply).collect();
    let (said, connection) = (said(moves, &replies), Some(Connection::taped()));
    Opening::Made(Made { known: known.clone(), followed: 0, replies, connection, said, keeps: None })
}

fn kept() -> Option<Kept> {
    Some(Kept::new(Connection::taped(), Arc::new([])))
}

fn again(mut opening: Opening) -> Option<Verdict> {
    opening.judged().map(|(verdict, _)| verdict)
}

#[test]
fn the_guest_gets_the_answers_in_order_and_only_to_what_it_asked() {
    let mut followed = made(&known(), "a");
    let connected = followed.reply(|one| matches!(one, Move::Connect(_)));
    assert!(matches!(connected, Ok(Some(Reply::Connected(Ok(_))))));
    let read = followed.reply(|one| matches!(one, Move::Read(9)));
    assert!(matches!(read, Ok(Some(Reply::Read(Ok(bytes)))) if bytes == b"a"));
    assert!(matches!(followed.reply(|_| false), Ok(None)), "the prefix is exhausted");
    assert!(made(&known(), "a").reply(|one| matches!(one, Move::Fetch(..))).is_err());
}

#[test]
fn an_answer_is_judged_once_unless_the_verdict_is_made_of_more() {
    let (openings, settings, known) = (Openings::new(true), Arc::new(Settings::new()), known());
    let verdict = Verdict::of_host(Outcome::Warning, "x", "");
    let judge = |opening: Opening| {
        let learnt = opening.learnt()?;
        openings.learn(&settings, false, learnt, &verdict);
        Some(())
    };
    assert_eq!(again(made(&known, "a")), None);
    judge(made(&known, "a")).unwrap();
    assert_eq!(again(made(&known, "a")), Some(verdict.clone()));
    assert_eq!(again(made(&known, "b")), None, "a different response");
    let mut looked_elsewhere = made(&known, "b");
    looked_elsewhere.is_not_for_others();
    assert_eq!(judge(looked_elsewhere), None);
    let mut went_on = made(&known, "b");
    for _ in 0..3 {
        went_on.reply(|_| true).unwrap();
    }
    assert_eq!(judge(went_on), None);
    for answer in 0..MOST_JUDGED {
        judge(made(&known, &answer.to_string())).unwrap();
    }
    assert_eq!(again(made(&known, "a")), None, "the oldest was evicted");
}

#[test]
fn a_connection_is_left_to_the_next_check_with_the_verdict_that_is_repeated() {
    let (openings, settings, known) = (Openings::new(true), Arc::new(Settings::new()), known());
    let verdict = Verdict::of_host(Outcome::Passed, "", "");
    for (answer, keeps) in [("a", true), ("b", false)] {
        let mut opening = made(&known, answer);
        if keeps {
            opening.keeps(&b"bye".as_slice().into());
        }
        openings.learn(&settings, false, opening.learnt().unwrap(), &verdict);
        assert_eq!(made(&known, answer).judged().unwrap().1.is_some(), keeps);
    }
}

#[test]
fn who_begins_on_a_connection_that_was_left_is_known_by_it() {
    let mut first = Opening::Heard(Heard::default());
    assert!(first.kept(&mut kept()).unwrap().is_some());
    first.hear(|| write("a"), true);
    first.hear(|| Move::Read(9), true);
    let Some(Learnt::Opening(learnt)) = first.learnt() else { panic!("no prefix was recorded") };
    assert_eq!((learnt.on_kept, learnt.moves.len()), (true, 2));
    let mut next = made(&beginning(true, learnt.moves), "a");
    assert!(next.kept(&mut None).unwrap().is_some(), "the host used it for the prefix");
    assert!(next.kept(&mut None).unwrap().is_none(), "there is only one");
    // Requesting the pooled connection only after the prefix has run is a mismatch.
    assert!(made(&known(), "a").kept(&mut kept()).is_err());
    assert!(made(&known(), "a").kept(&mut None).unwrap().is_none());
}

#[test]
fn failures_long_answers_and_whole_http_answers_are_judged_each_time() {
    let answer = || Response { status: 200, headers: Vec::new(), body: b"DOWN".to_vec(), cut: false };
    let fetched = || [Reply::Fetched(Box::new(Ok(answer())))].into();
    let whole = |one: Move| match one {
        Move::Fetch(request, ..) => Move::Fetch(request, Wanted::All, None),
        other => other,
    };
    assert_eq!(said(&[fetch()], &fetched()).unwrap().status, Some(200));
    assert_eq!(said(&[whole(fetch())], &fetched()), None, "the verdict may depend on the body");
    assert_eq!(said(&[Move::Connect(None)], &[Reply::Connected(Err(DialError::Refused))].into()), None);
    assert_eq!(said(&[Move::Read(9)], &[Reply::Read(Ok(vec![0; MOST_SAID + 1]))].into()), None);
}

#[test]
fn openings_are_known_by_settings_and_bounded() {
    let numbered = |number: usize| Arc::new(Settings::from([("number".to_owned(), number.to_string())]));
    let (openings, settings) = (Openings::new(true), numbered(0));
    let verdict = Verdict::of_host(Outcome::Passed, "", "");
    let knows = |settings: &Arc<Settings>| matches!(openings.of(settings, false), Opening::Known(_));
    let learn = |settings: &Arc<Settings>| {
        let learnt = Beginning { on_kept: false, moves: vec![Move::Connect(None)] };
        openings.learn(settings, false, Learnt::Opening(learnt), &verdict);
    };
    assert!(!knows(&settings));
    learn(&settings);
    assert!(knows(&numbered(0)) && !knows(&numbered(1)));
    assert!(
        matches!(openings.of(&settings, true), Opening::Heard(_)),
        "a pooled connection has a separate prefix"
    );
    let many: Vec<_> = (1..=MOST).map(numbered).collect();
    many.iter().for_each(learn);
    assert!(!knows(&settings), "the full cache was cleared");
    assert!(openings.give_up() && !openings.give_up());
    assert!(matches!(openings.of(&settings, false), Opening::None));
}
