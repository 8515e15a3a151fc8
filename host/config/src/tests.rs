use super::*;
use crate::cache::LARGE_CONTENT_BYTES;
use futures_util::future::BoxFuture;
use muster_core::Millis;
use muster_core::config::{
    ConfigKey, ConfigType, PublishMetadata, SyntaxCheck, ValidatorBinding, ValidatorFinding, ValidatorInput,
    ValidatorMode,
};
use muster_core::persist::{Row, RowChange, RowKey};
use muster_raft::{ChangeFeed, RaftOptions, RowObserver};
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::mpsc;

pub(super) async fn test_service() -> (TempDir, ConfigService) {
    open_service(true).await
}

/// Without `bootstrap`, the store never catches up.
async fn open_service(bootstrap: bool) -> (TempDir, ConfigService) {
    let dir = tempfile::tempdir().unwrap();
    let index = Arc::new(ConfigIndex::default());
    let options = RaftOptions { path: dir.path().join("muster.redb"), bootstrap, ..RaftOptions::default() };
    let feed = ChangeFeed { naming: mpsc::channel(16).0, observer: Some(index.clone()) };
    let (store, rows) = Store::open(options, feed).await.unwrap();
    assert!(rows.all().await.unwrap().is_empty());
    (dir, ConfigService::new(index, store, Clock::system(), ConfigOptions::default()))
}

fn key() -> ConfigKey {
    ConfigKey::new("", "G", "app.yaml")
}

fn publication(content: &str) -> Publication {
    Publication {
        key: key(),
        content: content.into(),
        metadata: PublishMetadata::default(),
        gray: None,
        cas_md5: None,
    }
}

fn watched(md5: &str) -> Vec<WatchedConfig> {
    vec![WatchedConfig { key: key(), md5: md5.into() }]
}

pub(crate) fn check_syntax(configs: &ConfigService, fallback: SyntaxCheck) {
    let syntax = muster_core::config::SyntaxRules { fallback, rules: Vec::new() };
    configs.set_rules(ConfigRules { syntax, ..ConfigRules::default() });
}

#[tokio::test]
async fn c108_published_content_is_readable_immediately() {
    let (_dir, configs) = test_service().await;
    for round in 0..50 {
        let new = format!("round: {round}\r\n\u{1F600}\n");
        configs.publish(publication(&new), Author::default()).await.unwrap();
        let found = configs.read(&key(), ConfigReader::default()).await.unwrap().unwrap();
        assert_eq!((&**found.content(), found.version().unwrap().md5), (&*new, md5_of(&new)));
        assert_eq!(found.version().unwrap().kind, ConfigType::Text);
    }
    configs.remove(key(), None, Author::default()).await.unwrap();
    assert!(configs.read(&key(), ConfigReader::default()).await.unwrap().is_none());
    let history = configs.history(&key(), 0, 2).await.unwrap();
    assert_eq!((history.total, history.records.len()), (51, 2));
    let (_, deleted) = configs.history_content(&key(), history.records[0].0).await.unwrap().unwrap();
    assert!(deleted.starts_with("round: 49"), "{deleted}");
    assert_eq!(configs.history_owner(history.records[0].0).await.unwrap(), Some(key()));
}

#[tokio::test]
async fn appended_record_is_not_returned_for_another_key() {
    let (_dir, configs) = test_service().await;
    configs.publish(publication("one"), Author::default()).await.unwrap();
    let (number, record) = configs.history(&key(), 0, 1).await.unwrap().records.remove(0);
    assert!(matches!(configs.store.get(&RowKey::HistoryLocator(number)).await, Ok(Some(Row::Appended(_)))));
    assert_eq!(configs.history_content(&key(), number).await.unwrap(), Some((record, "one".into())));
    assert_eq!(
        configs.history_content(&ConfigKey::new("other", "G", "app.yaml"), number).await.unwrap(),
        None
    );
    assert_eq!(configs.history_owner(number).await.unwrap(), Some(key()));
}

#[tokio::test]
async fn syntax_error_is_reported_or_rejected() {
    let (_dir, configs) = test_service().await;
    let json = || Publication {
        // Without an extension, the type selects the syntax.
        key: ConfigKey::new("", "G", "app"),
        metadata: PublishMetadata { kind: Some(ConfigType::Json), ..PublishMetadata::default() },
        ..publication("{\n  a}")
    };
    let syntax_error = configs.publish(json(), Author::default()).await.unwrap().syntax_error.unwrap();
    assert_eq!((syntax_error.line, syntax_error.column), (2, 3));
    let again = Publication { metadata: PublishMetadata::default(), ..json() };
    assert!(
        configs.publish(again, Author::default()).await.unwrap().syntax_error.is_some(),
        "it is still JSON"
    );
    check_syntax(&configs, SyntaxCheck::Reject);
    let long =
        Publication { content: format!("{{\"a\": \"{}\"", "x".repeat(2 * LARGE_CONTENT_BYTES)), ..json() };
    for invalid in [json(), long] {
        let error = configs.publish(invalid, Author::default()).await.unwrap_err();
        assert!(error.to_string().starts_with("the content is not valid json: line "), "{error}");
    }
    let secret = PublishMetadata {
        kind: Some(ConfigType::Json),
        encrypted_key: "k".into(),
        ..PublishMetadata::default()
    };
    assert_eq!(
        configs
            .publish(Publication { metadata: secret, ..json() }, Author::default())
            .await
            .unwrap()
            .syntax_error,
        None
    );
}

/// A validator of all configurations that finds nothing.
struct AcceptAll(ValidatorMode);

impl ValidatorPlugins for AcceptAll {
    fn bindings(&self) -> Arc<[ValidatorBinding]> {
        [ValidatorBinding { mode: self.0, ..ValidatorBinding::default() }].into()
    }

    fn is_quarantined(&self, _: &str) -> bool {
        false
    }

    fn inspect<'a>(
        &'a self,
        _: &'a str,
        _: &'a ValidatorInput,
        _: bool,
    ) -> BoxFuture<'a, Result<Vec<ValidatorFinding>, String>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }
}

#[tokio::test]
async fn a_member_that_cannot_read_the_input_of_a_validator_does_not_call_the_content_invalid() {
    let (_dir, configs) = open_service(false).await;
    configs.set_validators(Arc::new(AcceptAll(ValidatorMode::Refuse)));
    let error = configs.publish(publication("a"), Author::default()).await.unwrap_err();
    assert!(matches!(error, PublishError::Read(ReadError::NotCaughtUp)), "{error}");
    assert_eq!(muster_protocols::http::error::ApiError::from(error).status(), 503);

    let (_dir, configs) = open_service(false).await;
    configs.set_validators(Arc::new(AcceptAll(ValidatorMode::Warn)));
    let (metadata, context) = Default::default();
    let findings = configs.run_validators(&key(), "a", &metadata, &context).await.unwrap().findings;
    assert!(matches!(&findings[..], [finding] if !finding.refuses), "{findings:?}");
}

#[tokio::test]
async fn c035_only_one_of_two_concurrent_cas_publishes_succeeds() {
    let (_dir, configs) = test_service().await;
    configs.publish(publication("a"), Author::default()).await.unwrap();
    let cas_md5 = Some(md5_of("a").to_string());
    let both = ["b", "c"].map(|new| {
        configs.publish(Publication { cas_md5: cas_md5.clone(), ..publication(new) }, Author::default())
    });
    let [first, second] = both;
    let (first, second) = tokio::join!(first, second);
    assert!(first.is_ok() != second.is_ok(), "{first:?} {second:?}");
}

#[tokio::test]
async fn c063_c064_c066_long_poll_wakes_only_on_changes() {
    let (_dir, configs) = test_service().await;
    let index = configs.index().clone();
    let wait = |md5: String, timeout| {
        let configs = configs.clone();
        #[allow(clippy::disallowed_methods, reason = "awaited by the test")]
        tokio::spawn(
            async move { configs.wait_for_changes(PollClient::default(), watched(&md5), timeout).await },
        )
    };
    let short = Duration::from_millis(50);
    assert!(
        wait(String::new(), short).await.unwrap().is_empty(),
        "neither the server nor the client has content"
    );

    let waiting = wait(String::new(), Duration::from_secs(60));
    while index.listeners_of(&key()).is_empty() {
        tokio::task::yield_now().await;
    }
    configs.publish(publication("a"), Author::default()).await.unwrap();
    assert_eq!(waiting.await.unwrap(), [0]);
    assert!(index.listeners_of(&key()).is_empty());

    let same = wait(md5_of("a").to_string(), Duration::from_millis(300));
    while index.listeners_of(&key()).is_empty() && !same.is_finished() {
        tokio::task::yield_now().await;
    }
    configs.publish(publication("a"), Author::default()).await.unwrap();
    assert!(same.await.unwrap().is_empty(), "the content is unchanged");
}

#[tokio::test]
async fn shutdown_releases_long_polls() {
    let (_dir, configs) = test_service().await;
    configs.index().close();
    let hour = Duration::from_secs(3600);
    assert!(configs.wait_for_changes(PollClient::default(), watched(""), hour).await.is_empty());
}

#[test]
fn search_results_are_ordered_by_id() {
    let index = ConfigIndex::default();
    let version = ConfigVersion {
        md5: md5_of("x"),
        size: 1,
        kind: ConfigType::Text,
        modified: Millis(0),
        app: "".into(),
        encrypted_key: "".into(),
        user: None,
        ip: "".into(),
        annotations: None,
        imported: false,
        seal: None,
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
        index.changed(vec![RowChange { key, row: Some(Row::Config(Box::new(config))) }]);
    }
    let (total, page) = index.list("dev", 1..2);
    assert_eq!((total, page.len(), page[0].1.id, index.list("other", 0..9).0), (3, 1, 2, 0));
    let (_, found) = index.list("dev", 0..usize::MAX);
    assert_eq!(found.iter().map(|(_, config)| config.id).collect::<Vec<_>>(), [1, 2, 3]);
    assert_eq!(index.counts()["dev"], 3);
    assert_eq!(index.by_ids(&[2, 99].into()), [ConfigKey::new("dev", "G", "2")]);
}
