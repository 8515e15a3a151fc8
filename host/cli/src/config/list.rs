//! `muster config list` and `search`, and the lists that other commands need.

use super::{ConfigKeyArgs, ScopeArgs};
use crate::node_api::{NodeClient, Received};
use crate::output::{OutputArgs, date};
use crate::{Failure, print_line, warn};
use muster_api::Route;
use muster_api::common::{Page, Verbatim};
use muster_api::configs::{
    ConfigBasicInfo, ConfigFilterParams, ConfigLines, ConfigPublishType, ConfigRecord, ConfigRecordOperation,
    ConfigSearchMode, ConfigSummary, ConfigTypeName, FindConfigLines, FindConfigs, ListConfigRecords,
    ListConfigs, ListDeletedConfigs,
};
use muster_core::config::{WildcardPattern, canonical_namespace};
use serde_json::{Value, json};

/// Requested page size. It is large because the node repeats the search for each page; the node may return
/// less.
const PAGE_SIZE: usize = 25_000;

/// The most that a node lists.
const MAX_DELETED: usize = 100_000;
/// The largest limit that [`FindConfigs`] takes.
const MAX_SUMMARIES: usize = 100_000;

/// Arguments of `config list`.
#[derive(Debug, clap::Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    pub(super) scope: ScopeArgs,
    /// Data IDs to list; * is a wildcard
    #[arg(value_name = "PATTERN", default_value = "*")]
    pattern: String,
    /// List only configurations whose content contains this text; secrets are not searched
    #[arg(long, value_name = "TEXT")]
    containing: Option<String>,
    /// Print the lines that contain the text, like `grep -n`
    #[arg(long, requires = "containing", conflicts_with = "deleted")]
    lines: bool,
    /// List the deleted configurations instead, each with the ID that `muster config rollback` restores
    #[arg(long, conflicts_with = "containing")]
    deleted: bool,
    #[command(flatten)]
    labels: LabelFilterArgs,
    #[command(flatten)]
    output: OutputArgs,
}

impl ListArgs {
    /// Returns the arguments that `config search` stands for.
    pub(super) fn search(scope: ScopeArgs, text: String, output: OutputArgs) -> Self {
        let pattern = "*".into();
        let labels = LabelFilterArgs::default();
        Self { scope, pattern, containing: Some(text), lines: true, deleted: false, labels, output }
    }
}

/// Exact filters of a list.
#[derive(Debug, Default, clap::Args)]
pub(crate) struct LabelFilterArgs {
    /// List only the configurations of this application
    #[arg(long, value_name = "NAME")]
    app: Option<String>,
    /// List only configurations with this tag
    #[arg(long, value_name = "TAG")]
    tag: Option<String>,
    /// List only configurations of this type
    #[arg(long = "type", value_name = "TYPE", value_parser = super::kind)]
    kind: Option<ConfigTypeName>,
}

/// Fetches every page of a list. `request` takes the number and the size of a page.
async fn fetch_all<T, R: Route<Response = Page<T>>>(
    server: &NodeClient,
    request: impl Fn(Option<usize>, Option<usize>) -> R,
) -> Result<Received<Vec<T>>, Failure> {
    let mut data = Vec::new();
    let mut json = Vec::new();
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

pub(super) async fn find_configs(
    scope: &ScopeArgs,
    pattern: &str,
    containing: Option<&str>,
    labels: &LabelFilterArgs,
) -> Result<Received<Vec<ConfigBasicInfo<'static>>>, Failure> {
    let request = |page_no, page_size| ListConfigs {
        namespace_id: Some(scope.namespace.clone()),
        group_name: scope.group.clone(),
        data_id: Some(pattern.to_owned()),
        config_detail: containing.map(|text| format!("*{text}*")),
        app_name: labels.app.clone(),
        config_tags: labels.tag.clone(),
        kind: labels.kind.as_ref().map(|kind| kind.0.to_string()),
        search: Some(ConfigSearchMode::Blur),
        page_no,
        page_size,
        ..ListConfigs::default()
    };
    fetch_all(&scope.server, request).await
}

/// Returns the list that tells which configurations are secrets or have beta releases.
pub(super) async fn summaries(scope: &ScopeArgs) -> Result<Vec<ConfigSummary>, Failure> {
    let namespace_id = Some(canonical_namespace(&scope.namespace).to_owned());
    let filter = ConfigFilterParams { namespace_id, ..ConfigFilterParams::default() };
    let catalog =
        scope.server.call(&FindConfigs { filter, contents: false, limit: Some(MAX_SUMMARIES) }).await?.data;
    if catalog.truncated {
        warn(format!("only {MAX_SUMMARIES} configurations were checked for beta releases"));
    }
    Ok(catalog.items)
}

pub(super) async fn run(arguments: ListArgs) -> Result<(), Failure> {
    let ListArgs { scope, pattern, containing, lines, deleted, labels, output } = arguments;
    if deleted {
        return list_deleted(&scope, &pattern, labels, output).await;
    }
    if let Some(text) = containing.clone().filter(|_| lines) {
        let request = FindConfigLines {
            namespace_id: Some(scope.namespace.clone()),
            group_name: scope.group.clone(),
            data_id: Some(pattern),
            app_name: labels.app,
            config_tags: labels.tag,
            kind: labels.kind,
            text: Verbatim(text),
        };
        return print_lines(&scope.server.call(&request).await?.data, output);
    }
    let items = find_configs(&scope, &pattern, containing.as_deref(), &labels).await?;
    let to_row = |item: ConfigBasicInfo<'_>| {
        vec![
            item.group_name.into(),
            item.data_id.into(),
            item.kind.0.into(),
            date(item.modify_time),
            item.md5,
        ]
    };
    output.table(
        &items.json,
        &["GROUP", "NAME", "TYPE", "CHANGED", "MD5"],
        items.data.into_iter().map(to_row),
    )
}

async fn list_deleted(
    scope: &ScopeArgs,
    pattern: &str,
    LabelFilterArgs { app, tag, kind }: LabelFilterArgs,
    output: OutputArgs,
) -> Result<(), Failure> {
    let namespace_id = Some(scope.namespace.clone());
    let filter =
        ConfigFilterParams { namespace_id, app_name: app, tag, kind, ..ConfigFilterParams::default() };
    let mut deleted = scope.server.call(&ListDeletedConfigs { filter, limit: Some(MAX_DELETED) }).await?.data;
    if deleted.truncated {
        warn(format!("only the newest {MAX_DELETED} deletions were searched"));
    }
    let [group, name] = [scope.group.as_deref().unwrap_or_default(), pattern].map(WildcardPattern::wildcard);
    deleted.items.retain(|item| group.matches(&item.group_name) && name.matches(&item.data_id));
    let json = json!(deleted.items);
    let items = deleted.items.into_iter().map(|item| {
        let user = item.user.as_deref().unwrap_or("-").to_owned();
        vec![item.group_name, item.data_id, item.kind.0.into(), date(item.deleted), user, item.record]
    });
    output.table(&json, &["GROUP", "NAME", "TYPE", "DELETED", "USER", "ID"], items)
}

/// Lists the configurations of the namespace after every acknowledged write, also through a member that lags.
pub(super) async fn current_configs(scope: &ScopeArgs) -> Result<Vec<ConfigBasicInfo<'static>>, Failure> {
    let request = |page_no, page_size| ListConfigs {
        namespace_id: Some(scope.namespace.clone()),
        consistency: Some("strong".into()),
        page_no,
        page_size,
        ..ListConfigs::default()
    };
    Ok(fetch_all(&scope.server, request).await?.data)
}

/// Prints matching lines in the format of `grep -n`.
fn print_lines(found: &[ConfigLines], output: OutputArgs) -> Result<(), Failure> {
    let lines = found.iter().flat_map(|config| {
        config.lines.iter().map(|found| (&config.group_name, &config.data_id, found.line, &found.text))
    });
    if !output.is_table() {
        let to_json =
            |(group, name, line, text)| json!({"group": group, "name": name, "line": line, "text": text});
        return output.print(&lines.map(to_json).collect()).map(drop);
    }
    let lines: Vec<_> =
        lines.map(|(group, name, line, text)| format!("{group}/{name}:{line}:{text}")).collect();
    if !lines.is_empty() {
        print_line(&lines.join("\n"));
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
