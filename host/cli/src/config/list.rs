//! `muster config list`, `search` and `history`.

use super::output::{Output, date, rows};
use super::{Of, PATH, Place, encoded};
use crate::node_api::Server;
use crate::print_line;
use http::Method;
use hyper::body::Bytes;
use serde_json::{Value, json};

/// Requested page size. It is large because the node repeats the search for each page; the node may return
/// less.
const PAGE: usize = 25_000;

/// Fetches every page of a list.
async fn all(server: &Server, path: &str, fields: &[(&str, &str)]) -> Result<Vec<Value>, String> {
    let (size, mut all) = (PAGE.to_string(), Vec::new());
    for page in 1_u64.. {
        let number = page.to_string();
        let of_page = [("pageNo", number.as_str()), ("pageSize", &size)];
        let path = format!("{PATH}{path}?{}", encoded(fields.iter().copied().chain(of_page)));
        let mut answer = server.ask(Method::GET, &path, Bytes::new()).await?;
        if let Some(Value::Array(items)) = answer.get_mut("pageItems") {
            all.append(items);
        }
        if answer["pagesAvailable"].as_u64().is_none_or(|pages| page >= pages) {
            break;
        }
    }
    Ok(all)
}

fn text(item: &Value, name: &str) -> String {
    item[name].as_str().unwrap_or("-").to_owned()
}

async fn found(place: &Place, pattern: &str, containing: Option<&str>) -> Result<Vec<Value>, String> {
    let detail = containing.map(|text| format!("*{text}*"));
    let group = place.group.as_deref().unwrap_or_default();
    let mut fields = vec![("dataId", pattern), ("groupName", group), ("namespaceId", &place.namespace)];
    fields.push(("search", "blur"));
    fields.extend(detail.as_deref().map(|detail| ("configDetail", detail)));
    all(&place.server, "/config/list", &fields).await
}

pub(super) async fn list(
    place: &Place,
    pattern: &str,
    containing: Option<&str>,
    output: Output,
) -> Result<(), String> {
    let items = found(place, pattern, containing).await?;
    let shown = |item: &Value| {
        let text = |name| text(item, name);
        vec![text("groupName"), text("dataId"), text("type"), date(&item["modifyTime"]), text("md5")]
    };
    if !output.print(&json!(items))? {
        rows(["GROUP", "NAME", "TYPE", "CHANGED", "MD5"], items.iter().map(shown));
    }
    Ok(())
}

/// Prints matching lines in the format of `grep -n`.
pub(super) async fn search(place: &Place, wanted: &str, output: Output) -> Result<(), String> {
    let mut lines = Vec::new();
    for item in found(place, "*", Some(wanted)).await? {
        let (group, name) = (text(&item, "groupName"), text(&item, "dataId"));
        let fields = [("dataId", name.as_str()), ("groupName", &group), ("namespaceId", &place.namespace)];
        let path = format!("{PATH}/config?{}", encoded(fields));
        let found = place.server.ask(Method::GET, &path, Bytes::new()).await?;
        let content = found["content"].as_str().unwrap_or_default();
        let holding = content.lines().enumerate().filter(|(_, line)| line.contains(wanted));
        lines.extend(
            holding.map(|(at, line)| json!({"group": group, "name": name, "line": at + 1, "text": line})),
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
pub(super) async fn records(of: &Of) -> Result<Vec<Value>, String> {
    all(&of.place.server, "/history/list", &of.fields()).await
}

pub(super) async fn history(of: &Of, output: Output) -> Result<(), String> {
    let items = records(of).await?;
    let shown = |item: &Value| {
        let text = |name| text(item, name);
        vec![
            text("id"),
            text("opType"),
            date(&item["modifyTime"]),
            text("srcUser"),
            text("srcIp"),
            text("md5"),
        ]
    };
    if !output.print(&json!(items))? {
        rows(["NUMBER", "ACTION", "TIME", "USER", "SOURCE", "MD5"], items.iter().map(shown));
    }
    Ok(())
}
