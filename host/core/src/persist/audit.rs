//! Writes audit log entries and describes row changes for them.

use super::{Command, Reply, Row, RowChange, RowKey, Rows, apply, put, remove};
use crate::access::audit::{
    AuditEntry, AuditLogKind, AuditRange, FieldChange, MAX_VALUE_CHARS, ResourceChange,
};
use crate::access::{AccessKey, AccessRow, ApiKey, Role};
use crate::config::{Config, ConfigKey, ProposedChange};
use crate::model::instance::Instance;
use crate::model::service::ServiceMetadata;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of entries per log. The oldest are evicted.
const MAX_ENTRIES: u64 = 50_000;
/// Maximum number of objects that one entry of the audit log names.
pub const MAX_ROWS_PER_ENTRY: usize = 20;
const MAX_FIELDS_PER_ROW: usize = 20;
/// Maximum length in bytes of the permissions, users or roles that one field lists as added or removed.
const MAX_LIST_DIFF_BYTES: usize = 16 * 1024;
/// Fields whose values are redacted. A checker's settings may contain a password.
const SECRET_FIELDS: [&str; 6] = ["password", "digest", "epoch", "settings", "tokens", "secret"];
/// Fields of a plugin's row that are stored under a former name, and their names in the log.
const PLUGIN_FIELDS: [(&str, &str); 6] = [
    ("bound", "bindings"),
    ("calledOff", "disabled"),
    ("candidate.pushed", "candidate.promotion"),
    ("granted", "grants"),
    ("withdrawn.why", "rolledBack.reason"),
    ("withdrawn", "rolledBack"),
];
pub(super) const REDACTED: &str = "(hidden)";

/// A command with its audit log entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AuditedCommand {
    /// The entry.
    pub entry: AuditEntry,
    /// `None` to write only the entry.
    pub command: Option<Command>,
}

pub(super) const fn entry_key(log: AuditLogKind, number: u64) -> RowKey {
    match log {
        AuditLogKind::Changes => RowKey::Audit(number),
        AuditLogKind::Health => RowKey::HealthTransition(number),
    }
}

/// Returns the key of the row that holds the [`AuditRange`] of `log`.
pub const fn range_key(log: AuditLogKind) -> RowKey {
    match log {
        AuditLogKind::Changes => RowKey::AuditRange,
        AuditLogKind::Health => RowKey::HealthTransitionRange,
    }
}

/// Applies the command and writes the entry if it changed anything. Each health transition gets its own
/// entry, so the log's size is bounded regardless of batch size.
///
/// # Errors
/// Fails if `rows` cannot be read.
pub(super) fn run<R: Rows>(
    rows: &R,
    audited: &AuditedCommand,
    log: AuditLogKind,
) -> Result<(Reply, Vec<RowChange>), R::Error> {
    let mut changes = Vec::new();
    if let Some(command) = &audited.command {
        let (reply, applied) = apply(rows, command)?;
        if reply != Reply::Done || applied.is_empty() {
            return Ok((reply, applied));
        }
        changes = applied;
    }
    let mut range = match rows.get(&range_key(log))? {
        Some(Row::AuditRange(range)) => range,
        _ => AuditRange::default(),
    };
    let entries = match log {
        AuditLogKind::Changes => vec![audited.entry.clone()],
        AuditLogKind::Health => split_entry(&audited.entry),
    };
    for entry in entries {
        changes.push(put(entry_key(log, range.next), Row::Audit(Box::new(entry))));
        range.next += 1;
        // Evicts two only after a release has lowered the limit.
        for _ in 0..2 {
            if range.next - range.first > MAX_ENTRIES {
                changes.push(remove(entry_key(log, range.first)));
                range.first += 1;
            }
        }
    }
    changes.push(put(range_key(log), Row::AuditRange(range)));
    Ok((Reply::Done, changes))
}

fn split_entry(entry: &AuditEntry) -> Vec<AuditEntry> {
    let single_entry = |change: &ResourceChange| AuditEntry {
        changes: vec![change.clone()],
        actor: entry.actor.clone(),
        note: entry.note.clone(),
        ..*entry
    };
    entry.changes.iter().map(single_entry).collect()
}

/// Describes what `command` would change, for the audit log. Also returns the number of omitted rows.
///
/// # Errors
/// Fails if `rows` cannot be read.
pub fn describe<R: Rows>(rows: &R, command: &Command) -> Result<(Vec<ResourceChange>, u32), R::Error> {
    let (_, changes) = apply(rows, command)?;
    let named = || changes.iter().filter_map(|change| Some((name(change)?, change)));
    let mut described = Vec::new();
    for (resource, RowChange { key, row }) in named().take(MAX_ROWS_PER_ENTRY) {
        let before = rows.get(key)?;
        // Every plugin has a state before its row is first written.
        let initial = matches!(key, RowKey::Plugin(..)).then(|| Row::Plugin(Box::default()));
        let fields = diff_fields(&fields(before.as_ref().or(initial.as_ref())), &fields(row.as_ref()));
        let fields =
            fields.into_iter().flat_map(|field| itemized(field, before.as_ref(), row.as_ref())).collect();
        described.push(ResourceChange {
            resource: resource.into(),
            existed: before.is_some(),
            exists: row.is_some(),
            fields,
        });
    }
    let further = further_proposed(&changes);
    let total = named().count() + further.len();
    described.extend(further.into_iter().take(MAX_ROWS_PER_ENTRY - described.len()).map(|config| {
        let resource = format!("proposal for configuration {config}").into();
        ResourceChange { resource, existed: true, exists: true, fields: Vec::new() }
    }));
    Ok((described, u32::try_from(total.saturating_sub(MAX_ROWS_PER_ENTRY)).unwrap_or(u32::MAX)))
}

/// Returns the configurations of changed proposals that no row is named after. An entry lists them without
/// fields, so that it is found by each name.
fn further_proposed(changes: &[RowChange]) -> BTreeSet<&ConfigKey> {
    let mut named = BTreeSet::new();
    let mut proposed = BTreeSet::new();
    for RowChange { key, row } in changes {
        match (key, row) {
            (RowKey::Config(config), _) => named.extend([config]),
            (_, Some(Row::ProposedChange(proposal))) => {
                named.extend(proposal.keys().next());
                proposed.extend(proposal.keys());
            }
            _ => {}
        }
    }
    &proposed - &named
}

/// Returns the display name of a row, or `None` for an auxiliary row.
fn name(RowChange { key, row }: &RowChange) -> Option<String> {
    Some(match key {
        RowKey::Labels => "labels of subscribers".into(),
        RowKey::Switches => "switches".into(),
        RowKey::Service(service) => format!("service {service}"),
        RowKey::Instance(service, address) => format!("instance {address} of {service}"),
        RowKey::Overlay(service, id) => format!("what operators set for instance {id} of {service}"),
        RowKey::Plugin(kind, name) => format!("{} {name}", kind.world()),
        RowKey::Config(config) => format!("configuration {config}"),
        RowKey::Proposal(config) => format!("proposal for configuration {config}"),
        RowKey::ProposedChange(_) => match row {
            Some(Row::ProposedChange(new)) => format!("proposal for configuration {}", new.keys().next()?),
            _ => return None,
        },
        RowKey::CheckBinding(_) => match row {
            Some(Row::CheckBinding(new)) => format!("check binding {}", new.scope),
            _ => return None,
        },
        RowKey::Primary(service) => format!("primary of service {service}"),
        RowKey::Evacuation(id) => format!("evacuation of {id}"),
        RowKey::HostDrain(id) => format!("drain of {id}"),
        RowKey::Namespace(id) => format!("namespace {id}"),
        RowKey::Migration => "migration".into(),
        RowKey::MigrationBase(config) => format!("what a migration may overwrite of configuration {config}"),
        RowKey::Quota(scope) => format!("quota of {scope}"),
        RowKey::Access(AccessKey::Policy) => "who administers".into(),
        RowKey::Access(AccessKey::TokenSecret) => "what tokens are signed with".into(),
        RowKey::Access(AccessKey::User(name)) => format!("user {name}"),
        RowKey::Access(AccessKey::Role(name)) => format!("role {name}"),
        RowKey::Access(AccessKey::Key(name)) => format!("key {name}"),
        RowKey::ConfigContent(..)
        | RowKey::WaitingChanges(_)
        | RowKey::ItemBase(_)
        | RowKey::ImportMark(..)
        | RowKey::History(..)
        | RowKey::HistoryContent(_)
        | RowKey::HistoryLocator(_)
        | RowKey::ConfigCounters
        | RowKey::Upload(_)
        | RowKey::Chunk(..)
        | RowKey::Audit(_)
        | RowKey::AuditRange
        | RowKey::HealthTransition(_)
        | RowKey::HealthTransitionRange => return None,
    })
}

/// Flattens a row into values by dotted path.
fn fields(row: Option<&Row>) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    let text = match row {
        // The entry itself has the scope, the time and the user of an evacuation or a host drain.
        None | Some(Row::Text(_) | Row::Evacuation(_) | Row::HostDrain(_)) => return all,
        Some(Row::Access(row)) => match &**row {
            AccessRow::TokenSecret(_) => return all,
            row => serde_json::to_string(row),
        },
        Some(Row::Config(config)) => {
            // History bookkeeping is not a user's change.
            let config = Config { appended: Vec::new(), ..(**config).clone() };
            serde_json::to_string(&Row::Config(Box::new(config)))
        }
        Some(Row::Instance(instance)) => {
            // Its check record is not a user's change.
            serde_json::to_string(&Row::Instance(Instance { check: Default::default(), ..instance.clone() }))
        }
        // What is kept for an undo would repeat the previous entry.
        Some(Row::Service(service)) => serde_json::to_string(&Row::Service(ServiceMetadata {
            previous: BTreeMap::new(),
            ..service.clone()
        })),
        Some(Row::CheckBinding(binding)) => serde_json::to_string(&json!({ "CheckBinding": binding.check })),
        // The claims of the other servers follow from probes.
        Some(Row::Primary(record)) => {
            let server = record.primary().map(|primary| &primary.server);
            serde_json::to_string(&json!({ "Primary": { "server": server } }))
        }
        Some(Row::ProposedChange(proposal)) => {
            // The edits have digests of contents that may become secrets.
            let edits: Vec<_> = proposal.keys().map(ToString::to_string).collect();
            let ProposedChange { id, author, comment, decision, .. } = &**proposal;
            let withdrawn = proposal.is_withdrawn().then_some(true);
            let shown = json!({
                "id": id,
                "author": author,
                "comment": comment,
                "edits": edits,
                "decision": decision,
                "withdrawn": withdrawn,
            });
            serde_json::to_string(&json!({ "ProposedChange": shown }))
        }
        Some(row) => serde_json::to_string(row),
    };
    // Going through text keeps `f32` values short. Both row enums are externally tagged; the tag is skipped.
    if let Ok(Value::Object(row)) = serde_json::from_str(&text.unwrap_or_default()) {
        row.values().for_each(|value| collect(String::new(), value, &mut all));
    }
    if matches!(row, Some(Row::Plugin(_))) {
        // The remembered versions only repeat the other fields.
        all.retain(|path, _| !path.starts_with("known"));
        return all.into_iter().map(|(path, value)| (plugin_field(path), value)).collect();
    }
    all
}

fn plugin_field(path: String) -> String {
    let renamed = |(stored, name): &(&str, &str)| Some(format!("{name}{}", path.strip_prefix(stored)?));
    PLUGIN_FIELDS.iter().find_map(renamed).unwrap_or(path)
}

fn collect(path: String, value: &Value, into: &mut BTreeMap<String, String>) {
    let child_path = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            fields.iter().for_each(|(name, value)| collect(child_path(name), value, into));
        }
        Value::Array(items) => match items.iter().map(format_value).collect::<Option<Vec<_>>>() {
            Some(texts) => drop(into.insert(path, texts.join(", "))),
            None => {
                (0..).zip(items).for_each(|(index, item)| collect(format!("{path}[{index}]"), item, into))
            }
        },
        value => into.extend(format_value(value).map(|text| (path, text))),
    }
}

/// Formats a value that needs no names of fields: a scalar, or a permission.
fn format_value(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Object(_) => Some(format!("{} {}", value["resource"].as_str()?, value["action"].as_str()?)),
        Value::Array(_) => None,
        other => Some(other.to_string()),
    }
}

fn is_secret(path: &str) -> bool {
    path.split(['.', '[']).any(|part| SECRET_FIELDS.iter().any(|secret| part.eq_ignore_ascii_case(secret)))
}

fn diff_fields(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> Vec<FieldChange> {
    let names = before.keys().chain(after.keys().filter(|name| !before.contains_key(*name)));
    let mut changed: Vec<_> = names.filter(|name| before.get(*name) != after.get(*name)).collect();
    // The items of a long list must not displace the other fields.
    changed.sort_by_key(|name| name.contains('['));
    let display = |name: &str, value: Option<&String>| -> Box<str> {
        match value {
            None => "".into(),
            Some(_) if is_secret(name) => REDACTED.into(),
            Some(value) => value.chars().take(MAX_VALUE_CHARS).collect::<String>().into(),
        }
    };
    let field = |name: &String| FieldChange {
        name: name.chars().take(MAX_VALUE_CHARS).collect::<String>().into(),
        before: display(name, before.get(name)),
        after: display(name, after.get(name)),
    };
    let rest = (changed.len() > MAX_FIELDS_PER_ROW).then(|| FieldChange {
        name: "fields not listed".into(),
        before: "".into(),
        after: (changed.len() - MAX_FIELDS_PER_ROW).to_string().into(),
    });
    changed.into_iter().take(MAX_FIELDS_PER_ROW).map(field).chain(rest).collect()
}

/// Returns the items of the list `name` of a user, role or key.
fn access_list(row: Option<&Row>, name: &str) -> BTreeSet<String> {
    let Some(Row::Access(row)) = row else { return BTreeSet::new() };
    match (&**row, name) {
        (AccessRow::User(user), "roles") => user.roles.clone(),
        (AccessRow::Role(role), "users") => role.users.clone(),
        (
            AccessRow::Role(Role { permissions, .. }) | AccessRow::Key(ApiKey { permissions, .. }),
            "permissions",
        ) => permissions.iter().map(ToString::to_string).collect(),
        _ => BTreeSet::new(),
    }
}

/// Replaces a truncated list of permissions, users or roles by the fields `NAME.added` and `NAME.removed`.
fn itemized(field: FieldChange, before: Option<&Row>, after: Option<&Row>) -> Vec<FieldChange> {
    let is_truncated =
        [&field.before, &field.after].iter().any(|value| value.chars().count() >= MAX_VALUE_CHARS);
    let before = access_list(before, &field.name);
    let after = access_list(after, &field.name);
    if !is_truncated || before == after {
        return vec![field];
    }
    let changes = [("added", after.difference(&before)), ("removed", before.difference(&after))];
    let fields = changes.into_iter().map(|(change, items)| FieldChange {
        name: format!("{}.{change}", field.name).into(),
        before: "".into(),
        after: join_bounded(items).into(),
    });
    fields.filter(|field| !field.after.is_empty()).collect()
}

/// Joins whole items up to [`MAX_LIST_DIFF_BYTES`], and counts the rest.
fn join_bounded<'a>(mut items: impl Iterator<Item = &'a String>) -> String {
    let mut text = String::new();
    while let Some(item) = items.next() {
        if text.len() + item.len() > MAX_LIST_DIFF_BYTES {
            return format!("{text} and {} more", items.count() + 1);
        }
        text.extend([if text.is_empty() { "" } else { ", " }, item]);
    }
    text
}

// The stored entries of every release identify their resource only by its description.
impl ResourceChange {
    /// Returns the configuration that the change is about, or whose proposal or migration it is about.
    pub(super) fn config(&self) -> Option<ConfigKey> {
        let (namespace, rest) = self.resource.split_once("configuration ")?.1.split_once('/')?;
        let (group, data_id) = rest.split_once('/')?;
        Some(ConfigKey::new(namespace, group, data_id))
    }

    /// Returns the service, given that the change is about an instance.
    pub(super) fn service(&self) -> Option<&str> {
        Some(self.resource.split_once(" of ")?.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::audit::{AuditActor, health_transition};
    use crate::access::{AccessCommand, RedactedString, User};
    use crate::base::ids::ServiceKey;
    use crate::base::time::Millis;
    use crate::persist::MemoryRows;

    fn entry() -> AuditEntry {
        let actor = AuditActor { name: Some("dana".into()), from: "127.0.0.1".into() };
        AuditEntry { at: Millis(1), actor, note: "".into(), changes: Vec::new(), omitted: 0 }
    }

    fn create(name: &str) -> Command {
        let user = User {
            password: RedactedString("marker-of-a-hash".into()),
            epoch: 7,
            roles: ["readers".to_owned()].into(),
            created: Millis(1),
        };
        Command::Access(Box::new(AccessCommand::CreateUser { name: name.into(), user }))
    }

    fn audited(command: Command) -> Command {
        Command::Audited(Box::new(AuditedCommand { entry: entry(), command: Some(command) }))
    }

    #[test]
    fn entry_is_written_only_if_the_command_succeeds() {
        let mut rows = MemoryRows::default();
        assert_eq!(rows.run(&audited(create("lee"))).0, Reply::Done);
        assert_eq!(rows.run(&audited(create("lee"))).0, Reply::Exists);
        let range = rows.0.get(&RowKey::AuditRange).cloned();
        assert_eq!(range, Some(Row::AuditRange(AuditRange { first: 0, next: 1 })));
        assert_eq!(rows.0.get(&RowKey::Audit(0)), Some(&Row::Audit(Box::new(entry()))));
    }

    #[test]
    fn entry_lists_changes_and_redacts_secrets() {
        let rows = MemoryRows::default();
        let Ok((changed, omitted)) = describe(&rows, &create("lee"));
        let user = changed.iter().find(|changed| &*changed.resource == "user lee").unwrap();
        assert_eq!((user.existed, user.exists, omitted), (false, true, 0));
        let roles = user.fields.iter().find(|field| &*field.name == "roles").unwrap();
        assert_eq!((&*roles.before, &*roles.after), ("", "readers"));
        assert!(!serde_json::to_string(&changed).unwrap().contains("marker"), "{changed:?}");
    }

    #[test]
    fn health_transitions_get_separate_entries_in_their_own_log() {
        let service = ServiceKey::new("", "", "web");
        let changed =
            |port: u16| health_transition(&service, &format!("127.0.0.1:{port}"), false, "tcp.refused");
        let entry = AuditEntry { changes: vec![changed(1), changed(2)], ..entry() };
        let mut rows = MemoryRows::default();
        rows.run(&audited(create("lee")));
        let command = Some(create("kim"));
        rows.run(&Command::AuditedHealth(Box::new(AuditedCommand { entry: entry.clone(), command })));
        for number in 0..2 {
            let changed = vec![entry.changes[usize::try_from(number).unwrap()].clone()];
            let expected = Row::Audit(Box::new(AuditEntry { changes: changed, ..entry.clone() }));
            assert_eq!(rows.0.get(&RowKey::HealthTransition(number)), Some(&expected));
        }
        assert_eq!(rows.0.get(&RowKey::AuditRange), Some(&Row::AuditRange(AuditRange { first: 0, next: 1 })));
    }

    #[test]
    fn audit_log_is_bounded() {
        let mut rows = MemoryRows::default();
        let note = Command::Audited(Box::new(AuditedCommand { entry: entry(), command: None }));
        rows.0.insert(RowKey::AuditRange, Row::AuditRange(AuditRange { first: 0, next: MAX_ENTRIES }));
        rows.0.insert(RowKey::Audit(0), Row::Audit(Box::new(entry())));
        rows.run(&note);
        assert!(!rows.0.contains_key(&RowKey::Audit(0)) && rows.0.contains_key(&RowKey::Audit(MAX_ENTRIES)));
    }
}
