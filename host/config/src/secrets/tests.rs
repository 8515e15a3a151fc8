use crate::admission::{Purpose, Run};
use crate::change::Edit;
use crate::keyring::tests::key;
use crate::tests::test_service;
use crate::{
    Author, ConfigService, Keyring, PollClient, Publication, PublishError, ReadError, SecretError,
    WatchedConfig, md5_of,
};
use muster_core::access::{AnonymousAccess, Principal};
use muster_core::config::{
    ConfigKey, ConfigOp, ExpectedVersion, GrayRule, MAX_SECRET_BYTES, ProposedChange, PublishMetadata,
};
use muster_core::persist::{Reply, Row, RowKey};
use std::sync::Arc;

fn name() -> ConfigKey {
    ConfigKey::new("", "G", "cipher-db")
}

fn use_keys(configs: &ConfigService, keys: &[u8], has_rule: bool) {
    let rules = has_rule.then(muster_core::base::scope::Scope::cipher_names).into_iter().collect();
    configs.index().set_keyring(Keyring { keys: keys.iter().copied().map(key).collect(), rules });
}

fn publication(content: &str) -> Publication {
    Publication {
        key: name(),
        content: content.into(),
        metadata: PublishMetadata::default(),
        gray: None,
        cas_md5: None,
    }
}

async fn publish(configs: &ConfigService, content: &str) -> Result<(), PublishError> {
    configs.publish(publication(content), Author::default()).await.map(drop)
}

async fn read(configs: &ConfigService) -> Result<String, ReadError> {
    Ok(configs.version(&name(), "").await?.unwrap().content().to_string())
}

async fn propose(configs: &ConfigService, content: &str) -> Arc<ProposedChange> {
    let (change, author) = (Edit::from(publication(content)).into(), Author::new(Some("ann"), ""));
    let admitted =
        configs.admit(change, &author, Purpose::Propose, Run::Real).await.unwrap().accept().unwrap();
    configs.index().proposals().get(&configs.propose(admitted, &author).await.unwrap()).unwrap()
}

async fn stored(configs: &ConfigService) -> String {
    match configs.store.get(&RowKey::ConfigContent(name(), String::new())).await.unwrap() {
        Some(Row::Text(text)) => text,
        other => unreachable!("{other:?}"),
    }
}

#[tokio::test]
async fn a_secret_of_any_allowed_size_is_stored_encrypted_and_read_back() {
    let (_dir, configs) = test_service().await;
    use_keys(&configs, &[1], true);
    let contents = ["password=1".to_owned(), "=".repeat(MAX_SECRET_BYTES)];
    for content in &contents {
        publish(&configs, content).await.unwrap();
        assert!(read(&configs).await.unwrap() == *content);
        assert!(!stored(&configs).await.contains(&content[..10]));
        let served = configs.index().get(&name()).unwrap().formal.clone().unwrap();
        assert_eq!((served.md5, served.size), (md5_of(content), content.len() as u64));
    }
    let (number, record) = configs.history(&name(), 0, 1).await.unwrap().records.remove(0);
    assert_eq!(record.version.md5, md5_of(&contents[0]));
    assert_eq!(configs.history_content(&name(), number).await.unwrap().unwrap().1, contents[0]);
    let refused = publish(&configs, &"x".repeat(MAX_SECRET_BYTES + 1)).await;
    assert!(matches!(refused, Err(PublishError::Secret(SecretError::TooLarge))), "{refused:?}");
}

#[tokio::test]
async fn conditions_use_the_md5_of_the_plain_text() {
    let (_dir, configs) = test_service().await;
    use_keys(&configs, &[1], true);
    publish(&configs, "a").await.unwrap();
    let cas = async |expected: &str, content: &str| {
        let cas_md5 = Some(md5_of(expected).to_string());
        configs.publish(Publication { cas_md5, ..publication(content) }, Author::default()).await
    };
    cas("a", "b").await.unwrap();
    assert!(matches!(cas("a", "c").await, Err(PublishError::Conflict)));
    let remove = async |expected: &str| {
        let expected = vec![ExpectedVersion { name: "".into(), md5: Some(md5_of(expected)), rule: None }];
        let edit = Edit { expected, ..Edit::new(name(), ConfigOp::Remove { gray: None }) };
        configs.apply(edit.into(), Author::default()).await
    };
    assert!(matches!(remove("a").await, Err(PublishError::VersionConflict)));
    remove("b").await.unwrap();
}

#[tokio::test]
async fn without_its_key_a_secret_is_an_error_and_listeners_wait() {
    let (_dir, configs) = test_service().await;
    use_keys(&configs, &[1], true);
    publish(&configs, "a").await.unwrap();
    read(&configs).await.unwrap();
    let watched = [WatchedConfig { key: name(), md5: md5_of("older").to_string() }];

    use_keys(&configs, &[], false);
    let error = read(&configs).await.unwrap_err().to_string();
    assert!(error.contains(key(1).fingerprint()), "{error}");
    assert!(configs.index().outdated(&PollClient::default(), &watched).is_empty());
    assert!(matches!(publish(&configs, "b").await, Err(PublishError::Secret(SecretError::NoKey))));
    assert_eq!(configs.encryption_status().unwrap().missing_keys, [key(1).fingerprint()]);
    assert!(configs.store.corruption().is_none());

    use_keys(&configs, &[2, 1], false);
    assert_eq!(configs.index().outdated(&PollClient::default(), &watched), [0]);
    assert_eq!(read(&configs).await.unwrap(), "a");

    use_keys(&configs, &[2], false);
    publish(&configs, "replaced").await.unwrap();
    assert_eq!(read(&configs).await.unwrap(), "replaced");
}

#[tokio::test]
async fn a_secret_stays_one_without_a_rule_and_after_its_deletion() {
    let (_dir, configs) = test_service().await;
    use_keys(&configs, &[1], true);
    publish(&configs, "a").await.unwrap();
    use_keys(&configs, &[1], false);
    configs.remove(name(), None, Author::default()).await.unwrap();
    publish(&configs, "restored").await.unwrap();
    assert_ne!(stored(&configs).await, "restored");

    // As proposed by a member that lags.
    let (md5, metadata) = (md5_of("b"), Box::default());
    let plain = ConfigOp::Publish { content: "b".into(), md5, metadata, gray: None, expected_md5: None };
    let reply = configs.store.propose(configs.edit(name(), plain, Author::default()).command()).await;
    assert_eq!(reply.unwrap(), Reply::Conflict);
}

#[tokio::test]
async fn encrypting_again_keeps_the_metadata_and_a_proposal() {
    let (_dir, configs) = test_service().await;
    let metadata = PublishMetadata { description: Some("notes".into()), ..PublishMetadata::default() };
    configs.publish(Publication { metadata, ..publication("a") }, Author::default()).await.unwrap();
    use_keys(&configs, &[1], true);
    let beta = Publication { gray: GrayRule::beta("127.0.0.9"), ..publication("beta") };
    configs.publish(beta, Author::default()).await.unwrap();
    propose(&configs, "b").await;
    let before = configs.index().get(&name()).unwrap();

    use_keys(&configs, &[2, 1], true);
    let progress = configs.encrypt_outdated(&Author::new(Some("admin"), "")).await.unwrap();
    assert_eq!((progress.encrypted, progress.were_plain, progress.remaining), (2, 1, 0), "{progress:?}");
    let after = configs.index().get(&name()).unwrap();
    assert!(
        before
            .versions()
            .map(|(_, version)| version.md5)
            .eq(after.versions().map(|(_, version)| version.md5))
    );
    let [old, new] = [&before, &after].map(|config| config.formal.clone().unwrap());
    assert_eq!((new.annotations, new.user, new.modified), (old.annotations, old.user, old.modified));

    let report = configs.encryption_report().await.unwrap();
    let counts = report.keys.iter().map(|key| key.contents).chain([report.plain]);
    let counts: Vec<_> = counts.map(|one| [one.versions, one.proposals, one.history_records]).collect();
    assert_eq!(counts, [[2, 1, 3], [0, 0, 0], [0, 0, 0]], "history: only the two creations and the base");
}

#[tokio::test]
async fn a_large_content_is_encrypted_and_its_history_stays_readable() {
    let (_dir, configs) = test_service().await;
    let content = "x".repeat(MAX_SECRET_BYTES);
    publish(&configs, &content).await.unwrap();
    for keys in [[1, 1], [2, 1]] {
        use_keys(&configs, &keys, true);
        assert_eq!(configs.encrypt_outdated(&Author::default()).await.unwrap().encrypted, 1);
        assert!(read(&configs).await.unwrap() == content);
    }
    for (number, _) in configs.history(&name(), 0, 10).await.unwrap().records {
        assert!(configs.history_content(&name(), number).await.unwrap().unwrap().1 == content);
    }
}

#[tokio::test]
async fn a_data_key_does_not_end_the_encryption() {
    let (_dir, configs) = test_service().await;
    use_keys(&configs, &[1], true);
    let metadata = PublishMetadata { encrypted_key: " ".into(), ..PublishMetadata::default() };
    configs.publish(Publication { metadata, ..publication("a") }, Author::default()).await.unwrap();
    assert_ne!(stored(&configs).await, "a");
    use_keys(&configs, &[2, 1], true);
    assert_eq!(configs.encrypt_outdated(&Author::default()).await.unwrap().encrypted, 1);
    assert_eq!(read(&configs).await.unwrap(), "a");
    assert_eq!(&*configs.index().get(&name()).unwrap().formal.as_ref().unwrap().encrypted_key, " ");
}

#[tokio::test]
async fn a_proposal_in_plain_text_is_published_only_once_it_is_encrypted() {
    let (_dir, configs) = test_service().await;
    let principal = Principal::anonymous(AnonymousAccess::CLIENTS);
    let user = |name| Author::of(&principal, Some(name), "");
    let plain = propose(&configs, "a").await;
    use_keys(&configs, &[1], true);
    let refused = configs.approve(&plain, &user("bob"), None).await;
    assert!(matches!(refused, Err(PublishError::Secret(SecretError::PlainProposal))), "{refused:?}");
    let progress = configs.encrypt_outdated(&Author::default()).await.unwrap();
    assert_eq!((progress.records, progress.remaining), (1, 0), "{progress:?}");
    configs.approve(&configs.index().proposals().get(&plain.id).unwrap(), &user("bob"), None).await.unwrap();
    assert_eq!(read(&configs).await.unwrap(), "a");
    assert_ne!(stored(&configs).await, "a");
}

#[tokio::test]
async fn only_another_plain_text_supersedes_a_proposed_secret_and_it_stays_encrypted() {
    let (_dir, configs) = test_service().await;
    use_keys(&configs, &[1], true);
    publish(&configs, "a").await.unwrap();
    let proposal = propose(&configs, "password=1").await;
    for (content, has_ended) in [("a", false), ("b", true)] {
        publish(&configs, content).await.unwrap();
        assert_eq!(configs.index().proposals().get(&proposal.id).unwrap().decision.is_some(), has_ended);
    }
    let row = configs.store.get(&proposal.text_row(0, &name())).await.unwrap();
    assert!(matches!(row, Some(Row::Text(text)) if !text.contains("password")));
    assert_eq!(configs.proposed_text(&proposal, 0).await.unwrap().unwrap(), "password=1");
}

#[tokio::test]
async fn the_base_of_a_proposal_is_encrypted_and_rotated_with_its_secret() {
    let (_dir, configs) = test_service().await;
    publish(&configs, "password=1").await.unwrap();
    let id = propose(&configs, "password=2").await.id.clone();
    for keys in [&[1][..], &[2, 1]] {
        use_keys(&configs, keys, true);
        assert_eq!(configs.encrypt_outdated(&Author::default()).await.unwrap().remaining, 0);
    }
    use_keys(&configs, &[2], true);
    let proposal = configs.index().proposals().get(&id).unwrap();
    let (position, base) = proposal.base(&name(), "").unwrap();
    assert_ne!(base.version.md5, md5_of("password=1"));
    let row = configs.store.get(&proposal.text_row(position, &name())).await.unwrap();
    assert!(matches!(row, Some(Row::Text(text)) if !text.contains("password")));
    assert_eq!(configs.base_text(&proposal, &name(), "").await.unwrap().unwrap(), "password=1");
}
