//! Reads, publishes, deletes and rolls back a single configuration.

use super::{ConfigKeyArgs, PATH, encode_query, list, read_text};
use crate::node_api::Headers;
use crate::output::{OutputArgs, print_raw};
use crate::{namespace, print_line};
use http::Method;
use muster_core::config::{ConfigType, GrayRule, canonical_namespace, check_rule, split_list};
use serde_json::Value;
use std::path::PathBuf;

/// Arguments of `config set`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigSetArgs {
    #[command(flatten)]
    pub(super) config: ConfigKeyArgs,
    /// File with the content; - is standard input (the default)
    #[arg(value_name = "FILE|-")]
    text: Option<PathBuf>,
    /// Content type: text, properties, yaml, json, xml, html or toml
    #[arg(long = "type", value_name = "TYPE", value_parser = kind)]
    kind: Option<String>,
    /// Description; unchanged if omitted
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Comma-separated tags; unchanged if omitted
    #[arg(long, value_name = "WORDS")]
    tags: Option<String>,
    /// Publish only if the current content has this MD5
    #[arg(long, value_name = "MD5", value_parser = md5)]
    cas: Option<String>,
    /// Publish a beta release for the clients at these comma-separated addresses
    #[arg(long, value_name = "IPS", group = "whom", value_parser = addresses)]
    for_ips: Option<String>,
    /// Publish a beta release for clients with this tag
    #[arg(long, value_name = "TAG", group = "whom", value_parser = non_blank)]
    for_tag: Option<String>,
    /// Publish a beta release for clients with all of these connection labels, such as region=eu,zone=a
    #[arg(long, value_name = "LABELS", group = "whom", value_parser = non_blank)]
    for_labels: Option<String>,
}

/// Returns the Nacos name of a type. Validated here because a node, like Nacos, treats unknown types as
/// `text`.
fn kind(name: &str) -> Result<String, String> {
    let kind = ConfigType::from_extension(&format!(".{name}"))
        .ok_or("expected text, properties, yaml, json, xml, html or toml")?;
    Ok(kind.as_str().to_owned())
}

/// Validates a beta rule or name. A node treats a blank value, such as an unset variable, as all clients.
pub(super) fn non_blank(text: &str) -> Result<String, &'static str> {
    if split_list(text).is_empty() {
        Err("must not be blank: omit the option to select all clients")
    } else {
        Ok(text.to_owned())
    }
}

/// Validates a beta list and returns its canonical form, which is ASCII and so reaches nodes of every release intact.
fn addresses(list: &str) -> Result<String, String> {
    let rule = GrayRule::beta(list).ok_or("must not be blank: omit the option to select all clients")?;
    check_rule(&rule).map_err(|error| error.to_string())?;
    Ok(rule.expression())
}

/// Validates `--cas`. A node takes a blank value, such as an unset variable, for an unconditional publish.
fn md5(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("must not be blank: omit the option to publish unconditionally"),
        md5 if md5.is_ascii() => Ok(md5.to_ascii_lowercase()),
        _ => Err("an MD5 has 32 hexadecimal digits"),
    }
}

pub(super) async fn get(config: &ConfigKeyArgs, output: OutputArgs) -> Result<(), String> {
    let response = match config.request(Method::GET, "/config", Vec::new()).await {
        // A configuration that exists is never empty.
        Err(_) if config.content().await.is_ok_and(|text| text.is_empty()) => {
            Err(describe_missing(config).await)
        }
        result => result,
    }?;
    if output.print(&response)? {
        Ok(())
    } else {
        Ok(print_raw(response["content"].as_str().unwrap_or_default())?)
    }
}

/// Describes a configuration that does not exist, with the likely mistake.
async fn describe_missing(config: &ConfigKeyArgs) -> String {
    let (name, group, id) = (&config.name, config.group(), canonical_namespace(&config.scope.namespace));
    let namesakes = list::in_all_groups(config).await.unwrap_or_default();
    let mut groups = namesakes.iter().filter_map(|item| item["groupName"].as_str());
    let advice = match groups.find(|other| *other != group) {
        Some(other) => format!("group {other} has one: pass --group {other}"),
        None if namespace::is_missing(&config.scope.server, id).await => {
            "that namespace does not exist: see `muster namespace list`".to_owned()
        }
        None => "see `muster config list`".to_owned(),
    };
    format!("there is no configuration {name} in group {group} of namespace {id}; {advice}")
}

pub(super) async fn set(set: ConfigSetArgs) -> Result<(), String> {
    let text = read_text(set.text.as_ref())?;
    let audience = [
        ("clients at", &set.for_ips),
        ("clients with the tag", &set.for_tag),
        ("clients with the labels", &set.for_labels),
    ];
    let audience = audience.into_iter().find_map(|(label, rule)| Some(format!("{label} {}", rule.as_ref()?)));
    let extra = [
        ("type", set.kind),
        ("desc", set.description),
        ("keepNotes", Some("true".into())),
        ("configTags", set.tags),
        ("tag", set.for_tag),
        ("grayLabels", set.for_labels),
    ];
    let headers = [("casMd5", set.cas), ("betaIps", set.for_ips)];
    let headers = headers.into_iter().filter_map(|(name, text)| Some((name, text?))).collect();
    publish(&set.config, &text, &extra, headers).await?;
    print_line(&format!("Published {} for {}.", set.config, audience.as_deref().unwrap_or("all clients")));
    Ok(())
}

/// Publishes `text`, and warns on standard error if the node reports a syntax error.
async fn publish(
    config: &ConfigKeyArgs,
    text: &str,
    extra: &[(&str, Option<String>)],
    headers: Headers,
) -> Result<(), String> {
    let extra = extra.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?)));
    let fields = config.fields().into_iter().chain([("content", text)]).chain(extra);
    let path = format!("{PATH}/config");
    let response = config.scope.server.post_form(&path, encode_query(fields), headers).await?;
    if let Some(syntax_error) = response.get("muster-syntax").and_then(|value| value.to_str().ok()) {
        crate::eprint_line(&format!("muster: published, but the content has a syntax error: {syntax_error}"));
    }
    Ok(())
}

pub(super) async fn delete(config: &ConfigKeyArgs, gray: Option<&str>) -> Result<(), String> {
    let fields = [("mustExist", "true")].into_iter().chain(gray.map(|name| ("grayName", name)));
    let path = config.target("/config", fields.collect());
    let is_deleted = config.scope.server.find_path(Method::DELETE, &path).await?.is_some();
    print_line(&match (is_deleted, gray) {
        (true, None) => format!("Deleted {config}. `muster config rollback` restores it."),
        (true, Some(name)) => format!("Deleted the beta release {name} of {config}."),
        (false, None) => format!("Nothing to delete: there is no {config}."),
        // After a typo here, the version that was meant would still be served.
        (false, Some(name)) => {
            return Err(format!(
                "{config} has no beta release {name}: `muster explain config` lists its versions"
            ));
        }
    });
    Ok(())
}

async fn fetch_record(config: &ConfigKeyArgs, number: u64) -> Result<Value, String> {
    config.request(Method::GET, "/history", vec![("nid", &number.to_string())]).await
}

/// Returns the content stored in a history record.
pub(super) async fn record_content(config: &ConfigKeyArgs, number: u64) -> Result<String, String> {
    Ok(fetch_record(config, number).await?["content"].as_str().unwrap_or_default().to_owned())
}

pub(super) async fn record(config: &ConfigKeyArgs, number: u64, output: OutputArgs) -> Result<(), String> {
    let record = fetch_record(config, number).await?;
    if output.print(&record)? {
        Ok(())
    } else {
        Ok(print_raw(record["content"].as_str().unwrap_or_default())?)
    }
}

/// Republishes the content and metadata from before change `number`, or deletes what it created.
pub(super) async fn roll_back(config: &ConfigKeyArgs, number: u64) -> Result<(), String> {
    let record = fetch_record(config, number).await?;
    if record["publishType"] == "gray" {
        return Err("cannot roll back a change to a beta release: publish it again or delete it".into());
    }
    if record["opType"] == "I" {
        return undo_creation(config, number).await;
    }
    let text = record["content"].as_str().ok_or("the history record has no content")?;
    let ext_info: Value = record["extInfo"]
        .as_str()
        .and_then(|ext_info| serde_json::from_str(ext_info).ok())
        .unwrap_or_default();
    let field = |config: &Value, name: &str| config[name].as_str().map(str::to_owned);
    let extra = [
        ("type", field(&record, "type")),
        ("encryptedDataKey", field(&record, "encryptedDataKey")),
        ("appName", field(&record, "appName")),
        // Omitting the field would keep the current tags.
        ("configTags", Some(field(&ext_info, "config_tags").unwrap_or_default())),
        ("desc", field(&ext_info, "c_desc")),
        ("use", field(&ext_info, "c_use")),
        ("effect", field(&ext_info, "effect")),
        ("schema", field(&ext_info, "c_schema")),
    ];
    publish(config, text, &extra, Vec::new()).await?;
    print_line(&format!("Restored {config} to its content before change {number}."));
    Ok(())
}

/// Deletes the configuration that change `number` created, unless it has changed since.
async fn undo_creation(config: &ConfigKeyArgs, number: u64) -> Result<(), String> {
    let records = list::history_records(config).await?;
    let formal = records.iter().filter(|record| record["publishType"] == "formal");
    let numbers = formal.filter_map(|record| record["id"].as_str()?.parse::<u64>().ok());
    // A record holds the content that its change replaced, so the next one holds the first version.
    if let Some(next) = numbers.filter(|other| *other > number).min() {
        return Err(format!(
            "change {number} created {config}, so rolling it back would delete the configuration and its \
             later changes. Nothing was changed. To restore the content of change {number}, roll \
             back change {next}; to delete it, use `muster config delete`"
        ));
    }
    delete(config, None).await
}
