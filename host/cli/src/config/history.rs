//! `muster config history`.

use super::{ConfigKeyArgs, list};
use crate::Failure;
use crate::output::{OutputArgs, date, rows};
use muster_api::configs::{ConfigBasicInfo, ConfigPublishType, ConfigRecord, ConfigRecordOperation};

/// Shown for an MD5 that the records do not reveal.
const UNKNOWN: &str = "unknown";

pub(super) async fn print(config: &ConfigKeyArgs, output: OutputArgs) -> Result<(), Failure> {
    let records = list::history_records(config).await?;
    if output.print(&records.json)? {
        return Ok(());
    }
    let namesakes = list::in_all_groups(config).await?;
    let current = namesakes.iter().find(|item| item.group_name == config.group());
    let header = ["ID", "ACTION", "TIME", "USER", "SOURCE", "MD5 BEFORE", "MD5 AFTER"];
    rows(header, to_rows(&records.data, current).into_iter());
    Ok(())
}

/// Formats `records`, which are sorted newest first.
///
/// The record of a creation has the new MD5, and the others have the previous one. So the result of an update is in
/// the next record, or else it is the `current` version.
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
