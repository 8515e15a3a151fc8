//! Reads, publishes, deletes and rolls back a single configuration.

use super::output::{Output, raw};
use super::{Of, PATH, encoded, list, namespace, read};
use crate::node_api::{Headers, whole};
use crate::print_line;
use http::Method;
use muster_core::config::{GrayRule, Kind, check_rule, listed};
use serde_json::Value;
use std::path::PathBuf;

/// Arguments of `config set`.
#[derive(Debug, clap::Args)]
pub(crate) struct Set {
    #[command(flatten)]
    of: Of,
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
    #[arg(long, value_name = "TAG", group = "whom", value_parser = some)]
    for_tag: Option<String>,
    /// Publish a beta release for clients with all of these connection labels, such as region=eu,zone=a
    #[arg(long, value_name = "LABELS", group = "whom", value_parser = some)]
    for_labels: Option<String>,
}

/// Returns the Nacos name of a type. Validated here because a node, like Nacos, treats unknown types as
/// `text`.
fn kind(word: &str) -> Result<String, String> {
    let kind =
        Kind::of_name(&format!(".{word}")).ok_or("expected text, properties, yaml, json, xml, html or toml")?;
    Ok(kind.word().to_owned())
}

/// Validates a beta rule or name. A node treats a blank value, such as an unset variable, as all clients.
pub(super) fn some(text: &str) -> Result<String, &'static str> {
    if listed(text).is_empty() {
        Err("must not be blank: omit the option to select all clients")
    } else {
        Ok(text.to_owned())
    }
}

/// Validates a beta list and returns its canonical form, which is ASCII and so reaches nodes of every release intact.
fn addresses(list: &str) -> Result<String, String> {
    let rule = GrayRule::beta(list).ok_or("must not be blank: omit the option to select all clients")?;
    check_rule(&rule).map_err(|unfit| unfit.to_string())?;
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

pub(super) async fn get(of: &Of, output: Output) -> Result<(), String> {
    let found = of.ask(Method::GET, "/config", Vec::new()).await?;
    if output.print(&found)? { Ok(()) } else { raw(found["content"].as_str().unwrap_or_default()) }
}

pub(super) async fn set(set: Set) -> Result<(), String> {
    let text = read(set.text.as_ref())?;
    namespace::check(&set.of.place).await?;
    let audience = [
        ("clients at", &set.for_ips),
        ("clients with the tag", &set.for_tag),
        ("clients with the labels", &set.for_labels),
    ];
    let audience = audience.into_iter().find_map(|(words, rule)| Some(format!("{words} {}", rule.as_ref()?)));
    let more = [
        ("type", set.kind),
        ("desc", set.description),
        ("keepNotes", Some("true".into())),
        ("configTags", set.tags),
        ("tag", set.for_tag),
        ("grayLabels", set.for_labels),
    ];
    let headers = [("casMd5", set.cas), ("betaIps", set.for_ips)];
    let headers = headers.into_iter().filter_map(|(name, text)| Some((name, text?))).collect();
    publish(&set.of, &text, &more, headers).await?;
    print_line(&format!("Published {} for {}.", set.of, audience.as_deref().unwrap_or("all clients")));
    Ok(())
}

/// Publishes `text`, and warns on standard error if the node reports a syntax error.
async fn publish(
    of: &Of,
    text: &str,
    more: &[(&str, Option<String>)],
    headers: Headers,
) -> Result<(), String> {
    let more = more.iter().filter_map(|(name, value)| Some((*name, value.as_deref()?)));
    let fields = of.fields().into_iter().chain([("content", text)]).chain(more);
    let path = format!("{PATH}/config");
    let read = async |reply: http::Response<hyper::body::Incoming>| {
        let mistake = reply.headers().get("muster-syntax").and_then(|mistake| mistake.to_str().ok());
        let mistake = mistake.map(str::to_owned);
        whole(reply).await.map(|_| mistake)
    };
    if let Some(mistake) = of.place.server.post_form(&path, encoded(fields), headers, read).await? {
        crate::eprint_line(&format!("muster: published, but the content has a syntax error: {mistake}"));
    }
    Ok(())
}

pub(super) async fn delete(of: &Of, gray: Option<&str>) -> Result<(), String> {
    namespace::check(&of.place).await?;
    let fields = [("mustExist", "true")].into_iter().chain(gray.map(|name| ("grayName", name)));
    let is_deleted = match of.ask(Method::DELETE, "/config", fields.collect()).await {
        Ok(_) => true,
        Err(why) if why.contains("config data not exist") => false,
        Err(why) => return Err(why),
    };
    print_line(&match (is_deleted, gray) {
        (true, None) => format!("Deleted {of}. `muster config rollback` restores it."),
        (true, Some(name)) => format!("Deleted the beta release {name} of {of}."),
        (false, None) => format!("Nothing to delete: there is no {of}."),
        // After a typo here, the version that was meant would still be served.
        (false, Some(name)) => {
            return Err(format!("{of} has no beta release {name}: `muster explain config` lists its versions"));
        }
    });
    Ok(())
}

async fn one(of: &Of, number: u64) -> Result<Value, String> {
    of.ask(Method::GET, "/history", vec![("nid", &number.to_string())]).await
}

/// Returns the content stored in a history record.
pub(super) async fn recorded(of: &Of, number: u64) -> Result<String, String> {
    Ok(one(of, number).await?["content"].as_str().unwrap_or_default().to_owned())
}

pub(super) async fn record(of: &Of, number: u64, output: Output) -> Result<(), String> {
    let record = one(of, number).await?;
    if output.print(&record)? { Ok(()) } else { raw(record["content"].as_str().unwrap_or_default()) }
}

/// Republishes the content and metadata from before change `number`, or deletes what it created.
pub(super) async fn roll_back(of: &Of, number: u64) -> Result<(), String> {
    let record = one(of, number).await?;
    if record["publishType"] == "gray" {
        return Err("cannot roll back a change to a beta release: publish it again or delete it".into());
    }
    if record["opType"] == "I" {
        return undo_creation(of, number).await;
    }
    let text = record["content"].as_str().ok_or("the history record has no content")?;
    let notes: Value =
        record["extInfo"].as_str().and_then(|notes| serde_json::from_str(notes).ok()).unwrap_or_default();
    let said = |of: &Value, name: &str| of[name].as_str().map(str::to_owned);
    let more = [
        ("type", said(&record, "type")),
        ("encryptedDataKey", said(&record, "encryptedDataKey")),
        ("appName", said(&record, "appName")),
        // Omitting the field would keep the current tags.
        ("configTags", Some(said(&notes, "config_tags").unwrap_or_default())),
        ("desc", said(&notes, "c_desc")),
        ("use", said(&notes, "c_use")),
        ("effect", said(&notes, "effect")),
        ("schema", said(&notes, "c_schema")),
    ];
    publish(of, text, &more, Vec::new()).await?;
    print_line(&format!("Restored {of} to its content before change {number}."));
    Ok(())
}

/// Deletes the configuration that change `number` created, unless it has changed since.
async fn undo_creation(of: &Of, number: u64) -> Result<(), String> {
    let records = list::records(of).await?;
    let formal = records.iter().filter(|record| record["publishType"] == "formal");
    let numbers = formal.filter_map(|record| record["id"].as_str()?.parse::<u64>().ok());
    // A record holds the content that its change replaced, so the next one holds the first version.
    if let Some(next) = numbers.filter(|other| *other > number).min() {
        return Err(format!(
            "change {number} created {of}, so rolling it back would delete the configuration and its \
             later changes. Nothing was changed. To restore the content of change {number}, roll \
             back change {next}; to delete it, use `muster config delete`"
        ));
    }
    delete(of, None).await
}
