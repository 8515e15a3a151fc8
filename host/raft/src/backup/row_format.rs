//! Converts rows to and from JSON lines.

use muster_core::access::{AccessKey, AccessRow};
use muster_core::base::ids::ServiceKey;
use muster_core::config::{ConfigKey, QuotaScope};
use muster_core::persist::{Row, RowChange, RowKey};
use muster_core::verdicts::plugin::PluginKind;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::io;

/// A row. Fields that its kind does not have are left out.
#[derive(Serialize)]
pub(crate) struct RowLine<'a> {
    /// `switches`, `service`, `instance`, `overlay`, a plugin kind, or one of the constants below.
    kind: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    namespace: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    service: Option<&'a str>,
    #[serde(rename = "dataId", skip_serializing_if = "Option::is_none")]
    data_id: Option<&'a str>,
    /// `ip:port` for an instance, `ip:port:cluster` for an overlay, the name of a plugin or beta release, or
    /// a history number.
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<Cow<'a, str>>,
    /// The row as stored in the data file.
    value: Box<RawValue>,
}

/// Returns the line for `change`, or `None` if it is not backed up.
///
/// Omitted are deletions, chunks and pieces (content is written whole), and the token signing key: a backup
/// must not grant access. The node adds that key as an encrypted file instead.
pub(crate) fn encode_line(change: &RowChange) -> io::Result<Option<RowLine<'_>>> {
    let Some(row) = &change.row else { return Ok(None) };
    if change.key.as_piece().is_some() {
        return Ok(None);
    }
    let number = |number: &u64| Some(Cow::Owned(number.to_string()));
    let (kind, owner, id): (_, RowOwner<'_>, Option<Cow<'_, str>>) = match &change.key {
        RowKey::Labels => (LABELS, RowOwner::Nothing, None),
        RowKey::Switches => ("switches", RowOwner::Nothing, None),
        RowKey::Service(service) => ("service", RowOwner::Service(service), None),
        RowKey::Instance(service, address) => ("instance", RowOwner::Service(service), Some(address.into())),
        RowKey::Overlay(service, id) => ("overlay", RowOwner::Service(service), Some(id.into())),
        RowKey::Plugin(kind, name) => (kind.world(), RowOwner::Nothing, Some(name.into())),
        RowKey::Config(config) => (CONFIG, RowOwner::Config(config), None),
        RowKey::ConfigContent(config, gray) => (CONFIG_CONTENT, RowOwner::Config(config), Some(gray.into())),
        RowKey::History(config, history_id) => (HISTORY, RowOwner::Config(config), number(history_id)),
        RowKey::HistoryContent(history_id) => (HISTORY_CONTENT, RowOwner::Nothing, number(history_id)),
        RowKey::HistoryLocator(history_id) if matches!(row, Row::Appended(_)) => {
            (APPENDED, RowOwner::Nothing, number(history_id))
        }
        RowKey::HistoryLocator(history_id) => (HISTORY_LOCATOR, RowOwner::Nothing, number(history_id)),
        RowKey::ConfigCounters => (CONFIG_COUNTERS, RowOwner::Nothing, None),
        RowKey::Namespace(id) => (NAMESPACE, RowOwner::Nothing, Some(id.into())),
        RowKey::Access(AccessKey::TokenSecret) | RowKey::Upload(_) | RowKey::Chunk(..) => return Ok(None),
        RowKey::Access(AccessKey::Policy) => (POLICY, RowOwner::Nothing, None),
        RowKey::Access(AccessKey::User(name)) => (USER, RowOwner::Nothing, Some(name.into())),
        RowKey::Access(AccessKey::Role(name)) => (ROLE, RowOwner::Nothing, Some(name.into())),
        RowKey::Access(AccessKey::Key(name)) => (KEY, RowOwner::Nothing, Some(name.into())),
        RowKey::Audit(entry) => (AUDIT, RowOwner::Nothing, number(entry)),
        RowKey::AuditRange => (AUDIT_RANGE, RowOwner::Nothing, None),
        RowKey::HealthTransition(entry) => (HEALTH_LOG, RowOwner::Nothing, number(entry)),
        RowKey::HealthTransitionRange => (HEALTH_LOG_RANGE, RowOwner::Nothing, None),
        RowKey::Quota(QuotaScope::Cluster) => (CLUSTER_QUOTA, RowOwner::Nothing, None),
        RowKey::Quota(QuotaScope::Group(group)) => (GROUP_QUOTA, RowOwner::Nothing, Some(group.into())),
        RowKey::Quota(QuotaScope::Namespace(id)) => (NAMESPACE_QUOTA, RowOwner::Nothing, Some(id.into())),
        RowKey::Migration => (MIGRATION, RowOwner::Nothing, None),
        RowKey::MigrationBase(config) => (MIGRATION_BASE, RowOwner::Config(config), None),
        RowKey::Proposal(config) => (PROPOSAL, RowOwner::Config(config), None),
        RowKey::ProposedChange(id) => (PROPOSED_CHANGE, RowOwner::Nothing, Some(id.into())),
        RowKey::WaitingChanges(config) => (WAITING_CHANGES, RowOwner::Config(config), None),
        RowKey::CheckBinding(id) => (CHECK_BINDING, RowOwner::Nothing, Some(id.into())),
        RowKey::Primary(service) => (PRIMARY, RowOwner::Service(service), None),
        RowKey::Evacuation(id) => (EVACUATION, RowOwner::Nothing, Some(id.into())),
        RowKey::HostDrain(id) => (HOST_DRAIN, RowOwner::Nothing, Some(id.into())),
        RowKey::ItemBase(name) => (ITEM_BASE, RowOwner::Nothing, Some(name.into())),
        RowKey::ImportMark(service, address) => {
            (IMPORT_MARK, RowOwner::Service(service), Some(address.into()))
        }
    };
    let value = match row {
        Row::Labels(value) => serde_json::value::to_raw_value(value),
        Row::Switches(value) => serde_json::value::to_raw_value(value),
        Row::Service(value) => serde_json::value::to_raw_value(value),
        Row::Instance(value) => serde_json::value::to_raw_value(value),
        Row::Overlay(value) => serde_json::value::to_raw_value(value),
        Row::Plugin(value) => serde_json::value::to_raw_value(value),
        Row::Config(value) => serde_json::value::to_raw_value(value),
        Row::Text(value) | Row::ItemBase(value) => serde_json::value::to_raw_value(value),
        Row::History(value) => serde_json::value::to_raw_value(value),
        Row::HistoryLocator(value) => serde_json::value::to_raw_value(value),
        Row::Appended(value) => serde_json::value::to_raw_value(value),
        Row::ConfigCounters(value) => serde_json::value::to_raw_value(value),
        Row::Namespace(value) => serde_json::value::to_raw_value(value),
        Row::Access(value) => match &**value {
            AccessRow::Policy(value) => serde_json::value::to_raw_value(value),
            AccessRow::TokenSecret(value) => serde_json::value::to_raw_value(value),
            AccessRow::User(value) => serde_json::value::to_raw_value(value),
            AccessRow::Role(value) => serde_json::value::to_raw_value(value),
            AccessRow::Key(value) => serde_json::value::to_raw_value(value),
        },
        Row::Audit(value) => serde_json::value::to_raw_value(value),
        Row::AuditRange(value) => serde_json::value::to_raw_value(value),
        Row::Quota(value) => serde_json::value::to_raw_value(value),
        Row::Migration(value) => serde_json::value::to_raw_value(value),
        Row::MigrationBase(value) => serde_json::value::to_raw_value(value),
        Row::Proposal(value) => serde_json::value::to_raw_value(value),
        Row::ProposedChange(value) => serde_json::value::to_raw_value(value),
        Row::WaitingChanges(value) => serde_json::value::to_raw_value(value),
        Row::CheckBinding(value) => serde_json::value::to_raw_value(value),
        Row::Primary(value) => serde_json::value::to_raw_value(value),
        Row::Evacuation(value) => serde_json::value::to_raw_value(value),
        Row::HostDrain(value) => serde_json::value::to_raw_value(value),
        Row::ImportMark => serde_json::value::to_raw_value(&true),
        Row::Chunked(_) | Row::Upload(_) => {
            return Err(io::Error::other("content must be joined before it is written"));
        }
    }?;
    let (namespace, group, service, data_id) = match owner {
        RowOwner::Nothing => (None, None, None, None),
        RowOwner::Service(owner) => (Some(owner.namespace()), Some(owner.group()), Some(owner.name()), None),
        RowOwner::Config(owner) => {
            (Some(owner.namespace()), Some(owner.group()), None, Some(owner.data_id()))
        }
    };
    Ok(Some(RowLine { kind, namespace, group, service, data_id, id, value }))
}

enum RowOwner<'a> {
    Nothing,
    Service(&'a ServiceKey),
    Config(&'a ConfigKey),
}

const CONFIG: &str = "config";
const CONFIG_CONTENT: &str = "config-text";
const HISTORY: &str = "past";
const HISTORY_CONTENT: &str = "past-text";
const HISTORY_LOCATOR: &str = "past-place";
const APPENDED: &str = "past-appended";
const CONFIG_COUNTERS: &str = "config-counters";
const NAMESPACE: &str = "namespace";
const POLICY: &str = "access-policy";
const USER: &str = "user";
const ROLE: &str = "role";
const KEY: &str = "key";
const AUDIT: &str = "audit";
const AUDIT_RANGE: &str = "audit-ends";
const LABELS: &str = "labels";
const HEALTH_LOG: &str = "turn";
const HEALTH_LOG_RANGE: &str = "turn-ends";
const CLUSTER_QUOTA: &str = "quota";
const GROUP_QUOTA: &str = "group-quota";
const NAMESPACE_QUOTA: &str = "namespace-quota";
const MIGRATION: &str = "migration";
const MIGRATION_BASE: &str = "migration-base";
const PROPOSAL: &str = "proposal";
const PROPOSED_CHANGE: &str = "proposed-change";
const WAITING_CHANGES: &str = "waiting-changes";
const ITEM_BASE: &str = "migration-item";
const IMPORT_MARK: &str = "import-mark";
const CHECK_BINDING: &str = "check-binding";
const PRIMARY: &str = "primary";
const EVACUATION: &str = "evacuation";
const HOST_DRAIN: &str = "host-drain";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ParsedLine<'a> {
    kind: String,
    namespace: Option<String>,
    group: Option<String>,
    service: Option<String>,
    #[serde(rename = "dataId")]
    data_id: Option<String>,
    id: Option<String>,
    #[serde(borrow)]
    value: &'a RawValue,
}

impl ParsedLine<'_> {
    fn required(&self, field: &Option<String>, name: &str) -> Result<String, String> {
        field.clone().ok_or_else(|| missing_field(&self.kind, name))
    }

    fn service(&self) -> Result<ServiceKey, String> {
        let namespace = self.required(&self.namespace, "namespace")?;
        let group = self.required(&self.group, "group")?;
        Ok(ServiceKey::new(&namespace, &group, &self.required(&self.service, "service")?))
    }

    fn config(&self) -> Result<ConfigKey, String> {
        let namespace = self.required(&self.namespace, "namespace")?;
        let group = self.required(&self.group, "group")?;
        Ok(ConfigKey::new(&namespace, &group, &self.required(&self.data_id, "dataId")?))
    }

    fn number(&self) -> Result<u64, String> {
        self.id()?.parse().map_err(|_| format!("the id of a row of kind {:?} must be a number", self.kind))
    }

    fn id(&self) -> Result<String, String> {
        self.id.clone().ok_or_else(|| missing_field(&self.kind, "id"))
    }

    fn value<T: DeserializeOwned>(&self) -> Result<T, String> {
        serde_json::from_str(self.value.get())
            .map_err(|error| format!("value of a row {:?}: {error}", self.kind))
    }

    fn change(&self) -> Result<RowChange, String> {
        let (key, row) = match self.kind.as_str() {
            "switches" => (RowKey::Switches, Row::Switches(self.value()?)),
            "service" => (RowKey::Service(self.service()?), Row::Service(self.value()?)),
            "instance" => (RowKey::Instance(self.service()?, self.id()?), Row::Instance(self.value()?)),
            "overlay" => (RowKey::Overlay(self.service()?, self.id()?), Row::Overlay(self.value()?)),
            LABELS => (RowKey::Labels, Row::Labels(self.value()?)),
            CONFIG => (RowKey::Config(self.config()?), Row::Config(self.value()?)),
            CONFIG_CONTENT => (RowKey::ConfigContent(self.config()?, self.id()?), Row::Text(self.value()?)),
            HISTORY => (RowKey::History(self.config()?, self.number()?), Row::History(self.value()?)),
            HISTORY_CONTENT => (RowKey::HistoryContent(self.number()?), Row::Text(self.value()?)),
            HISTORY_LOCATOR => (RowKey::HistoryLocator(self.number()?), Row::HistoryLocator(self.value()?)),
            APPENDED => (RowKey::HistoryLocator(self.number()?), Row::Appended(self.value()?)),
            CONFIG_COUNTERS => (RowKey::ConfigCounters, Row::ConfigCounters(self.value()?)),
            NAMESPACE => (RowKey::Namespace(self.id()?), Row::Namespace(self.value()?)),
            POLICY => access(AccessKey::Policy, AccessRow::Policy(self.value()?)),
            USER => access(AccessKey::User(self.id()?), AccessRow::User(self.value()?)),
            ROLE => access(AccessKey::Role(self.id()?), AccessRow::Role(self.value()?)),
            KEY => access(AccessKey::Key(self.id()?), AccessRow::Key(self.value()?)),
            AUDIT => (RowKey::Audit(self.number()?), Row::Audit(self.value()?)),
            AUDIT_RANGE => (RowKey::AuditRange, Row::AuditRange(self.value()?)),
            HEALTH_LOG => (RowKey::HealthTransition(self.number()?), Row::Audit(self.value()?)),
            HEALTH_LOG_RANGE => (RowKey::HealthTransitionRange, Row::AuditRange(self.value()?)),
            CLUSTER_QUOTA => (RowKey::Quota(QuotaScope::Cluster), Row::Quota(self.value()?)),
            GROUP_QUOTA => (RowKey::Quota(QuotaScope::Group(self.id()?)), Row::Quota(self.value()?)),
            NAMESPACE_QUOTA => (RowKey::Quota(QuotaScope::Namespace(self.id()?)), Row::Quota(self.value()?)),
            MIGRATION => (RowKey::Migration, Row::Migration(self.value()?)),
            MIGRATION_BASE => (RowKey::MigrationBase(self.config()?), Row::MigrationBase(self.value()?)),
            PROPOSAL => (RowKey::Proposal(self.config()?), Row::Proposal(self.value()?)),
            PROPOSED_CHANGE => (RowKey::ProposedChange(self.id()?), Row::ProposedChange(self.value()?)),
            WAITING_CHANGES => (RowKey::WaitingChanges(self.config()?), Row::WaitingChanges(self.value()?)),
            ITEM_BASE => (RowKey::ItemBase(self.id()?), Row::ItemBase(self.value()?)),
            CHECK_BINDING => (RowKey::CheckBinding(self.id()?), Row::CheckBinding(self.value()?)),
            EVACUATION => (RowKey::Evacuation(self.id()?), Row::Evacuation(self.value()?)),
            HOST_DRAIN => (RowKey::HostDrain(self.id()?), Row::HostDrain(self.value()?)),
            PRIMARY => (RowKey::Primary(self.service()?), Row::Primary(self.value()?)),
            IMPORT_MARK => (RowKey::ImportMark(self.service()?, self.id()?), Row::ImportMark),
            kind => {
                let known = PluginKind::from_world(kind);
                let kind = known.ok_or_else(|| format!("this release knows no rows of kind {kind:?}"))?;
                (RowKey::Plugin(kind, self.id()?), Row::Plugin(self.value()?))
            }
        };
        Ok(RowChange { key, row: Some(row) })
    }
}

fn access(key: AccessKey, row: AccessRow) -> (RowKey, Row) {
    (RowKey::Access(key), Row::Access(Box::new(row)))
}

fn missing_field(kind: &str, field: &str) -> String {
    format!("a row of kind {kind:?} needs {field:?}")
}

/// Decodes a line, with or without its line feed. Fails if it is invalid or this release would lose a field.
pub(super) fn decode_line(line: &[u8]) -> Result<RowChange, String> {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    let parsed_line: ParsedLine<'_> = serde_json::from_slice(line).map_err(|error| error.to_string())?;
    let change = parsed_line.change()?;
    if let (RowKey::Instance(_, id), Some(Row::Instance(instance))) = (&change.key, &change.row)
        && *id != instance.address()
    {
        return Err(format!("the id is {id:?}, and the value is that of {:?}", instance.address()));
    }
    let reencoded = encode_line(&change).and_then(|reencoded| Ok(serde_json::to_vec(&reencoded)?));
    let reencoded = reencoded.map_err(|error| error.to_string())?;
    // Lines written by this release round-trip exactly. Others must not lose any field.
    if reencoded != line {
        let parsed = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).map_err(|error| error.to_string());
        if let Some(field) = find_lost_field(&parsed(line)?, &parsed(&reencoded)?) {
            return Err(format!("this release does not know {field}, or would change it"));
        }
    }
    Ok(change)
}

/// Returns the path of a non-empty field that was lost or changed by re-encoding.
fn find_lost_field(original: &Value, reencoded: &Value) -> Option<String> {
    let join_path =
        |name: String, inner: &str| if inner.is_empty() { name } else { format!("{name}.{inner}") };
    match (original, reencoded) {
        (Value::Object(original), Value::Object(reencoded)) => {
            original.iter().find_map(|(name, original)| {
                let inner = match reencoded.get(name) {
                    Some(reencoded) => find_lost_field(original, reencoded)?,
                    None if is_empty(original) => return None,
                    None => String::new(),
                };
                Some(join_path(name.clone(), &inner))
            })
        }
        (Value::Array(original), Value::Array(reencoded)) if original.len() == reencoded.len() => {
            let mut pairs = original.iter().zip(reencoded).enumerate();
            pairs.find_map(|(at, (original, reencoded))| {
                Some(join_path(at.to_string(), &find_lost_field(original, reencoded)?))
            })
        }
        // Treat 1 and 1.0 as equal.
        (Value::Number(original), Value::Number(reencoded)) if original.as_f64() == reencoded.as_f64() => {
            None
        }
        (original, reencoded) => (original != reencoded).then(String::new),
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.is_empty(),
        Value::Object(items) => items.is_empty(),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::model::service::ClusterSettings;

    const SERVICE: &str = r#"{"kind":"service","namespace":"public","group":"G","service":"s","value":{}}"#;

    #[track_caller]
    fn assert_rejected(line: &str, reason: &str) {
        let error = decode_line(line.as_bytes()).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }

    #[test]
    fn unknown_kinds_and_fields_are_rejected() {
        decode_line(SERVICE.as_bytes()).unwrap();
        assert_rejected(
            &SERVICE.replace("service\",\"name", "sidecar\",\"name"),
            "no rows of kind \"sidecar\"",
        );
        assert_rejected(&SERVICE.replace("\"group\"", "\"gruop\""), "gruop");
        assert_rejected(&SERVICE.replace("\"group\":\"G\",", ""), "needs \"group\"");
        assert_rejected(
            &SERVICE.replace("{}", r#"{"metadata":{"a":"b"},"owner":"x"}"#),
            "does not know value.owner,",
        );
        let mut cluster = serde_json::to_value(ClusterSettings::default()).unwrap();
        cluster["colour"] = 7.into();
        let clusters = format!(r#"{{"clusters":{{"A":{cluster}}}}}"#);
        assert_rejected(&SERVICE.replace("{}", &clusters), "value.clusters.A");
        assert_rejected(&SERVICE.replace("{}", "{} }"), "column");
        assert_rejected("", "EOF");
    }

    #[test]
    fn edited_line_is_accepted_if_lossless() {
        let spaced = r#" {"value": {"protect_threshold": 1, "owner": null}, "kind": "service", "service": "s",
            "namespace": "public", "group": "G"}"#;
        let Some(Row::Service(row)) = decode_line(spaced.as_bytes()).unwrap().row else { unreachable!() };
        assert!((row.protect_threshold - 1.0).abs() < f32::EPSILON);
    }

    #[test]
    fn an_instance_under_another_address_is_refused() {
        let instance = muster_core::Instance::new("127.0.0.1", 80);
        let key = RowKey::Instance(ServiceKey::new("", "", "s"), instance.address());
        let change = RowChange { key, row: Some(Row::Instance(instance)) };
        let line = serde_json::to_string(&encode_line(&change).unwrap()).unwrap();
        assert_eq!(decode_line(line.as_bytes()).unwrap(), change);
        assert_rejected(&line.replace("127.0.0.1:80", "127.0.0.1:81"), "that of \"127.0.0.1:80\"");
    }
}
