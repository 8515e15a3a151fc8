//! Reports stored content that does not match its MD5 as corruption.

use crate::{md5_of, version_of};
use muster_core::config::ConfigKey;
use muster_core::persist::{Row, RowKey};
use muster_raft::{GetError, Store};

/// Checks the content of the gray version `gray` of `key`, or of the formal one if that is empty, against its
/// MD5.
///
/// A reader that compares the index with the store also sees a mismatch while a publication is being applied.
/// This reads both rows atomically, so a mismatch here is corruption.
pub(crate) async fn verify_content(store: &Store, key: &ConfigKey, gray: &str) -> Result<(), GetError> {
    let keys = vec![RowKey::Config(key.clone()), RowKey::ConfigContent(key.clone(), gray.to_owned())];
    let key = key.to_string();
    let gray = gray.to_owned();
    let check = move |rows: Vec<Option<Row>>| match &rows[..] {
        [Some(Row::Config(config)), Some(Row::Text(content))]
            if version_of(config, &gray).is_some_and(|version| version.md5 != md5_of(content)) =>
        {
            Err(format!("the content of configuration {key:?} does not match its MD5"))
        }
        _ => Ok(()),
    };
    store.verify(keys, Box::new(check)).await
}

/// Checks the content of history record `number` against its MD5. A record may have been stored
/// without its content.
///
/// The rows are read atomically, because encrypting a record changes both.
pub(crate) async fn verify_history(store: &Store, key: &ConfigKey, number: u64) -> Result<(), GetError> {
    let keys = vec![
        RowKey::HistoryLocator(number),
        RowKey::History(key.clone(), number),
        RowKey::HistoryContent(number),
    ];
    let check = move |rows: Vec<Option<Row>>| {
        let (record, content) = match &rows[..] {
            [Some(Row::Appended(appended)), _, Some(Row::Text(content))] => (&appended.record, content),
            [_, Some(Row::History(record)), Some(Row::Text(content))] => (&**record, content),
            _ => return Ok(()),
        };
        if !content.is_empty() && md5_of(content) != record.version.md5 {
            return Err(format!("the content of history record {number} does not match its MD5"));
        }
        Ok(())
    };
    store.verify(keys, Box::new(check)).await
}

#[cfg(test)]
mod tests {
    use crate::tests::test_service;
    use crate::{Author, ConfigService, ReadError, md5_of};
    use muster_core::config::{ConfigKey, ConfigOp, ConfigReader};

    /// Stores content with a mismatching MD5, as an earlier release did when it copied corrupt data.
    async fn publish_with_wrong_md5(configs: &ConfigService) -> ConfigKey {
        let (key, md5) = (ConfigKey::new("", "G", "app"), md5_of("a: 1"));
        let op = ConfigOp::Publish {
            content: "a: 3".into(),
            md5,
            metadata: Box::default(),
            gray: None,
            expected_md5: None,
        };
        configs.store.propose(configs.edit(key.clone(), op, Author::default()).command()).await.unwrap();
        key
    }

    #[tokio::test]
    async fn content_with_a_wrong_md5_is_corruption() {
        let (_dir, configs) = test_service().await;
        let key = publish_with_wrong_md5(&configs).await;
        assert!(matches!(configs.read(&key, ConfigReader::default()).await, Err(ReadError::Get(_))));
        assert!(configs.store.corruption().unwrap().description.contains("does not match its MD5"));
    }

    #[tokio::test]
    async fn a_history_record_with_a_wrong_md5_is_corruption() {
        let (_dir, configs) = test_service().await;
        let key = publish_with_wrong_md5(&configs).await;
        let (number, _) = configs.history(&key, 0, 1).await.unwrap().records[0];
        assert!(matches!(configs.history_content(&key, number).await, Err(ReadError::Get(_))));
        assert!(configs.store.corruption().unwrap().description.contains("history record"));
    }
}
