//! Reads, publishes and deletes a single configuration.

use super::write::{self, PublishArgs};
use super::{ConfigKeyArgs, list, read_text};
use crate::node_api::Received;
use crate::output::{OutputArgs, count, print_raw};
use crate::{Failure, print_line, warn};
use muster_api::common::Verbatim;
use muster_api::configs::{
    ChangeEdit, ChangeRequest, ConfigBasicInfo, ConfigRecordDetail, ConfigTypeName, DeleteConfig, EditAction,
    ExplainConfig, GetConfig, GetConfigRecord, ProposeConfig, PublishConfig, SubmitChange, WriteConfig,
};
use muster_core::config::{GrayRule, canonical_namespace, check_rule, split_list};
use std::path::PathBuf;
use std::time::Duration;

/// Time for other members to apply a change, and for a notified long poll to return.
const LISTENER_DELAY: Duration = Duration::from_secs(1);

/// Spring binds the new content to the existing beans, which resets no field.
pub(super) const REMOVED_KEY_WARNING: &str = "if this removes a key, running Spring applications can keep \
                                              its value: set the old value explicitly, or restart them";

/// Arguments of `config set`.
#[derive(Debug, clap::Args)]
pub(crate) struct ConfigSetArgs {
    #[command(flatten)]
    pub(super) config: ConfigKeyArgs,
    /// File with the content; - is standard input (the default)
    #[arg(value_name = "FILE|-")]
    text: Option<PathBuf>,
    /// Content type: text, properties, yaml, json, xml, html or toml
    #[arg(long = "type", value_name = "TYPE", value_parser = super::kind)]
    kind: Option<ConfigTypeName>,
    /// Description; unchanged if omitted
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Comma-separated tags; unchanged if omitted
    #[arg(long, value_name = "WORDS")]
    tags: Option<String>,
    /// Publish only if the current content has this MD5, or if the configuration does not exist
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
    /// Publish even if a content with a syntax error replaces a valid one
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    publish: PublishArgs,
}

/// Validates a beta rule or name. A node treats a blank value, such as an unset variable, as all clients.
pub(super) fn non_blank(text: &str) -> Result<String, &'static str> {
    if split_list(text).is_empty() {
        Err("must not be blank: omit the option to select all clients")
    } else {
        Ok(text.to_owned())
    }
}

/// Validates a beta list and returns its canonical form, which is ASCII and so reaches nodes of
/// every release intact.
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

pub(super) async fn get(config: &ConfigKeyArgs, output: OutputArgs) -> Result<(), Failure> {
    let request = GetConfig { config: config.params(), consistency: None };
    let Some(found) = config.scope.server.find(&request).await? else {
        return Err(Failure::failed(describe_missing(config).await));
    };
    if !output.print(&found.json)? {
        print_raw(&found.data.content)?;
    }
    Ok(())
}

/// Describes a configuration that does not exist, with the likely mistake.
async fn describe_missing(config: &ConfigKeyArgs) -> String {
    let name = &config.name;
    let group = config.scope.group();
    let id = canonical_namespace(&config.scope.namespace);
    let namesakes = list::in_all_groups(config).await.unwrap_or_default();
    let mut groups = namesakes.iter().map(|item| &*item.group_name);
    let advice = match groups.find(|other| *other != group) {
        Some(other) => format!("group {other} has one: pass --group {other}"),
        None => format!("see `muster config list -n {id}`"),
    };
    format!("there is no configuration {name} in group {group} of namespace {id}; {advice}")
}

pub(super) async fn set(set: ConfigSetArgs) -> Result<(), Failure> {
    let text = read_text(set.text.as_ref())?;
    let audience = [
        ("clients at", &set.for_ips),
        ("clients with the tag", &set.for_tag),
        ("clients with the labels", &set.for_labels),
    ];
    let audience = audience.into_iter().find_map(|(label, rule)| Some(format!("{label} {}", rule.as_ref()?)));
    let beta = (set.for_ips.as_deref().and_then(GrayRule::beta))
        .or_else(|| set.for_tag.as_deref().map(|tag| GrayRule::Tag(tag.trim().into())))
        .or_else(|| set.for_labels.as_deref().and_then(GrayRule::labels));
    let request = PublishConfig {
        config: set.config.params(),
        content: Verbatim(text),
        kind: set.kind,
        desc: set.description,
        keep_notes: Some(true),
        keep_valid: Some(!set.force),
        config_tags: set.tags,
        cas_md5: set.cas,
        beta_ips: set.for_ips,
        tag: set.for_tag,
        gray_labels: set.for_labels,
        ..PublishConfig::default()
    };
    publish(&set.config, request, &set.publish, &format!("Published {}", set.config), audience).await?;
    if let Some(rule) = beta.filter(|_| set.publish.propose.is_none()) {
        warn_if_unmatched(&set.config, &rule.name()).await;
    }
    Ok(())
}

/// Warns unless a listener gets the beta release `name`, which has just been published.
async fn warn_if_unmatched(config: &ConfigKeyArgs, name: &str) {
    let request =
        ExplainConfig { config: config.params(), ip: None, tag: None, labels: None, aggregation: None };
    let mut outcome = config.scope.server.call(&request).await;
    if outcome.as_ref().is_ok_and(|explained| !explained.data.has_listener(name)) {
        tokio::time::sleep(LISTENER_DELAY).await;
        outcome = config.scope.server.call(&request).await;
    }
    let warning = match outcome {
        Ok(explained) if explained.data.has_listener(name) => return,
        Ok(explained) if explained.data.silent_members == 0 => {
            format!(
                "the beta release matches no listener; `muster explain config {}` lists them",
                config.arguments()
            )
        }
        Ok(_) => "the beta release matches no listener of the members that responded".to_owned(),
        Err(error) => format!("cannot tell whether the beta release matches a listener: {error}"),
    };
    warn(format!("published, but {warning}"));
}

/// Publishes and prints `done` with the clients that get it, or proposes. Prints the node's warnings on
/// standard error.
pub(super) async fn publish(
    config: &ConfigKeyArgs,
    request: PublishConfig,
    how: &PublishArgs,
    done: &str,
    beta_clients: Option<String>,
) -> Result<(), Failure> {
    let server = &config.scope.server;
    let terms = how.terms();
    let (verb, response) = if how.propose.is_some() {
        let proposed = server.call(&ProposeConfig(WriteConfig { publish: request, terms })).await?;
        print_line(&format!(
            "Proposed {config} as {}. No client gets it until it is approved.",
            proposed.data.id
        ));
        ("proposed", proposed.headers)
    } else {
        let headers = write::publish(server, request, terms).await?;
        let clients = match beta_clients {
            Some(clients) => clients,
            None => write::reached_clients(server, config.params()).await,
        };
        print_line(&format!("{done} for {clients}."));
        ("published", headers)
    };
    if let Some(syntax_error) = response.get("muster-syntax").and_then(|value| value.to_str().ok()) {
        warn(format!("{verb}, but the content has a syntax error: {syntax_error}"));
    }
    if let Some(findings) = response.get("muster-validation").and_then(|value| value.to_str().ok()) {
        warn(format!("{verb}, but validation found: {findings}"));
    }
    Ok(())
}

pub(super) async fn delete(config: &ConfigKeyArgs, gray: Option<&str>) -> Result<(), Failure> {
    let request = DeleteConfig {
        config: config.params(),
        gray_name: gray.map(str::to_owned),
        must_exist: true,
        purge: false,
    };
    let is_deleted = config.scope.server.find(&request).await?.is_some();
    print_line(&match (is_deleted, gray) {
        (true, None) => deleted(config).await,
        (true, Some(name)) => {
            warn(REMOVED_KEY_WARNING);
            format!("Deleted the beta release {name} of {config}.")
        }
        (false, None) => format!("Nothing to delete: there is no {config}."),
        // After a typo here, the version that was meant would still be served.
        (false, Some(name)) => {
            return Err(Failure::failed(format!(
                "{config} has no beta release {name}: `muster explain config {}` lists its versions",
                config.arguments()
            )));
        }
    });
    Ok(())
}

pub(super) async fn purge(config: &ConfigKeyArgs) -> Result<(), Failure> {
    let records = list::history_records(config).await?.data.len();
    let is_in_group = |item: &ConfigBasicInfo| item.group_name == config.scope.group();
    if records == 0 && !list::in_all_groups(config).await?.iter().any(is_in_group) {
        warn(format!("nothing to purge: there is no {config}, and no history of it"));
        return Ok(());
    }
    let request = DeleteConfig { config: config.params(), gray_name: None, must_exist: false, purge: true };
    config.scope.server.call(&request).await?;
    print_line(&format!("Purged {config} and {}. Nothing can restore it.", count(records, "history record")));
    Ok(())
}

pub(super) async fn deleted(config: &ConfigKeyArgs) -> String {
    let clients = write::reached_clients(&config.scope.server, config.params()).await;
    let arguments = config.arguments();
    format!(
        "Deleted {config} for {clients}. Running Spring applications keep its values until they restart. \
         To restore it, find the ID with `muster config history {arguments}`, and run \
         `muster config rollback {arguments} ID`."
    )
}

pub(super) async fn propose_deletion(config: &ConfigKeyArgs, note: String) -> Result<(), Failure> {
    let group_name = config.scope.group().to_owned();
    let data_id = config.name.clone();
    let request = SubmitChange(ChangeRequest {
        namespace_id: Some(config.scope.namespace.clone()),
        edits: vec![ChangeEdit { action: EditAction::Delete, group_name, data_id, ..ChangeEdit::default() }],
        comment: Some(note),
        propose: true,
        ..ChangeRequest::default()
    });
    let id = config.scope.server.call(&request).await?.data.proposal.unwrap_or_default();
    print_line(&format!("Proposed to delete {config} as {id}. It stays until that is approved."));
    Ok(())
}

pub(super) async fn fetch_record(
    config: &ConfigKeyArgs,
    number: u64,
) -> Result<Received<ConfigRecordDetail<'static>>, Failure> {
    Ok(config
        .scope
        .server
        .call(&GetConfigRecord { config: config.params(), nid: number.to_string() })
        .await?)
}

pub(super) async fn record(config: &ConfigKeyArgs, number: u64, output: OutputArgs) -> Result<(), Failure> {
    let record = fetch_record(config, number).await?;
    if !output.print(&record.json)? {
        print_raw(&record.data.content)?;
    }
    Ok(())
}
