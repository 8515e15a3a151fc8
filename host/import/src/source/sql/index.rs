//! Turns the scanned tables into records that lack only their contents.

use super::row::{Content, Row};
use super::scan::{HistorySummary, Scan};
use super::schema::{
    BETA, CAPACITIES, CONFIGS, GRAY, NAMESPACES, PERMISSIONS, ROLES, Schema, TAG, TAGS, USERS,
};
use super::table::Table;
use super::time::Zone;
use super::value::{Dialect, LineEnds};
use crate::source::error::Error;
use crate::source::normalize::{self, MIGRATION_USER};
use crate::source::notice::{NoticeKind, Notices};
use crate::source::record::{Config, Gray, Namespace, Permission, Record, RoleBinding, Version};
use muster_core::base::ids::PUBLIC;
use muster_core::config::{ConfigKey, GrayRule, canonical_namespace};
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};

/// A configuration or gray release without its content.
#[derive(Clone, Debug)]
pub(super) enum Pending {
    Config(Config),
    Gray(Gray),
}

impl Pending {
    pub(super) const fn version(&self) -> &Version {
        match self {
            Self::Config(Config { version, .. }) | Self::Gray(Gray { version, .. }) => version,
        }
    }

    pub(super) fn with_content(&self, content: String) -> Record {
        let version = Version { content, ..self.version().clone() };
        match self.clone() {
            Self::Config(config) => Record::Config(Config { version, ..config }),
            Self::Gray(gray) => Record::Gray(Gray { version, ..gray }),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Index {
    pub(super) dialect: Option<Dialect>,
    pub(super) namespaces: BTreeMap<String, Namespace>,
    /// Users, role bindings and permissions.
    pub(super) access: Vec<Record>,
    /// In the order of their contents in the dump.
    pub(super) versions: Vec<(Content, Pending)>,
    pub(super) history: HistorySummary,
    pub(super) config_notices: Notices,
    pub(super) access_notices: Notices,
}

struct Tables(HashMap<&'static str, Table>);

impl Tables {
    fn rows(&mut self, schema: &Schema) -> impl Iterator<Item = Row> + use<> {
        self.0.remove(schema.name).unwrap_or_default().into_rows()
    }
}

impl Index {
    pub(super) fn build(scan: Scan, zone: &Zone) -> Result<Self, Error> {
        let Scan { tables, history, notices, dialect, .. } = scan;
        let mut index = Self { dialect, history, config_notices: notices, ..Self::default() };
        let mut tables = Tables(tables);
        index.add_versions(&mut tables, zone)?;
        index.add_namespaces(&mut tables);
        index.add_access(&mut tables)?;
        for row in CAPACITIES.iter().flat_map(|schema| tables.rows(schema)) {
            if ["quota", "max_size"].iter().any(|column| !matches!(row.text(column), "" | "0")) {
                let (scope, id) = match row.cell("tenant_id") {
                    Some(id) => ("namespace", canonical_namespace(id)),
                    None if row.text("group_id").is_empty() => ("the", "cluster"),
                    None => ("group", row.text("group_id")),
                };
                let namespace = if scope == "namespace" { id } else { PUBLIC };
                let item = format_args!("of {scope} {id} at line {}", row.line);
                index.config_notices.add_loss(NoticeKind::Quota, &ConfigKey::new(namespace, "", ""), item);
            }
        }
        Ok(index)
    }

    fn add_versions(&mut self, tables: &mut Tables, zone: &Zone) -> Result<(), Error> {
        let notices = &mut self.config_notices;
        // By key and namespace as stored, so that a copy in the default namespace does not add its tags.
        let mut tags: HashMap<(ConfigKey, String), Vec<String>> = HashMap::new();
        for row in tables.rows(&TAGS).filter(|row| !row.text("tag_name").trim().is_empty()) {
            let names = tags.entry((row.key(), row.text("tenant_id").into())).or_default();
            let name = row.text("tag_name").trim().to_owned();
            if !names.contains(&name) {
                names.push(name);
            }
        }
        let mut positions: HashMap<(ConfigKey, String), usize> = HashMap::new();
        let mut time_example = None;
        for row in [&CONFIGS, &GRAY, &BETA, &TAG].into_iter().flat_map(|schema| tables.rows(schema)) {
            let Some(content) = row.content else { continue };
            let version = row.version(content.md5, zone)?;
            let key = version.key.clone();
            let place = format_args!("{key} at line {}", row.line);
            time_example = time_example.or_else(|| zone.example(row.text("gmt_modified")));
            if row.stored_md5() != Some(content.md5) {
                if content.has_crlf && content.line_ends == LineEnds::Unchanged {
                    notices.add(NoticeKind::LineEndsUnverified, place);
                }
            } else if content.line_ends != LineEnds::Unchanged {
                notices.add(NoticeKind::LineEndsRestored, place);
            }
            let (name, pending) = if row.table.name == CONFIGS.name {
                let mut config = Config {
                    version,
                    kind: normalize::config_type(row.text("type"), key.data_id()),
                    description: row.text("c_desc").into(),
                    usage: row.text("c_use").into(),
                    effect: row.text("effect").into(),
                    schema: row.text("c_schema").into(),
                    tags: tags.remove(&(key.clone(), row.text("tenant_id").into())).unwrap_or_default(),
                };
                if normalize::clear_null_text(&mut config) {
                    notices.add(NoticeKind::NullText, place);
                }
                (String::new(), Pending::Config(config))
            } else if let Some(rule) = gray_rule(&row) {
                (rule.name(), Pending::Gray(Gray { version, rule }))
            } else {
                notices.add_loss(NoticeKind::UnsupportedGrayRule, &key, place);
                continue;
            };
            match positions.entry((key.clone(), name)) {
                Entry::Vacant(entry) => {
                    entry.insert(self.versions.len());
                    self.versions.push((content, pending));
                }
                Entry::Occupied(entry) => {
                    let earlier = &mut self.versions[*entry.get()];
                    let differs = earlier.0.md5 != content.md5;
                    let is_formal = matches!(pending, Pending::Config(_));
                    // No client has written the copies that Nacos 3 makes.
                    let is_copy =
                        [&earlier.1, &pending].iter().any(|one| one.version().user == MIGRATION_USER);
                    let is_ambiguous = earlier.1.version().is_ambiguous || (differs && is_formal && !is_copy);
                    if differs && !is_ambiguous {
                        notices.add_loss(NoticeKind::Superseded, &key, format_args!("of {key}"));
                    } else if !differs && is_formal {
                        notices.add(NoticeKind::DefaultNamespaceCopy, &key);
                    }
                    let rank = |version: &Version| (version.modified, version.user != MIGRATION_USER);
                    if rank(pending.version()) > rank(earlier.1.version()) {
                        *earlier = (content, pending);
                    }
                    if let Pending::Config(config) = &mut earlier.1 {
                        config.version.is_ambiguous = is_ambiguous;
                    }
                }
            }
        }
        if let Some(example) = time_example {
            notices.add_many(NoticeKind::TimeZone, 0, example);
        }
        self.versions.sort_by_key(|(content, _)| content.event);
        Ok(())
    }

    fn add_namespaces(&mut self, tables: &mut Tables) {
        for row in tables.rows(&NAMESPACES) {
            let id = canonical_namespace(row.text("tenant_id"));
            let name = Some(row.text("tenant_name")).filter(|name| !name.is_empty()).unwrap_or(id).into();
            let description = row.text("tenant_desc").into();
            self.namespaces.insert(id.into(), Namespace { id: id.into(), name, description, declared: true });
        }
        self.namespaces.remove(PUBLIC);
        for (_, pending) in &self.versions {
            let id = pending.version().key.namespace();
            if id != PUBLIC && !self.namespaces.contains_key(id) {
                self.config_notices.add(NoticeKind::UndeclaredNamespace, id);
                self.namespaces.insert(id.into(), normalize::undeclared_namespace(id));
            }
        }
    }

    fn add_access(&mut self, tables: &mut Tables) -> Result<(), Error> {
        let mut users = Vec::new();
        for row in tables.rows(&USERS) {
            let enabled = match row.text("enabled").to_ascii_lowercase().as_str() {
                "" | "1" | "t" | "true" | "y" | "\u{1}" => true,
                "0" | "f" | "false" | "n" | "\0" => false,
                _ => return Err(Error::at(row.line, "the value of enabled is neither true nor false")),
            };
            users.push(normalize::user(
                row.text("username"),
                row.text("password"),
                enabled,
                &mut self.access_notices,
            ));
        }
        if users.iter().all(|user| !user.enabled) {
            for user in &mut users {
                user.enabled = true;
                self.access_notices.add(NoticeKind::AllUsersDisabled, &user.name);
            }
        }
        self.access.extend(users.into_iter().map(Record::User));
        // Older schemas allow these rows to repeat.
        let mut roles = HashSet::new();
        let mut permissions = HashSet::new();
        for row in tables.rows(&ROLES) {
            let role = RoleBinding { user: row.text("username").into(), role: row.text("role").into() };
            self.access.extend(roles.insert(role.clone()).then_some(Record::Role(role)));
        }
        for row in tables.rows(&PERMISSIONS) {
            let [role, resource, action] =
                ["role", "resource", "action"].map(|column| row.text(column).into());
            let permission = Permission { role, resource, action };
            self.access
                .extend(permissions.insert(permission.clone()).then_some(Record::Permission(permission)));
        }
        Ok(())
    }
}

fn gray_rule(row: &Row) -> Option<GrayRule> {
    match (row.cell("gray_rule"), row.cell("tag_id")) {
        (Some(json), _) => normalize::gray_rule(json),
        (None, Some(tag)) => normalize::tag_rule(tag),
        (None, None) => GrayRule::beta(row.text("beta_ips")),
    }
}
