//! `muster config list` and `search`, and the lists that other commands need.

use super::{ConfigKeyArgs, ConfigScopeArgs};
use crate::node_api::{NodeClient, Received};
use crate::output::{OutputArgs, date, rows};
use crate::{Failure, print_line};
use muster_api::Route;
use muster_api::common::{ConfigParams, Page};
use muster_api::configs::{
    ConfigBasicInfo, ConfigPublishType, ConfigRecord, ConfigRecordOperation, ConfigSearchMode, GetConfig,
    ListConfigRecords, ListConfigs,
};
use serde_json::{Value, json};

/// Requested page size. It is large because the node repeats the search for each page; the node may return
/// less.
const PAGE_SIZE: usize = 25_000;

/// Fetches every page of a list. `request` takes the number and the size of a page.
async fn fetch_all<T, R: Route<Response = Page<T>>>(
    server: &NodeClient,
    request: impl Fn(Option<usize>, Option<usize>) -> R,
) -> Result<Received<Vec<T>>, Failure> {
    let (mut data, mut json) = (Vec::new(), Vec::new());
    for number in 1.. {
        let mut page = server.call(&request(Some(number), Some(PAGE_SIZE))).await?;
        data.append(&mut page.data.page_items);
        if let Some(Value::Array(items)) = page.json.get_mut("pageItems") {
            json.append(items);
        }
        if number >= page.data.pages_available {
            break;
        }
    }
    Ok(Received { data, json: json.into(), headers: http::HeaderMap::new() })
}

async fn find_configs(
    scope: &ConfigScopeArgs,
    pattern: &str,
    containing: Option<&str>,
) -> Result<Received<Vec<ConfigBasicInfo<'static>>>, Failure> {
    let request = |page_no, page_size| ListConfigs {
        namespace_id: Some(scope.namespace.clone()),
        group_name: scope.group.clone(),
        data_id: Some(pattern.to_owned()),
        config_detail: containing.map(|text| format!("*{text}*")),
        search: Some(ConfigSearchMode::Blur),
        page_no,
        page_size,
        ..ListConfigs::default()
    };
    fetch_all(&scope.server, request).await
}

pub(super) async fn list(
    scope: &ConfigScopeArgs,
    pattern: &str,
    containing: Option<&str>,
    output: OutputArgs,
) -> Result<(), Failure> {
    let items = find_configs(scope, pattern, containing).await?;
    let to_row = |item: ConfigBasicInfo<'_>| {
        vec![
            item.group_name.into(),
            item.data_id.into(),
            item.kind.0.into(),
            date(item.modify_time),
            item.md5,
        ]
    };
    if !output.print(&items.json)? {
        rows(["GROUP", "NAME", "TYPE", "CHANGED", "MD5"], items.data.into_iter().map(to_row));
    }
    Ok(())
}

#[derive(serde::Serialize)]
struct MatchingLine {
    group: String,
    name: String,
    line: usize,
    text: String,
}

/// Prints matching lines in the format of `grep -n`.
pub(super) async fn search(scope: &ConfigScopeArgs, needle: &str, output: OutputArgs) -> Result<(), Failure> {
    let mut lines = Vec::new();
    for item in find_configs(scope, "*", Some(needle)).await?.data {
        let config = ConfigParams {
            namespace_id: Some(scope.namespace.clone()),
            group_name: item.group_name.to_string(),
            data_id: item.data_id.to_string(),
        };
        let content = scope.server.call(&GetConfig { config, consistency: None }).await?.data.content;
        let matching = content.lines().zip(1..).filter(|(text, _)| text.contains(needle));
        lines.extend(matching.map(|(text, line)| MatchingLine {
            group: item.group_name.to_string(),
            name: item.data_id.to_string(),
            line,
            text: text.to_owned(),
        }));
    }
    if !output.print(&json!(lines))? {
        for MatchingLine { group, name, line, text } in &lines {
            print_line(&format!("{group}/{name}:{line}:{text}"));
        }
    }
    Ok(())
}

/// Returns the history of a configuration, newest first.
pub(super) async fn history_records(
    config: &ConfigKeyArgs,
) -> Result<Received<Vec<ConfigRecord<'static>>>, Failure> {
    let request = |page_no, page_size| ListConfigRecords { config: config.params(), page_no, page_size };
    fetch_all(&config.scope.server, request).await
}

/// Returns the number and the operation of each change of the formal release, newest first.
pub(super) async fn formal_changes(
    config: &ConfigKeyArgs,
) -> Result<Vec<(u64, ConfigRecordOperation)>, Failure> {
    let records = history_records(config).await?.data.into_iter();
    let formal = records.filter(|record| record.publish_type == ConfigPublishType::Formal);
    Ok(formal.filter_map(|record| Some((record.basic.id.parse().ok()?, record.op_type))).collect())
}

/// Lists the configurations with the data ID of `config` in all groups of its namespace.
pub(super) async fn in_all_groups(config: &ConfigKeyArgs) -> Result<Vec<ConfigBasicInfo<'static>>, Failure> {
    let request = |page_no, page_size| ListConfigs {
        namespace_id: Some(config.scope.namespace.clone()),
        data_id: Some(config.name.clone()),
        search: Some(ConfigSearchMode::Accurate),
        page_no,
        page_size,
        ..ListConfigs::default()
    };
    Ok(fetch_all(&config.scope.server, request).await?.data)
}
