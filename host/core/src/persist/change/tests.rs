use super::*;
use crate::base::time::Millis;
use crate::config::{ConfigKey, ExpectedVersion, GrayRule, MAX_BASE_BYTES, Md5};
use crate::persist::{Command, MAX_INLINE, MemoryRows, UploadOp};

const RETENTION: HistoryRetention = HistoryRetention { since: Millis(0), max_bytes: u64::MAX };

fn key(name: &str) -> ConfigKey {
    ConfigKey::new("", "G", name)
}

fn edit(name: &str, op: ConfigOp) -> ConfigEdit {
    let (user, terms) = (Some("ann".into()), EditTerms::default());
    ConfigEdit { key: key(name), op, at: Millis(1), user, ip: "".into(), retention: RETENTION, terms }
}

fn publish(name: &str, text: &str) -> ConfigEdit {
    let (md5, metadata) = (Md5([text.as_bytes()[0]; 16]), Box::default());
    edit(name, ConfigOp::Publish { content: text.into(), md5, metadata, gray: None, expected_md5: None })
}

fn run(rows: &mut MemoryRows, command: ChangeCommand) -> Reply {
    rows.run(&Command::ConfigChange(Box::new(command))).0
}

fn propose(rows: &mut MemoryRows, id: &str, edits: Vec<ConfigEdit>, forget: &[&str]) {
    let forget = forget.iter().map(|id| RowKey::ProposedChange((*id).into())).collect();
    let command = ChangeCommand::Propose {
        id: id.into(),
        author_names: Vec::new(),
        edits,
        bytes: 0,
        replaces: Vec::new(),
        forget,
        keeps_bases: true,
    };
    assert_eq!(run(rows, command), Reply::Done);
}

fn approve(rows: &mut MemoryRows, id: &str) -> Reply {
    let decision =
        ProposalDecision { outcome: ProposalOutcome::Approved, user: None, at: Millis(2), reason: None };
    run(rows, ChangeCommand::Decide { id: id.into(), decision, retention: RETENTION })
}

fn content(rows: &MemoryRows, name: &str) -> Option<Row> {
    rows.0.get(&RowKey::ConfigContent(key(name), String::new())).cloned()
}

#[test]
fn a_rejected_edit_leaves_every_row_as_it_was() {
    let mut rows = MemoryRows::default();
    rows.run(&publish("b", "old").command());
    let (before, mut stale) = (rows.clone(), publish("b", "new"));
    stale.terms.expected.push(ExpectedVersion { name: "".into(), md5: None, rule: None });
    let missing = edit("c", ConfigOp::Annotate { description: None, tags: None });
    for (last, reply) in [(stale, Reply::Conflict), (missing, Reply::Missing)] {
        assert_eq!(run(&mut rows, ChangeCommand::Apply(vec![publish("a", "new"), last])), reply);
        assert_eq!(rows, before);
    }
}

#[test]
fn a_list_of_edits_writes_the_same_rows_as_its_edits_in_turn() {
    let retention = HistoryRetention { max_bytes: 8, ..RETENTION };
    let limited = |edit| ConfigEdit { retention, ..edit };
    let mut together = MemoryRows::default();
    for text in ["one", "two"] {
        together.run(&publish("a", text).command());
    }
    let mut in_turn = together.clone();
    let edits = [publish("b", "new"), edit("a", ConfigOp::Remove { gray: None })].map(limited);
    assert_eq!(run(&mut together, ChangeCommand::Apply(edits.to_vec())), Reply::Done);
    edits.into_iter().for_each(|edit| drop(in_turn.run(&edit.command())));
    assert_eq!(together, in_turn);
}

#[test]
fn only_a_real_change_supersedes_and_it_ends_the_whole_proposal() {
    let mut rows = MemoryRows::default();
    rows.run(&publish("a", "old").command());
    propose(&mut rows, "1", vec![publish("a", "first"), publish("b", "first")], &[]);
    propose(&mut rows, "2", vec![publish("a", "second")], &[]);
    rows.run(&publish("a", "old").command());
    assert_eq!((approve(&mut rows, "2"), approve(&mut rows, "1")), (Reply::Done, Reply::Missing));
    assert_eq!((content(&rows, "a"), content(&rows, "b")), (Some(Row::Text("second".into())), None));
    assert!(!rows.0.keys().any(|key| matches!(key, RowKey::WaitingChanges(_))));
}

#[test]
fn a_proposed_beta_is_superseded_by_a_publish_for_all_clients() {
    let (mut rows, mut beta) = (MemoryRows::default(), publish("a", "beta"));
    if let ConfigOp::Publish { gray, .. } = &mut beta.op {
        *gray = GrayRule::beta("127.0.0.1");
    }
    rows.run(&publish("a", "old").command());
    propose(&mut rows, "1", vec![beta], &[]);
    rows.run(&publish("a", "fixed").command());
    assert_eq!(approve(&mut rows, "1"), Reply::Missing);
}

#[test]
fn forgetting_a_proposal_removes_its_chunks_but_not_what_it_published() {
    let (mut rows, text) = (MemoryRows::default(), "x".repeat(MAX_INLINE + 1));
    rows.run(&Command::Upload(UploadOp::Begin { id: 7, chunks: 1, bytes: text.len() as u64 }));
    rows.run(&Command::Upload(UploadOp::Chunk { id: 7, number: 0, text: text.clone() }));
    let (md5, metadata) = (Md5([1; 16]), Box::default());
    let upload =
        edit("a", ConfigOp::CommitUpload { upload: 7, md5, metadata, gray: None, expected_md5: None });
    propose(&mut rows, "1", vec![upload], &[]);
    propose(&mut rows, "2", vec![publish("b", "x")], &["1"]);
    assert_eq!(approve(&mut rows, "1"), Reply::Done, "a waiting proposal is never forgotten");
    propose(&mut rows, "3", vec![publish("b", "x")], &["1"]);
    assert!(content(&rows, "a") == Some(Row::Text(text)));
    let is_left = |row: &RowKey| match row {
        RowKey::ConfigContent(_, name) => name.starts_with("proposal-1"),
        row => {
            matches!(row, RowKey::Chunk(..) | RowKey::Upload(_)) || *row == RowKey::ProposedChange("1".into())
        }
    };
    assert!(!rows.0.keys().any(is_left));
}

#[test]
fn a_proposal_has_the_bases_that_fit_until_it_is_forgotten() {
    let mut rows = MemoryRows::default();
    rows.run(&publish("a", "old").command());
    rows.run(&publish("large", &"x".repeat(usize::try_from(MAX_BASE_BYTES).unwrap())).command());
    propose(&mut rows, "1", ["a", "large", "new"].map(|name| publish(name, "1")).into(), &[]);
    let stored = proposal::waiting(&rows, "1").unwrap().unwrap();
    let existed = stored.edits.iter().map(|edit| Some(stored.base_config(edit)?.formal.is_some()));
    assert_eq!(existed.collect::<Vec<_>>(), [Some(true), None, Some(false)]);
    assert_eq!(stored.bytes, 3);

    let row = stored.text_row(stored.base(&key("a"), "").unwrap().0, &key("a"));
    rows.run(&publish("a", "fixed").command());
    assert_eq!(rows.0.get(&row), Some(&Row::Text("old".into())));
    propose(&mut rows, "2", vec![publish("b", "x")], &["1"]);
    assert_eq!(rows.0.get(&row), None);
}

#[test]
fn a_proposal_of_the_previous_release_gets_no_base() {
    let mut rows = MemoryRows::default();
    rows.run(&publish("a", "old").command());
    let command = serde_json::json!({
        "Propose": {"id": "1", "edits": [publish("a", "new")], "bytes": 3, "replaces": [], "forget": []},
    });
    run(&mut rows, serde_json::from_value(command).unwrap());
    let stored = proposal::waiting(&rows, "1").unwrap().unwrap();
    assert!(!serde_json::to_string(&stored).unwrap().contains("base"));
}

#[test]
fn an_approval_keeps_a_newer_description_unless_the_author_has_edited_it() {
    let describe = |text: &str| edit("a", ConfigOp::Annotate { description: Some(text.into()), tags: None });
    for (proposed, expected) in [("old", "newer"), ("own", "own")] {
        let mut with_content = publish("a", "2");
        if let ConfigOp::Publish { metadata, .. } = &mut with_content.op {
            metadata.description = Some(proposed.into());
        }
        for own in [with_content, describe(proposed)] {
            let mut rows = MemoryRows::default();
            rows.run(&publish("a", "1").command());
            rows.run(&describe("old").command());
            propose(&mut rows, "1", vec![own], &[]);
            rows.run(&describe("newer").command());
            assert_eq!(approve(&mut rows, "1"), Reply::Done);
            let formal = config::read_config(&rows, &key("a")).unwrap().unwrap().formal.unwrap();
            assert_eq!(formal.annotations.unwrap().description.as_deref(), Some(expected));
        }
    }
}

#[test]
fn the_audit_entry_of_a_proposal_names_each_configuration_once() {
    let names = |rows: &MemoryRows, command| {
        let Ok((changes, omitted)) =
            crate::persist::describe(rows, &Command::ConfigChange(Box::new(command)));
        (Vec::from_iter(changes.iter().filter_map(crate::access::audit::ResourceChange::config)), omitted)
    };
    let proposal = |count: usize| ChangeCommand::Propose {
        id: "p".into(),
        author_names: Vec::new(),
        edits: (0..count).map(|number| publish(&number.to_string(), "a")).collect(),
        bytes: 0,
        replaces: Vec::new(),
        forget: Vec::new(),
        keeps_bases: true,
    };
    let rows = MemoryRows::default();
    assert_eq!(names(&rows, proposal(3)), (["0", "1", "2"].map(key).to_vec(), 0));
    let (listed, omitted) = names(&rows, proposal(25));
    assert_eq!((listed.len(), omitted), (20, 5));
}
