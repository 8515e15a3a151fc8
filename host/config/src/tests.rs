use super::*;
use crate::texts::LONG;
use muster_core::Millis;
use muster_core::config::{ConfigKey, Given, Kind, SyntaxCheck};
use muster_core::persist::{Change, Row, RowKey};
use muster_raft::{Feed, Follow, RaftOptions};
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::mpsc;

pub(super) async fn centre() -> (TempDir, Configs) {
    let folder = tempfile::tempdir().unwrap();
    let index = Arc::new(Index::default());
    let options = RaftOptions { path: folder.path().join("muster.redb"), ..RaftOptions::default() };
    let feed = Feed { naming: mpsc::channel(16).0, configurations: Some(index.clone()) };
    let (store, rows) = Store::open(options, feed).await.unwrap();
    assert!(rows.all().await.unwrap().is_empty());
    (folder, Configs::new(index, store, Clock::system(), Options::default()))
}

fn key() -> ConfigKey {
    ConfigKey::new("", "G", "app.yaml")
}

fn text(text: &str) -> Publication {
    Publication { key: key(), text: text.into(), given: Given::default(), gray: None, only_if: None }
}

fn watched(md5: &str) -> Vec<Watched> {
    vec![Watched { key: key(), md5: md5.into() }]
}

#[tokio::test]
async fn c108_what_was_published_is_read_at_once() {
    let (_folder, configs) = centre().await;
    for round in 0..50 {
        let new = format!("round: {round}\r\n\u{1F600}\n");
        configs.publish(text(&new), Author::default()).await.unwrap();
        let found = configs.read(&key(), Reader::default()).await.unwrap().unwrap();
        assert_eq!((&**found.text(), found.version().unwrap().md5), (&*new, md5_of(&new)));
        assert_eq!(found.version().unwrap().kind, Kind::Text);
    }
    configs.remove(key(), None, Author::default()).await.unwrap();
    assert!(configs.read(&key(), Reader::default()).await.unwrap().is_none());
    let past = configs.past(&key(), 0, 2).await.unwrap();
    assert_eq!((past.total, past.records.len()), (51, 2));
    let (_, deleted) = configs.past_text(&key(), past.records[0].0).await.unwrap().unwrap();
    assert!(deleted.starts_with("round: 49"), "{deleted}");
    assert_eq!(configs.past_owner(past.records[0].0).await.unwrap(), Some(key()));
}

#[tokio::test]
async fn a_record_that_was_appended_is_not_given_under_another_name() {
    let (_folder, configs) = centre().await;
    configs.publish(text("one"), Author::default()).await.unwrap();
    let (number, past) = configs.past(&key(), 0, 1).await.unwrap().records.remove(0);
    assert!(matches!(configs.store.get(&RowKey::PastPlace(number)).await, Ok(Some(Row::Appended(_)))));
    assert_eq!(configs.past_text(&key(), number).await.unwrap(), Some((past, "one".into())));
    assert_eq!(configs.past_text(&ConfigKey::new("other", "G", "app.yaml"), number).await.unwrap(), None);
    assert_eq!(configs.past_owner(number).await.unwrap(), Some(key()));
}

#[tokio::test]
async fn a_text_that_is_not_what_its_type_says_is_pointed_at_or_refused() {
    let (_folder, mut configs) = centre().await;
    let json =
        || Publication { given: Given { kind: Some(Kind::Json), ..Given::default() }, ..text("{\n  a}") };
    let mistake = configs.publish(json(), Author::default()).await.unwrap().unwrap();
    assert_eq!((mistake.line, mistake.column), (2, 3));
    let again = Publication { given: Given::default(), ..json() };
    assert!(configs.publish(again, Author::default()).await.unwrap().is_some(), "it is still JSON");
    configs.options.syntax.otherwise = SyntaxCheck::Refuse;
    let long = Publication { text: format!("{{\"a\": \"{}\"", "x".repeat(2 * LONG)), ..json() };
    for wrong in [json(), long] {
        let refused = configs.publish(wrong, Author::default()).await.unwrap_err();
        assert!(refused.to_string().starts_with("the content is not valid json: line "), "{refused}");
    }
    let secret = Given { kind: Some(Kind::Json), encrypted_key: "k".into(), ..Given::default() };
    assert_eq!(
        configs.publish(Publication { given: secret, ..json() }, Author::default()).await.unwrap(),
        None
    );
}

#[tokio::test]
async fn c035_of_two_that_ask_for_the_same_version_one_succeeds() {
    let (_folder, configs) = centre().await;
    configs.publish(text("a"), Author::default()).await.unwrap();
    let only_if = Some(md5_of("a").to_string());
    let both = ["b", "c"]
        .map(|new| configs.publish(Publication { only_if: only_if.clone(), ..text(new) }, Author::default()));
    let [one, other] = both;
    let (one, other) = tokio::join!(one, other);
    assert!(one.is_ok() != other.is_ok(), "{one:?} {other:?}");
}

#[tokio::test]
async fn c063_c064_c066_whoever_waits_is_told_of_changes_and_of_nothing_else() {
    let (_folder, configs) = centre().await;
    let index = configs.index().clone();
    let wait = |md5: String, most| {
        let index = index.clone();
        #[allow(clippy::disallowed_methods, reason = "awaited by the test")]
        tokio::spawn(async move { index.wait(Asker::default(), watched(&md5), most).await })
    };
    let soon = Duration::from_millis(50);
    assert!(wait(String::new(), soon).await.unwrap().is_empty(), "there is none, and the client has none");

    let waiting = wait(String::new(), Duration::from_secs(60));
    while index.listening(&key()).is_empty() {
        tokio::task::yield_now().await;
    }
    configs.publish(text("a"), Author::default()).await.unwrap();
    assert_eq!(waiting.await.unwrap(), [0]);
    assert!(index.listening(&key()).is_empty());

    let same = wait(md5_of("a").to_string(), Duration::from_millis(300));
    while index.listening(&key()).is_empty() {
        tokio::task::yield_now().await;
    }
    configs.publish(text("a"), Author::default()).await.unwrap();
    assert!(same.await.unwrap().is_empty(), "the text is the same");
}

#[tokio::test]
async fn a_node_that_goes_down_lets_everybody_go() {
    let (_folder, configs) = centre().await;
    configs.index().close();
    let hour = Duration::from_secs(3600);
    assert!(configs.index().wait(Asker::default(), watched(""), hour).await.is_empty());
}

#[test]
fn lists_are_in_the_order_of_their_ids() {
    let index = Index::default();
    let version = Version {
        md5: md5_of("x"),
        size: 1,
        kind: Kind::Text,
        modified: Millis(0),
        app: "".into(),
        encrypted_key: "".into(),
        user: None,
        ip: "".into(),
        notes: None,
    };
    for id in [3, 1, 2] {
        let config = Config {
            id,
            created: Millis(0),
            formal: Some(version.clone()),
            gray: [].into(),
            appended: vec![],
        };
        let key = RowKey::Config(ConfigKey::new("dev", "G", &id.to_string()));
        index.changed(vec![Change { key, row: Some(Row::Config(Box::new(config))) }]);
    }
    let (total, page) = index.list("dev", 1..2);
    assert_eq!((total, page.len(), page[0].1.id, index.list("other", 0..9).0), (3, 1, 2, 0));
    let (_, found) = index.list("dev", 0..usize::MAX);
    assert_eq!(found.iter().map(|(_, config)| config.id).collect::<Vec<_>>(), [1, 2, 3]);
    assert_eq!(index.counts()["dev"], 3);
    assert_eq!(index.by_ids(&[2, 99].into()), [ConfigKey::new("dev", "G", "2")]);
}
