//! `muster config rollback`.

use super::content::{REMOVED_KEY_WARNING, deleted, fetch_record, propose_deletion, publish};
use super::write::{self, PublishArgs};
use super::{ConfigKeyArgs, list};
use crate::{Failure, print_line, warn};
use muster_api::common::Verbatim;
use muster_api::configs::{ConfigExtInfo, ConfigPublishType, ConfigRecordDetail, ConfigRecordOperation, PublishConfig};

/// Republishes the content and metadata from before change `number`, or deletes what it created.
pub(super) async fn roll_back(config: &ConfigKeyArgs, number: u64, how: &PublishArgs) -> Result<(), Failure> {
    let ConfigRecordDetail { record, content, encrypted_data_key, ext_info, .. } =
        fetch_record(config, number).await?.data;
    if record.publish_type == ConfigPublishType::Gray {
        return Err(Failure::failed(
            "cannot roll back a change to a beta release: publish it again or delete it",
        ));
    }
    if record.op_type == ConfigRecordOperation::Insert {
        return undo_creation(config, number, how).await;
    }
    let ext_info: ConfigExtInfo = serde_json::from_str(&ext_info).unwrap_or_default();
    let request = PublishConfig {
        config: config.params(),
        content: Verbatim(content.into()),
        kind: Some(record.basic.kind),
        encrypted_data_key: Some(encrypted_data_key.into()),
        app_name: Some(record.basic.app_name.into()),
        // Omitting the field would keep the current tags.
        config_tags: Some(ext_info.config_tags.unwrap_or_default()),
        desc: ext_info.description,
        usage: ext_info.usage,
        effect: ext_info.effect,
        schema: ext_info.schema,
        ..PublishConfig::default()
    };
    let done = format!("Restored {config} to its content before change {number}");
    publish(config, request, how, &done, None).await?;
    warn(REMOVED_KEY_WARNING);
    Ok(())
}

/// Deletes the configuration that change `number` created, unless it has changed since.
async fn undo_creation(config: &ConfigKeyArgs, number: u64, how: &PublishArgs) -> Result<(), Failure> {
    let numbers = list::formal_changes(config).await?.into_iter().map(|(number, _)| number);
    // A record holds the content that its change replaced, so the next one holds the first version.
    if let Some(next) = numbers.filter(|other| *other > number).min() {
        return Err(Failure::failed(format!(
            "change {number} created {config}, so rolling it back would delete the configuration and its \
             later changes. Nothing was changed. To restore the content of change {number}, roll \
             back change {next}; to delete it, use `muster config delete {}`",
            config.arguments()
        )));
    }
    if let Some(note) = &how.propose {
        return propose_deletion(config, note.clone()).await;
    }
    write::remove(&config.scope.server, config.params(), how.terms()).await?;
    print_line(&deleted(config).await);
    Ok(())
}
