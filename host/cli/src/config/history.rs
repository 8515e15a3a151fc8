//! `muster config history`.

use super::{ConfigKeyArgs, list};
use crate::Failure;
use crate::output::{OutputArgs, date, rows};
use muster_api::configs::{
    ConfigBasicInfo, ConfigChange, ConfigPublishType, ConfigRecord, ConfigRecordOperation, ListConfigChanges,
};
use serde_json::json;
use std::collections::HashMap;

/// The most changes whose comments a node lists.
const MAX_CHANGES: usize = 5_000;
/// Shown for what the records do not reveal.
const UNKNOWN: &str = "unknown";

pub(super) async fn print(config: &ConfigKeyArgs, output: OutputArgs) -> Result<(), Failure> {
    let mut records = list::history_records(config).await?;
    let changes = changes(config).await?;
    for json in records.json.as_array_mut().into_iter().flatten() {
        if let Some(change) = json["id"].as_str().and_then(|id| changes.get(id)) {
            json["comment"] = json!(change.comment);
            json["approver"] = json!(change.approver);
            json["emergency"] = change.emergency.into();
        }
    }
    if output.print(&records.json)? {
        return Ok(());
    }
    let namesakes = list::in_all_groups(config).await?;
    let current = namesakes.iter().find(|item| item.group_name == config.scope.group());
    let header = ["ID", "ACTION", "TIME", "USER", "SOURCE", "MD5 BEFORE", "MD5 AFTER", "COMMENT"];
    let table = to_rows(&records.data, current).into_iter().zip(&records.data).map(|(mut row, record)| {
        row.push(match changes.get(&record.basic.id) {
            Some(change) => remark(change),
            None if changes.len() == MAX_CHANGES => UNKNOWN.to_owned(),
            None => String::new(),
        });
        row
    });
    rows(&header, table);
    Ok(())
}

/// Returns the newest changes by ID. They have the comments, which Nacos's records lack.
async fn changes(config: &ConfigKeyArgs) -> Result<HashMap<String, ConfigChange>, Failure> {
    let request = ListConfigChanges { config: config.params(), limit: Some(MAX_CHANGES) };
    let changes = config.scope.server.call(&request).await?.data.items;
    Ok(changes.into_iter().map(|change| (change.id.clone(), change)).collect())
}

/// Describes the changes for all clients that were made after change `number`, newest first.
pub(super) async fn later_changes(
    config: &ConfigKeyArgs,
    number: u64,
) -> Result<Vec<(u64, String)>, Failure> {
    let describe = |change: ConfigChange| {
        let id = change.id.parse().ok().filter(|id| *id > number && change.version.is_empty())?;
        let by = change.user.as_ref().map(|user| format!(" by {user}")).unwrap_or_default();
        let remark = remark(&change);
        let separator = if remark.is_empty() { "" } else { ": " };
        Some((id, format!("change {id}{by}, {}{separator}{remark}", date(change.at))))
    };
    let mut later: Vec<_> = changes(config).await?.into_values().filter_map(describe).collect();
    later.sort_unstable_by(|one, other| other.cmp(one));
    Ok(later)
}

fn remark(change: &ConfigChange) -> String {
    let how = if change.emergency { "emergency approval" } else { "approved" };
    let approver = change.approver.as_ref().map(|user| format!(" ({how} by {user})")).unwrap_or_default();
    format!("{}{approver}", change.comment.as_deref().unwrap_or_default()).trim_start().to_owned()
}

/// Formats `records`, which are sorted newest first.
///
/// The record of a creation has the new MD5, and the others have the previous one.
/// So the result of an update is in the next record, or else it is the `current` version.
fn to_rows(records: &[ConfigRecord<'_>], current: Option<&ConfigBasicInfo<'_>>) -> Vec<Vec<String>> {
    let is_formal = |record: &ConfigRecord<'_>| record.publish_type == ConfigPublishType::Formal;
    // A later version was published after the records were read, or its record is gone.
    let newest = records.iter().find(|record| is_formal(record)).map(|record| record.basic.create_time);
    let mut successor =
        current.filter(|current| Some(current.modify_time) <= newest).map(|current| &*current.md5);
    let mut table = Vec::new();
    for record in records {
        let md5 = &*record.basic.md5;
        // The records of beta releases do not say which release they belong to.
        let (suffix, result) = if is_formal(record) {
            let previous = (record.op_type != ConfigRecordOperation::Insert).then_some(md5);
            ("", std::mem::replace(&mut successor, previous))
        } else {
            (" beta", None)
        };
        let (action, before, after) = match record.op_type {
            ConfigRecordOperation::Insert => ("created", "-", md5),
            ConfigRecordOperation::Update => ("updated", md5, result.unwrap_or(UNKNOWN)),
            ConfigRecordOperation::Delete => ("deleted", md5, "-"),
            ConfigRecordOperation::Unknown => (UNKNOWN, UNKNOWN, UNKNOWN),
        };
        table.push(vec![
            record.basic.id.clone(),
            format!("{action}{suffix}"),
            date(record.basic.create_time),
            record.src_user.as_deref().unwrap_or("-").to_owned(),
            record.src_ip.to_string(),
            before.to_owned(),
            after.to_owned(),
        ]);
    }
    table
}
