//! `muster config rollback`.

use super::content::{REMOVED_KEY_WARNING, deleted, fetch_record, propose_deletion, publish};
use super::write::{self, PublishArgs};
use super::{ConfigKeyArgs, history, list};
use crate::{Failure, eprint_line, print_line, warn};
use muster_api::common::Verbatim;
use muster_api::configs::{
    ConfigExtInfo, ConfigPublishType, ConfigRecordDetail, ConfigRecordOperation, ConfigTerms, PublishConfig,
};
use muster_base::escape;
use std::io::{self, IsTerminal};

/// Maximum number of later changes that are named.
const MAX_NAMED: usize = 10;

/// Republishes the content and metadata from before change `number`, or deletes what it created.
pub(super) async fn roll_back(
    config: &ConfigKeyArgs,
    number: u64,
    yes: bool,
    how: &PublishArgs,
) -> Result<(), Failure> {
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
    let state = write::read_state(&config.scope.server, config.params()).await?;
    let is_restored = state.content.as_deref() == Some(&*content);
    let later = if is_restored { Vec::new() } else { history::later_changes(config, number).await? };
    let undone = name_changes(&later);
    let mut cas_md5 = None;
    if !later.is_empty() {
        warn(format!("rolling back change {number} also undoes {undone}:"));
        later.iter().take(MAX_NAMED).for_each(|(_, text)| eprint_line(&format!("  {}", escape::line(text))));
        if !yes && how.propose.is_none() && is_interactive() {
            confirm()?;
            // The answer does not cover a change that was made meanwhile.
            cas_md5 = write::formal(&state).map(|version| version.md5.clone());
        }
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
        cas_md5,
        ..PublishConfig::default()
    };
    let done = format!("Restored {config} to its content before change {number}");
    publish(config, request, how, &done, None).await?;
    if !later.is_empty() {
        let effect = if how.propose.is_some() { "Its approval also undoes" } else { "This also undid" };
        print_line(&format!("{effect} {undone}."));
    }
    warn(REMOVED_KEY_WARNING);
    Ok(())
}

fn name_changes(later: &[(u64, String)]) -> String {
    let ids: Vec<_> = later.iter().take(MAX_NAMED).map(|(id, _)| id.to_string()).collect();
    let ids = ids.join(", ");
    match later.len() {
        1 => format!("the later change {ids}"),
        ..=MAX_NAMED => format!("the later changes {ids}"),
        count => format!("the later changes {ids} and {} more", count - MAX_NAMED),
    }
}

fn is_interactive() -> bool {
    io::stdin().is_terminal() && io::stdout().is_terminal() && io::stderr().is_terminal()
}

fn confirm() -> Result<(), Failure> {
    eprint_line("Roll back anyway? [y/N]");
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).map_err(Failure::failed)?;
    match answer.trim().to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err(Failure::failed(
            "nothing was changed; to keep the later changes, correct the content with `muster config set`",
        )),
    }
}

/// Deletes the configuration that change `number` created, unless it has changed since.
async fn undo_creation(config: &ConfigKeyArgs, number: u64, how: &PublishArgs) -> Result<(), Failure> {
    // This read brings a member that lags up to date, so that its history is complete.
    let state = write::read_state(&config.scope.server, config.params()).await?;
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
    let expected_md5 = write::formal(&state).map(|version| version.md5.clone());
    write::remove(&config.scope.server, config.params(), ConfigTerms { expected_md5, ..how.terms() }).await?;
    print_line(&deleted(config).await);
    Ok(())
}
