//! `muster config history`.

use super::ConfigKeyArgs;
use super::list::{self, text};
use crate::output::{OutputArgs, date, rows};
use serde_json::{Value, json};

/// Shown for an MD5 that the records do not reveal.
const UNKNOWN: &str = "unknown";

pub(super) async fn print(config: &ConfigKeyArgs, output: OutputArgs) -> Result<(), String> {
    let records = list::history_records(config).await?;
    if output.print(&json!(records))? {
        return Ok(());
    }
    let namesakes = list::in_all_groups(config).await?;
    let current = namesakes.iter().find(|item| item["groupName"] == config.group());
    let header = ["ID", "ACTION", "TIME", "USER", "SOURCE", "MD5 BEFORE", "MD5 AFTER"];
    rows(header, to_rows(&records, current).into_iter());
    Ok(())
}

/// Formats `records`, which are sorted newest first.
///
/// The record of a creation has the new MD5, and the others have the previous one. So the result of an update is in
/// the next record, or else it is the `current` version.
fn to_rows(records: &[Value], current: Option<&Value>) -> Vec<Vec<String>> {
    let is_formal = |record: &Value| record["publishType"] == "formal";
    // A later version was published after the records were read, or its record is gone.
    let newest =
        records.iter().find(|record| is_formal(record)).and_then(|record| record["createTime"].as_u64());
    let mut successor = current
        .filter(|current| current["modifyTime"].as_u64() <= newest)
        .map(|current| text(current, "md5"));
    let mut table = Vec::new();
    for record in records {
        let (operation, md5) = (text(record, "opType"), text(record, "md5"));
        // The records of beta releases do not say which release they belong to.
        let (suffix, result) = if is_formal(record) {
            ("", std::mem::replace(&mut successor, (operation != "I").then(|| md5.clone())))
        } else {
            (" beta", None)
        };
        let (action, before, after) = match operation.as_str() {
            "I" => ("created", "-".into(), md5),
            "U" => ("updated", md5, result.unwrap_or_else(|| UNKNOWN.into())),
            "D" => ("deleted", md5, "-".into()),
            other => (other, UNKNOWN.into(), UNKNOWN.into()),
        };
        table.push(vec![
            text(record, "id"),
            format!("{action}{suffix}"),
            // Its `modifyTime` is that of the version that it holds.
            date(&record["createTime"]),
            text(record, "srcUser"),
            text(record, "srcIp"),
            before,
            after,
        ]);
    }
    table
}
