//! `muster config list` and `search`, and the lists that other commands need.

use super::{ConfigKeyArgs, ConfigScopeArgs, PATH, encode_query};
use crate::node_api::NodeClient;
use crate::output::{OutputArgs, date, rows};
use crate::print_line;
use http::Method;
use hyper::body::Bytes;
use serde_json::{Value, json};

/// Requested page size. It is large because the node repeats the search for each page; the node may return
/// less.
const PAGE_SIZE: usize = 25_000;

/// Fetches every page of a list.
async fn fetch_all(server: &NodeClient, path: &str, fields: &[(&str, &str)]) -> Result<Vec<Value>, String> {
    let (size, mut results) = (PAGE_SIZE.to_string(), Vec::new());
    for page in 1_u64.. {
        let number = page.to_string();
        let paging = [("pageNo", number.as_str()), ("pageSize", &size)];
        let path = format!("{PATH}{path}?{}", encode_query(fields.iter().copied().chain(paging)));
        let mut response = server.request(Method::GET, &path, Bytes::new()).await?;
        if let Some(Value::Array(items)) = response.get_mut("pageItems") {
            results.append(items);
        }
        if response["pagesAvailable"].as_u64().is_none_or(|pages| page >= pages) {
            break;
        }
    }
    Ok(results)
}

pub(super) fn text(item: &Value, name: &str) -> String {
    item[name].as_str().unwrap_or("-").to_owned()
}

async fn find_configs(
    scope: &ConfigScopeArgs,
    pattern: &str,
    containing: Option<&str>,
) -> Result<Vec<Value>, String> {
    let detail = containing.map(|text| format!("*{text}*"));
    let group = scope.group.as_deref().unwrap_or_default();
    let mut fields = vec![("dataId", pattern), ("groupName", group), ("namespaceId", &scope.namespace)];
    fields.push(("search", "blur"));
    fields.extend(detail.as_deref().map(|detail| ("configDetail", detail)));
    fetch_all(&scope.server, "/config/list", &fields).await
}

pub(super) async fn list(
    scope: &ConfigScopeArgs,
    pattern: &str,
    containing: Option<&str>,
    output: OutputArgs,
) -> Result<(), String> {
    let items = find_configs(scope, pattern, containing).await?;
    let to_row = |item: &Value| {
        let text = |name| text(item, name);
        vec![text("groupName"), text("dataId"), text("type"), date(&item["modifyTime"]), text("md5")]
    };
    if !output.print(&json!(items))? {
        rows(["GROUP", "NAME", "TYPE", "CHANGED", "MD5"], items.iter().map(to_row));
    }
    Ok(())
}

/// Prints matching lines in the format of `grep -n`.
pub(super) async fn search(scope: &ConfigScopeArgs, needle: &str, output: OutputArgs) -> Result<(), String> {
    let mut lines = Vec::new();
    for item in find_configs(scope, "*", Some(needle)).await? {
        let (group, name) = (text(&item, "groupName"), text(&item, "dataId"));
        let fields = [("dataId", name.as_str()), ("groupName", &group), ("namespaceId", &scope.namespace)];
        let path = format!("{PATH}/config?{}", encode_query(fields));
        let config = scope.server.request(Method::GET, &path, Bytes::new()).await?;
        let content = config["content"].as_str().unwrap_or_default();
        let matching = content.lines().enumerate().filter(|(_, line)| line.contains(needle));
        lines.extend(
            matching
                .map(|(index, line)| json!({"group": group, "name": name, "line": index + 1, "text": line})),
        );
    }
    if !output.print(&json!(lines))? {
        for line in &lines {
            let (group, name, text) = (text(line, "group"), text(line, "name"), text(line, "text"));
            print_line(&format!("{group}/{name}:{}:{text}", line["line"]));
        }
    }
    Ok(())
}

/// Returns the history of a configuration, newest first.
pub(super) async fn history_records(config: &ConfigKeyArgs) -> Result<Vec<Value>, String> {
    fetch_all(&config.scope.server, "/history/list", &config.fields()).await
}

/// Lists the configurations with the data ID of `config` in all groups of its namespace.
pub(super) async fn in_all_groups(config: &ConfigKeyArgs) -> Result<Vec<Value>, String> {
    let fields =
        [("dataId", config.name.as_str()), ("namespaceId", &config.scope.namespace), ("search", "accurate")];
    fetch_all(&config.scope.server, "/config/list", &fields).await
}
