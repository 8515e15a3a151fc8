//! Converts rows to and from JSON lines.

use muster_core::access::{AccessKey, AccessRow};
use muster_core::config::{ConfigKey, Scope};
use muster_core::ids::ServiceKey;
use muster_core::persist::{Change, Row, RowKey};
use muster_core::plugin::PluginKind;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::io;

/// A row. Fields that its kind does not have are left out.
#[derive(Serialize)]
pub(crate) struct Line<'a> {
    /// `switches`, `service`, `instance`, `overlay`, the kind of a plugin, or one of the constants below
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
/// must not grant access, and a restored cluster generates a new key.
pub(crate) fn line_of(change: &Change) -> io::Result<Option<Line<'_>>> {
    let Some(row) = &change.row else { return Ok(None) };
    if change.key.as_piece().is_some() {
        return Ok(None);
    }
    let number = |number: &u64| Some(Cow::Owned(number.to_string()));
    let (kind, of, id): (_, Of<'_>, Option<Cow<'_, str>>) = match &change.key {
        RowKey::Labels => (LABELS, Of::Nothing, None),
        RowKey::Switches => ("switches", Of::Nothing, None),
        RowKey::Service(service) => ("service", Of::Service(service), None),
        RowKey::Instance(service, address) => ("instance", Of::Service(service), Some(address.into())),
        RowKey::Overlay(service, id) => ("overlay", Of::Service(service), Some(id.into())),
        RowKey::Plugin(kind, name) => (kind.world(), Of::Nothing, Some(name.into())),
        RowKey::Config(config) => (CONFIG, Of::Config(config), None),
        RowKey::ConfigText(config, gray) => (CONFIG_TEXT, Of::Config(config), Some(gray.into())),
        RowKey::Past(config, past) => (PAST, Of::Config(config), number(past)),
        RowKey::PastText(past) => (PAST_TEXT, Of::Nothing, number(past)),
        RowKey::PastPlace(past) if matches!(row, Row::Appended(_)) => (APPENDED, Of::Nothing, number(past)),
        RowKey::PastPlace(past) => (PAST_PLACE, Of::Nothing, number(past)),
        RowKey::ConfigCounters => (CONFIG_COUNTERS, Of::Nothing, None),
        RowKey::Namespace(id) => (NAMESPACE, Of::Nothing, Some(id.into())),
        RowKey::Access(AccessKey::Tokens) | RowKey::Upload(_) | RowKey::Chunk(..) => return Ok(None),
        RowKey::Access(AccessKey::Policy) => (POLICY, Of::Nothing, None),
        RowKey::Access(AccessKey::User(name)) => (USER, Of::Nothing, Some(name.into())),
        RowKey::Access(AccessKey::Role(name)) => (ROLE, Of::Nothing, Some(name.into())),
        RowKey::Access(AccessKey::Key(name)) => (KEY, Of::Nothing, Some(name.into())),
        RowKey::Audit(entry) => (AUDIT, Of::Nothing, number(entry)),
        RowKey::AuditEnds => (AUDIT_ENDS, Of::Nothing, None),
        RowKey::Turn(entry) => (TURN, Of::Nothing, number(entry)),
        RowKey::TurnEnds => (TURN_ENDS, Of::Nothing, None),
        RowKey::Quota(Scope::Cluster) => (CLUSTER_QUOTA, Of::Nothing, None),
        RowKey::Quota(Scope::Group(group)) => (GROUP_QUOTA, Of::Nothing, Some(group.into())),
        RowKey::Quota(Scope::Namespace(id)) => (NAMESPACE_QUOTA, Of::Nothing, Some(id.into())),
    };
    let value = match row {
        Row::Labels(value) => serde_json::value::to_raw_value(value),
        Row::Switches(value) => serde_json::value::to_raw_value(value),
        Row::Service(value) => serde_json::value::to_raw_value(value),
        Row::Instance(value) => serde_json::value::to_raw_value(value),
        Row::Overlay(value) => serde_json::value::to_raw_value(value),
        Row::Plugin(value) => serde_json::value::to_raw_value(value),
        Row::Config(value) => serde_json::value::to_raw_value(value),
        Row::Text(value) => serde_json::value::to_raw_value(value),
        Row::Past(value) => serde_json::value::to_raw_value(value),
        Row::PastPlace(value) => serde_json::value::to_raw_value(value),
        Row::Appended(value) => serde_json::value::to_raw_value(value),
        Row::ConfigCounters(value) => serde_json::value::to_raw_value(value),
        Row::Namespace(value) => serde_json::value::to_raw_value(value),
        Row::Access(value) => match &**value {
            AccessRow::Policy(value) => serde_json::value::to_raw_value(value),
            AccessRow::Tokens(value) => serde_json::value::to_raw_value(value),
            AccessRow::User(value) => serde_json::value::to_raw_value(value),
            AccessRow::Role(value) => serde_json::value::to_raw_value(value),
            AccessRow::Key(value) => serde_json::value::to_raw_value(value),
        },
        Row::Audit(value) => serde_json::value::to_raw_value(value),
        Row::AuditEnds(value) => serde_json::value::to_raw_value(value),
        Row::Quota(value) => serde_json::value::to_raw_value(value),
        Row::Chunked(_) | Row::Upload(_) => {
            return Err(io::Error::other("content must be joined before it is written"));
        }
    }?;
    let (namespace, group, service, data_id) = match of {
        Of::Nothing => (None, None, None, None),
        Of::Service(of) => (Some(of.namespace()), Some(of.group()), Some(of.name()), None),
        Of::Config(of) => (Some(of.namespace()), Some(of.group()), None, Some(of.data_id())),
    };
    Ok(Some(Line { kind, namespace, group, service, data_id, id, value }))
}

enum Of<'a> {
    Nothing,
    Service(&'a ServiceKey),
    Config(&'a ConfigKey),
}

const CONFIG: &str = "config";
const CONFIG_TEXT: &str = "config-text";
const PAST: &str = "past";
const PAST_TEXT: &str = "past-text";
const PAST_PLACE: &str = "past-place";
const APPENDED: &str = "past-appended";
const CONFIG_COUNTERS: &str = "config-counters";
const NAMESPACE: &str = "namespace";
const POLICY: &str = "access-policy";
const USER: &str = "user";
const ROLE: &str = "role";
const KEY: &str = "key";
const AUDIT: &str = "audit";
const AUDIT_ENDS: &str = "audit-ends";
const LABELS: &str = "labels";
const TURN: &str = "turn";
const TURN_ENDS: &str = "turn-ends";
const CLUSTER_QUOTA: &str = "quota";
const GROUP_QUOTA: &str = "group-quota";
const NAMESPACE_QUOTA: &str = "namespace-quota";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Found<'a> {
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

impl Found<'_> {
    fn part(&self, part: &Option<String>, name: &str) -> Result<String, String> {
        part.clone().ok_or_else(|| lacks(&self.kind, name))
    }

    fn service(&self) -> Result<ServiceKey, String> {
        let (namespace, group) = (self.part(&self.namespace, "namespace")?, self.part(&self.group, "group")?);
        Ok(ServiceKey::new(&namespace, &group, &self.part(&self.service, "service")?))
    }

    fn config(&self) -> Result<ConfigKey, String> {
        let (namespace, group) = (self.part(&self.namespace, "namespace")?, self.part(&self.group, "group")?);
        Ok(ConfigKey::new(&namespace, &group, &self.part(&self.data_id, "dataId")?))
    }

    fn number(&self) -> Result<u64, String> {
        self.id()?.parse().map_err(|_| format!("the id of a row of kind {:?} must be a number", self.kind))
    }

    fn id(&self) -> Result<String, String> {
        self.id.clone().ok_or_else(|| lacks(&self.kind, "id"))
    }

    fn value<T: DeserializeOwned>(&self) -> Result<T, String> {
        serde_json::from_str(self.value.get())
            .map_err(|error| format!("value of a row {:?}: {error}", self.kind))
    }

    fn change(&self) -> Result<Change, String> {
        let (key, row) = match self.kind.as_str() {
            "switches" => (RowKey::Switches, Row::Switches(self.value()?)),
            "service" => (RowKey::Service(self.service()?), Row::Service(self.value()?)),
            "instance" => (RowKey::Instance(self.service()?, self.id()?), Row::Instance(self.value()?)),
            "overlay" => (RowKey::Overlay(self.service()?, self.id()?), Row::Overlay(self.value()?)),
            LABELS => (RowKey::Labels, Row::Labels(self.value()?)),
            CONFIG => (RowKey::Config(self.config()?), Row::Config(self.value()?)),
            CONFIG_TEXT => (RowKey::ConfigText(self.config()?, self.id()?), Row::Text(self.value()?)),
            PAST => (RowKey::Past(self.config()?, self.number()?), Row::Past(self.value()?)),
            PAST_TEXT => (RowKey::PastText(self.number()?), Row::Text(self.value()?)),
            PAST_PLACE => (RowKey::PastPlace(self.number()?), Row::PastPlace(self.value()?)),
            APPENDED => (RowKey::PastPlace(self.number()?), Row::Appended(self.value()?)),
            CONFIG_COUNTERS => (RowKey::ConfigCounters, Row::ConfigCounters(self.value()?)),
            NAMESPACE => (RowKey::Namespace(self.id()?), Row::Namespace(self.value()?)),
            POLICY => access(AccessKey::Policy, AccessRow::Policy(self.value()?)),
            USER => access(AccessKey::User(self.id()?), AccessRow::User(self.value()?)),
            ROLE => access(AccessKey::Role(self.id()?), AccessRow::Role(self.value()?)),
            KEY => access(AccessKey::Key(self.id()?), AccessRow::Key(self.value()?)),
            AUDIT => (RowKey::Audit(self.number()?), Row::Audit(self.value()?)),
            AUDIT_ENDS => (RowKey::AuditEnds, Row::AuditEnds(self.value()?)),
            TURN => (RowKey::Turn(self.number()?), Row::Audit(self.value()?)),
            TURN_ENDS => (RowKey::TurnEnds, Row::AuditEnds(self.value()?)),
            CLUSTER_QUOTA => (RowKey::Quota(Scope::Cluster), Row::Quota(self.value()?)),
            GROUP_QUOTA => (RowKey::Quota(Scope::Group(self.id()?)), Row::Quota(self.value()?)),
            NAMESPACE_QUOTA => (RowKey::Quota(Scope::Namespace(self.id()?)), Row::Quota(self.value()?)),
            kind => {
                let known = PluginKind::of_world(kind);
                let kind = known.ok_or_else(|| format!("this release knows no rows of kind {kind:?}"))?;
                (RowKey::Plugin(kind, self.id()?), Row::Plugin(self.value()?))
            }
        };
        Ok(Change { key, row: Some(row) })
    }
}

fn access(key: AccessKey, row: AccessRow) -> (RowKey, Row) {
    (RowKey::Access(key), Row::Access(Box::new(row)))
}

fn lacks(kind: &str, field: &str) -> String {
    format!("a row of kind {kind:?} needs {field:?}")
}

/// Decodes a line, with or without its line feed. Fails if it is invalid or this release would lose a field.
pub(super) fn row_of(line: &[u8]) -> Result<Change, String> {
    let line = line.strip_suffix(b"\n").unwrap_or(line);
    let found: Found<'_> = serde_json::from_slice(line).map_err(|error| error.to_string())?;
    let change = found.change()?;
    if let (RowKey::Instance(_, id), Some(Row::Instance(instance))) = (&change.key, &change.row)
        && *id != instance.address()
    {
        return Err(format!("the id is {id:?}, and the value is that of {:?}", instance.address()));
    }
    let again = line_of(&change).and_then(|again| Ok(serde_json::to_vec(&again)?));
    let again = again.map_err(|error| error.to_string())?;
    // Lines written by this release round-trip exactly. Others must not lose any field.
    if again != line {
        let parsed = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).map_err(|error| error.to_string());
        if let Some(field) = lost(&parsed(line)?, &parsed(&again)?) {
            return Err(format!("this release does not know {field}, or would change it"));
        }
    }
    Ok(change)
}

/// Returns the path of a non-empty field that was lost or changed by re-encoding.
fn lost(given: &Value, kept: &Value) -> Option<String> {
    let below = |name: String, inner: &str| if inner.is_empty() { name } else { format!("{name}.{inner}") };
    match (given, kept) {
        (Value::Object(given), Value::Object(kept)) => given.iter().find_map(|(name, given)| {
            let inner = match kept.get(name) {
                Some(kept) => lost(given, kept)?,
                None if is_empty(given) => return None,
                None => String::new(),
            };
            Some(below(name.clone(), &inner))
        }),
        (Value::Array(given), Value::Array(kept)) if given.len() == kept.len() => {
            let mut pairs = given.iter().zip(kept).enumerate();
            pairs.find_map(|(at, (given, kept))| Some(below(at.to_string(), &lost(given, kept)?)))
        }
        // 1 and 1.0
        (Value::Number(given), Value::Number(kept)) if given.as_f64() == kept.as_f64() => None,
        (given, kept) => (given != kept).then(String::new),
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(all) => all.is_empty(),
        Value::Object(all) => all.is_empty(),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::service::ClusterSettings;

    const SERVICE: &str = r#"{"kind":"service","namespace":"public","group":"G","service":"s","value":{}}"#;

    #[track_caller]
    fn refuses(line: &str, why: &str) {
        let error = row_of(line.as_bytes()).unwrap_err();
        assert!(error.contains(why), "{error}");
    }

    #[test]
    fn what_is_unknown_is_refused_by_name() {
        row_of(SERVICE.as_bytes()).unwrap();
        refuses(&SERVICE.replace("service\",\"name", "sidecar\",\"name"), "no rows of kind \"sidecar\"");
        refuses(&SERVICE.replace("\"group\"", "\"gruop\""), "gruop");
        refuses(&SERVICE.replace("\"group\":\"G\",", ""), "needs \"group\"");
        refuses(
            &SERVICE.replace("{}", r#"{"metadata":{"a":"b"},"owner":"x"}"#),
            "does not know value.owner,",
        );
        let mut cluster = serde_json::to_value(ClusterSettings::default()).unwrap();
        cluster["colour"] = 7.into();
        let clusters = format!(r#"{{"clusters":{{"A":{cluster}}}}}"#);
        refuses(&SERVICE.replace("{}", &clusters), "value.clusters.A");
        refuses(&SERVICE.replace("{}", "{} }"), "column");
        refuses("", "EOF");
    }

    #[test]
    fn an_edited_line_is_taken_where_nothing_is_lost() {
        let spaced = r#" {"value": {"protect_threshold": 1, "owner": null}, "kind": "service", "service": "s",
            "namespace": "public", "group": "G"}"#;
        let Some(Row::Service(row)) = row_of(spaced.as_bytes()).unwrap().row else { unreachable!() };
        assert!((row.protect_threshold - 1.0).abs() < f32::EPSILON);
    }

    #[test]
    fn an_instance_under_another_address_is_refused() {
        let instance = muster_core::Instance::new("127.0.0.1", 80);
        let key = RowKey::Instance(ServiceKey::new("", "", "s"), instance.address());
        let change = Change { key, row: Some(Row::Instance(instance)) };
        let line = serde_json::to_string(&line_of(&change).unwrap()).unwrap();
        assert_eq!(row_of(line.as_bytes()).unwrap(), change);
        refuses(&line.replace("127.0.0.1:80", "127.0.0.1:81"), "that of \"127.0.0.1:80\"");
    }
}
