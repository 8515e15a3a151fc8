//! One text: reading it, publishing it, taking a change back.

use super::output::{Output, raw};
use super::{Of, PATH, encoded, list, namespace, read};
use crate::node_api::{Headers, whole};
use crate::print_line;
use http::Method;
use muster_core::config::{GrayRule, Kind, check_rule, listed};
use serde_json::Value;
use std::path::PathBuf;

/// What is published.
#[derive(Debug, clap::Args)]
pub(crate) struct Set {
    #[command(flatten)]
    of: Of,
    /// The text; - is standard input, as without it
    #[arg(value_name = "FILE|-")]
    text: Option<PathBuf>,
    /// text, properties, yaml, json, xml, html or toml
    #[arg(long = "type", value_name = "TYPE", value_parser = kind)]
    kind: Option<String>,
    /// What it is; without it the description stays as it is
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Words to find it by, with commas between them; without it they stay as they are
    #[arg(long, value_name = "WORDS")]
    tags: Option<String>,
    /// Publish only if this is the MD5 of the text that is there now
    #[arg(long, value_name = "MD5", value_parser = md5)]
    cas: Option<String>,
    /// Only for the clients at these addresses, with commas between them
    #[arg(long, value_name = "IPS", group = "whom", value_parser = addresses)]
    for_ips: Option<String>,
    /// Only for clients with this tag
    #[arg(long, value_name = "TAG", group = "whom", value_parser = some)]
    for_tag: Option<String>,
    /// Only for clients whose connection has all of these labels, such as region=eu,zone=a
    #[arg(long, value_name = "LABELS", group = "whom", value_parser = some)]
    for_labels: Option<String>,
}

/// Nacos's word for a type. A node takes any other one for `text`, as Nacos does.
fn kind(word: &str) -> Result<String, String> {
    let kind =
        Kind::of_name(&format!(".{word}")).ok_or("it is text, properties, yaml, json, xml, html or toml")?;
    Ok(kind.word().to_owned())
}

/// Names some clients or their version. A node takes a blank, such as a variable that is not set, for everybody.
pub(super) fn some(text: &str) -> Result<String, &'static str> {
    if listed(text).is_empty() {
        Err("it is blank: leave it out to mean everybody")
    } else {
        Ok(text.to_owned())
    }
}

/// Validates a beta list and returns its canonical form, which is ASCII and so reaches nodes of every release intact.
fn addresses(list: &str) -> Result<String, String> {
    let rule = GrayRule::beta(list).ok_or("it is blank: leave it out to mean everybody")?;
    check_rule(&rule).map_err(|unfit| unfit.to_string())?;
    Ok(rule.expression())
}

/// Validates `--cas`. A node takes a blank value, such as an unset variable, for an unconditional publish.
fn md5(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("it is blank: leave it out to publish without comparing"),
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

/// Says on standard error what is wrong with a text that was published all the same.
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
        crate::eprint_line(&format!("muster: it was published, but cannot be read: {mistake}"));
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
        (true, Some(name)) => format!("Deleted the version {name} of {of}."),
        (false, None) => format!("Nothing to delete: there is no {of}."),
        // After a typo here, the version that was meant would still be served.
        (false, Some(name)) => {
            return Err(format!("{of} has no version {name}: `muster explain config` lists its versions"));
        }
    });
    Ok(())
}

async fn one(of: &Of, number: u64) -> Result<Value, String> {
    of.ask(Method::GET, "/history", vec![("nid", &number.to_string())]).await
}

/// The text that a record keeps.
pub(super) async fn recorded(of: &Of, number: u64) -> Result<String, String> {
    Ok(one(of, number).await?["content"].as_str().unwrap_or_default().to_owned())
}

pub(super) async fn record(of: &Of, number: u64, output: Output) -> Result<(), String> {
    let record = one(of, number).await?;
    if output.print(&record)? { Ok(()) } else { raw(record["content"].as_str().unwrap_or_default()) }
}

/// What was there before the change is published again, with all that was said of it; what the change created is removed.
pub(super) async fn roll_back(of: &Of, number: u64) -> Result<(), String> {
    let record = one(of, number).await?;
    if record["publishType"] == "gray" {
        return Err("this was a change of a gray version: publish that one again, or delete it".into());
    }
    if record["opType"] == "I" {
        return undo_creation(of, number).await;
    }
    let text = record["content"].as_str().ok_or("the record has no text")?;
    let notes: Value =
        record["extInfo"].as_str().and_then(|notes| serde_json::from_str(notes).ok()).unwrap_or_default();
    let said = |of: &Value, name: &str| of[name].as_str().map(str::to_owned);
    let more = [
        ("type", said(&record, "type")),
        ("encryptedDataKey", said(&record, "encryptedDataKey")),
        ("appName", said(&record, "appName")),
        // without a word they would stay as they are now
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
            "change {number} created {of}, so taking it back would delete the configuration and its later changes. Nothing was \
             changed. To restore the content of change {number}, roll back change {next}; to delete it, use `muster config delete`"
        ));
    }
    delete(of, None).await
}
