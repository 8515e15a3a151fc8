//! Writes audit log entries and describes row changes for them.

use super::{Change, Command, Reply, Row, RowKey, Rows, apply, put, remove};
use crate::access::{AccessKey, AccessRow, MachineKey, Role};
use crate::audit::{Altered, Book, Ends, Entry, Field, LONGEST};
use crate::config::Config;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of entries per log. The oldest are evicted.
const KEPT: u64 = 50_000;
const MOST_ROWS: usize = 20;
const MOST_FIELDS: usize = 20;
/// Maximum length in bytes of the permissions, users or roles that one field lists as added or removed.
const MAX_LIST_DIFF_BYTES: usize = 16 * 1024;
/// Fields whose values are redacted. A checker's settings may contain a password.
const SECRET: [&str; 6] = ["password", "digest", "epoch", "settings", "tokens", "secret"];
const HIDDEN: &str = "(hidden)";

/// A command with its audit log entry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Recorded {
    /// The entry.
    pub entry: Entry,
    /// `None` to write only the entry.
    pub command: Option<Command>,
}

pub(super) const fn entry_of(book: Book, number: u64) -> RowKey {
    match book {
        Book::Changes => RowKey::Audit(number),
        Book::Health => RowKey::Turn(number),
    }
}

/// Returns the key of the row that holds the [`Ends`] of `book`.
pub const fn ends_of(book: Book) -> RowKey {
    match book {
        Book::Changes => RowKey::AuditEnds,
        Book::Health => RowKey::TurnEnds,
    }
}

/// Applies the command and writes the entry if it changed anything. Each health transition gets its own
/// entry, so the log's size is bounded regardless of batch size.
///
/// # Errors
/// Fails if `rows` cannot be read.
pub(super) fn run<R: Rows>(
    rows: &R,
    recorded: &Recorded,
    book: Book,
) -> Result<(Reply, Vec<Change>), R::Error> {
    let mut changes = Vec::new();
    if let Some(command) = &recorded.command {
        let (reply, done) = apply(rows, command)?;
        if reply != Reply::Done || done.is_empty() {
            return Ok((reply, done));
        }
        changes = done;
    }
    let mut ends = match rows.get(&ends_of(book))? {
        Some(Row::AuditEnds(ends)) => ends,
        _ => Ends::default(),
    };
    let entries = match book {
        Book::Changes => vec![recorded.entry.clone()],
        Book::Health => one_by_one(&recorded.entry),
    };
    for entry in entries {
        changes.push(put(entry_of(book, ends.next), Row::Audit(Box::new(entry))));
        ends.next += 1;
        // Evicts two only after a release has lowered the limit.
        for _ in 0..2 {
            if ends.next - ends.first > KEPT {
                changes.push(remove(entry_of(book, ends.first)));
                ends.first += 1;
            }
        }
    }
    changes.push(put(ends_of(book), Row::AuditEnds(ends)));
    Ok((Reply::Done, changes))
}

fn one_by_one(entry: &Entry) -> Vec<Entry> {
    let one = |altered: &Altered| Entry { altered: vec![altered.clone()], ..entry.clone() };
    entry.altered.iter().map(one).collect()
}

/// Describes what `command` would change, for the audit log. Also returns the number of omitted rows.
///
/// # Errors
/// Fails if `rows` cannot be read.
pub fn describe<R: Rows>(rows: &R, command: &Command) -> Result<(Vec<Altered>, u32), R::Error> {
    let (_, changes) = apply(rows, command)?;
    let named = || changes.iter().filter_map(|change| Some((name(&change.key)?, change)));
    let mut altered = Vec::new();
    for (what, Change { key, row }) in named().take(MOST_ROWS) {
        let before = rows.get(key)?;
        let fields = different(&fields(before.as_ref()), &fields(row.as_ref()));
        let fields =
            fields.into_iter().flat_map(|field| itemized(field, before.as_ref(), row.as_ref())).collect();
        altered.push(Altered { what: what.into(), was: before.is_some(), is: row.is_some(), fields });
    }
    Ok((altered, u32::try_from(named().count().saturating_sub(MOST_ROWS)).unwrap_or(u32::MAX)))
}

/// Returns the display name of a row, or `None` for an auxiliary row.
fn name(key: &RowKey) -> Option<String> {
    Some(match key {
        RowKey::Labels => "labels of subscribers".into(),
        RowKey::Switches => "switches".into(),
        RowKey::Service(service) => format!("service {service}"),
        RowKey::Instance(service, address) => format!("instance {address} of {service}"),
        RowKey::Overlay(service, id) => format!("what operators set for instance {id} of {service}"),
        RowKey::Plugin(kind, name) => format!("{} {name}", kind.world()),
        RowKey::Config(config) => format!("configuration {config}"),
        RowKey::Namespace(id) => format!("namespace {id}"),
        RowKey::Quota(scope) => format!("quota of {scope}"),
        RowKey::Access(AccessKey::Policy) => "who administers".into(),
        RowKey::Access(AccessKey::Tokens) => "what tokens are signed with".into(),
        RowKey::Access(AccessKey::User(name)) => format!("user {name}"),
        RowKey::Access(AccessKey::Role(name)) => format!("role {name}"),
        RowKey::Access(AccessKey::Key(name)) => format!("key {name}"),
        RowKey::ConfigText(..)
        | RowKey::Past(..)
        | RowKey::PastText(_)
        | RowKey::PastPlace(_)
        | RowKey::ConfigCounters
        | RowKey::Upload(_)
        | RowKey::Chunk(..)
        | RowKey::Audit(_)
        | RowKey::AuditEnds
        | RowKey::Turn(_)
        | RowKey::TurnEnds => return None,
    })
}

/// Flattens a row into values by dotted path.
fn fields(row: Option<&Row>) -> BTreeMap<String, String> {
    let mut all = BTreeMap::new();
    let text = match row {
        None | Some(Row::Text(_)) => return all,
        Some(Row::Access(row)) => match &**row {
            AccessRow::Tokens(_) => return all,
            row => serde_json::to_string(row),
        },
        Some(Row::Config(config)) => {
            // History bookkeeping is not a user's change.
            let config = Config { appended: Vec::new(), ..(**config).clone() };
            serde_json::to_string(&Row::Config(Box::new(config)))
        }
        Some(row) => serde_json::to_string(row),
    };
    // Going through text keeps `f32` values short. Both row enums are externally tagged; the tag is skipped.
    if let Ok(Value::Object(row)) = serde_json::from_str(&text.unwrap_or_default()) {
        row.values().for_each(|value| collect(String::new(), value, &mut all));
    }
    all
}

fn collect(path: String, value: &Value, into: &mut BTreeMap<String, String>) {
    let below = |name: &str| if path.is_empty() { name.to_owned() } else { format!("{path}.{name}") };
    match value {
        Value::Null => {}
        Value::Object(fields) => {
            fields.iter().for_each(|(name, value)| collect(below(name), value, into));
        }
        Value::Array(items) => {
            let texts: Vec<String> = items.iter().map(plain).collect();
            into.insert(path, texts.join(", "));
        }
        value => {
            into.insert(path, plain(value));
        }
    }
}

fn plain(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Object(fields) => fields.values().rev().map(plain).collect::<Vec<_>>().join(" "),
        other => other.to_string(),
    }
}

fn is_secret(path: &str) -> bool {
    path.split('.').any(|part| SECRET.iter().any(|secret| part.eq_ignore_ascii_case(secret)))
}

fn different(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> Vec<Field> {
    let names = before.keys().chain(after.keys().filter(|name| !before.contains_key(*name)));
    let changed = names.filter(|name| before.get(*name) != after.get(*name));
    let shown = |name: &str, value: Option<&String>| -> Box<str> {
        match value {
            None => "".into(),
            Some(_) if is_secret(name) => HIDDEN.into(),
            Some(value) => value.chars().take(LONGEST).collect::<String>().into(),
        }
    };
    let field = |name: &String| Field {
        name: name.chars().take(LONGEST).collect::<String>().into(),
        before: shown(name, before.get(name)),
        after: shown(name, after.get(name)),
    };
    changed.take(MOST_FIELDS).map(field).collect()
}

/// Returns the items of the list `name` of a user, role or key.
fn access_list(row: Option<&Row>, name: &str) -> BTreeSet<String> {
    let Some(Row::Access(row)) = row else { return BTreeSet::new() };
    match (&**row, name) {
        (AccessRow::User(user), "roles") => user.roles.clone(),
        (AccessRow::Role(role), "users") => role.users.clone(),
        (
            AccessRow::Role(Role { permissions, .. }) | AccessRow::Key(MachineKey { permissions, .. }),
            "permissions",
        ) => permissions.iter().map(ToString::to_string).collect(),
        _ => BTreeSet::new(),
    }
}

/// Replaces a truncated list of permissions, users or roles by the fields `NAME.added` and `NAME.removed`.
fn itemized(field: Field, before: Option<&Row>, after: Option<&Row>) -> Vec<Field> {
    let is_truncated = [&field.before, &field.after].iter().any(|value| value.chars().count() >= LONGEST);
    let (before, after) = (access_list(before, &field.name), access_list(after, &field.name));
    if !is_truncated || before == after {
        return vec![field];
    }
    let changes = [("added", after.difference(&before)), ("removed", before.difference(&after))];
    let fields = changes.into_iter().map(|(change, items)| Field {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::{Act, Hidden, User};
    use crate::audit::{By, turned};
    use crate::ids::ServiceKey;
    use crate::persist::MemoryRows;
    use crate::time::Millis;

    fn entry() -> Entry {
        let by = By { name: Some("dana".into()), from: "127.0.0.1".into() };
        Entry { at: Millis(1), by, note: "".into(), altered: Vec::new(), more: 0 }
    }

    fn create(name: &str) -> Command {
        let user = User {
            password: Hidden("marker-of-a-hash".into()),
            epoch: 7,
            roles: ["readers".to_owned()].into(),
            created: Millis(1),
        };
        Command::Access(Box::new(Act::CreateUser { name: name.into(), user }))
    }

    fn recorded(command: Command) -> Command {
        Command::Recorded(Box::new(Recorded { entry: entry(), command: Some(command) }))
    }

    #[test]
    fn a_change_and_its_entry_are_one_and_a_refusal_has_none() {
        let mut rows = MemoryRows::default();
        assert_eq!(rows.run(&recorded(create("lee"))).0, Reply::Done);
        assert_eq!(rows.run(&recorded(create("lee"))).0, Reply::Exists);
        let ends = rows.0.get(&RowKey::AuditEnds).cloned();
        assert_eq!(ends, Some(Row::AuditEnds(Ends { first: 0, next: 1 })));
        assert_eq!(rows.0.get(&RowKey::Audit(0)), Some(&Row::Audit(Box::new(entry()))));
    }

    #[test]
    fn an_entry_says_what_changed_and_no_secret() {
        let rows = MemoryRows::default();
        let Ok((altered, more)) = describe(&rows, &create("lee"));
        let user = altered.iter().find(|altered| &*altered.what == "user lee").unwrap();
        assert_eq!((user.was, user.is, more), (false, true, 0));
        let roles = user.fields.iter().find(|field| &*field.name == "roles").unwrap();
        assert_eq!((&*roles.before, &*roles.after), ("", "readers"));
        assert!(!serde_json::to_string(&altered).unwrap().contains("marker"), "{altered:?}");
    }

    #[test]
    fn each_turn_of_health_has_an_entry_of_its_own_and_pushes_out_no_change() {
        let service = ServiceKey::new("", "", "web");
        let altered = |port: u16| turned(&service, &format!("127.0.0.1:{port}"), false, "tcp.refused");
        let entry = Entry { altered: vec![altered(1), altered(2)], ..entry() };
        let mut rows = MemoryRows::default();
        rows.run(&recorded(create("lee")));
        let command = Some(create("kim"));
        rows.run(&Command::Turned(Box::new(Recorded { entry: entry.clone(), command })));
        for number in 0..2 {
            let altered = vec![entry.altered[usize::try_from(number).unwrap()].clone()];
            let expected = Row::Audit(Box::new(Entry { altered, ..entry.clone() }));
            assert_eq!(rows.0.get(&RowKey::Turn(number)), Some(&expected));
        }
        assert_eq!(rows.0.get(&RowKey::AuditEnds), Some(&Row::AuditEnds(Ends { first: 0, next: 1 })));
    }

    #[test]
    fn the_record_is_bounded() {
        let mut rows = MemoryRows::default();
        let note = Command::Recorded(Box::new(Recorded { entry: entry(), command: None }));
        rows.0.insert(RowKey::AuditEnds, Row::AuditEnds(Ends { first: 0, next: KEPT }));
        rows.0.insert(RowKey::Audit(0), Row::Audit(Box::new(entry())));
        rows.run(&note);
        assert!(!rows.0.contains_key(&RowKey::Audit(0)) && rows.0.contains_key(&RowKey::Audit(KEPT)));
    }
}
