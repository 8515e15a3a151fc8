//! Tables and key encoding of the data file. No other module depends on the key format.
//!
//! - `meta`: a name from [`meta`] to JSON; see `records`.
//! - `log`: entry index to checksum and JSON [`EntryRecord`](crate::schema::records::EntryRecord).
//! - `rows`: [`row_key`] to checksum and JSON [`muster_core::persist::Row`].
//! - `snapshot`: generation and chunk number to a snapshot chunk. Only release 0.1.0 wrote it; see
//!   `snapshot`.
//! - `quarantine`: entry index and command position to JSON
//!   [`QuarantinedCommand`](crate::QuarantinedCommand).
//!
//! A row key is a tag followed by the parts of the row's name. Each part ends in `00 01`, and a zero byte
//! inside a part is escaped as `00 FF`. So keys sort exactly as [`RowKey`] does, no key is a prefix of
//! another, and a service's rows of one kind are adjacent. Numbers are eight bytes, big-endian.

use muster_core::access::AccessKey;
use muster_core::access::audit::AuditLogKind;
use muster_core::base::ids::ServiceKey;
use muster_core::config::{ConfigKey, QuotaScope};
use muster_core::persist::RowKey;
use muster_core::verdicts::plugin::PluginKind;
use redb::TableDefinition;
use std::borrow::Cow;
use std::ops::{Range, RangeFrom};

/// Current file format, stored under [`meta::FORMAT`]. Raise it when older releases cannot read what this one
/// writes, and keep reading the older formats; `tests/fixtures` has a file of each.
///
/// Format 2 added [appended](muster_core::config::Appended) history records. Format 3 added a
/// [checksum](crate::storage::checksum) to rows and log entries. Format 4 added proposals, and comments in
/// the history. Format 5 added proposals of several edits, more bases of a migration, and marks of imported
/// instances. Format 6 added check bindings, and the previous checks of services. Format 7 added roles
/// without users, the check records of persistent instances, and more options of bindings. Format 8 added the
/// remembered versions of plugins, and their command. Format 9 added the recorded primaries of services.
/// Format 10 added the marks of drains, the records that follow the replication, and their commands.
/// Format 11 added the drains of hosts.
pub(crate) const FORMAT: u32 = 11;
/// The first format with checksums.
pub(crate) const CHECKSUM_FORMAT: u32 = 3;

pub(crate) const META: TableDefinition<&str, &[u8]> = TableDefinition::new("meta");
pub(crate) const LOG: TableDefinition<u64, &[u8]> = TableDefinition::new("log");
pub(crate) const ROWS: TableDefinition<&[u8], &[u8]> = TableDefinition::new("rows");
pub(crate) const SNAPSHOT: TableDefinition<(u64, u32), &[u8]> = TableDefinition::new("snapshot");
pub(crate) const QUARANTINE: TableDefinition<(u64, u32), &[u8]> = TableDefinition::new("quarantine");

/// Keys of [`META`].
pub(crate) mod meta {
    /// [`FORMAT`](super::FORMAT) of the file, a number.
    pub(crate) const FORMAT: &str = "format";
    /// Present until all values of an older format have a checksum, see `legacy::checksums`.
    pub(crate) const MIGRATING: &str = "migrating";
    /// The number of durable commits, see `file::commit_counter`.
    pub(crate) const COMMITS: &str = "commits";
    /// Id of the node that owns the file, a number.
    pub(crate) const NODE: &str = "node";
    /// The file's [`RaftGroupId`](crate::RaftGroupId); absent until the node bootstraps or joins a group.
    pub(crate) const GROUP: &str = "group";
    /// Set if this node bootstrapped the group, on a release that supports users.
    pub(crate) const BOOTSTRAPPED: &str = "founded";
    /// Set if a recovery has given this node a new group. Releases before 0.6.0 did not set it.
    pub(crate) const RECOVERED: &str = "recovered";
    /// The groups that were given up for this node's group, `Vec<FormerGroup>`. Releases before 0.8.0 did not
    /// record them.
    pub(crate) const FORMER_GROUPS: &str = "former-groups";
    /// The member whose recovery has given up this node's group, `Option<u64>`.
    pub(crate) const GIVEN_UP_BY: &str = "given-up-by";
    /// The last vote, `VoteRecord`.
    pub(crate) const VOTE: &str = "vote";
    /// The last entry known to be committed, `LogIdRecord`; may lag, never leads.
    pub(crate) const COMMITTED: &str = "committed";
    /// The last entry removed from the log, `LogIdRecord`.
    pub(crate) const PURGED: &str = "purged";
    /// The last applied entry and membership, `AppliedRecord`.
    pub(crate) const APPLIED: &str = "applied";
    /// The current snapshot, `SnapshotRecord`.
    pub(crate) const SNAPSHOT_FILE: &str = "copy";
    /// Snapshot record of release 0.1.0, which stored snapshots in the data file.
    /// If present, [`SNAPSHOT_FILE`] is stale.
    pub(crate) const SNAPSHOT: &str = "snapshot";
    /// Current and previous incarnations, see `identity`. Absent in files of older releases.
    pub(crate) const INCARNATIONS: &str = "lives";
    /// Latest known incarnation of each peer, see `identity`.
    pub(crate) const PEERS: &str = "seen";
    /// Removed members, see `identity`.
    pub(crate) const RETIRED: &str = "retired";
    /// The number of quarantined commands; absent if there never was one.
    pub(crate) const QUARANTINE: &str = "quarantine";
}

const LABELS: u8 = 0;
const SWITCHES: u8 = 1;
const SERVICE: u8 = 2;
const INSTANCE: u8 = 3;
const OVERLAY: u8 = 4;
const PLUGIN: u8 = 5;
const CONFIG: u8 = 6;
const CONFIG_CONTENT: u8 = 7;
const HISTORY: u8 = 8;
const HISTORY_CONTENT: u8 = 9;
const HISTORY_INDEX: u8 = 10;
const CONFIG_COUNTERS: u8 = 11;
const NAMESPACE: u8 = 12;
const ACCESS: u8 = 13;
const AUDIT: u8 = 14;
const AUDIT_RANGE: u8 = 15;
const TRANSITION: u8 = 16;
const TRANSITION_RANGE: u8 = 17;
const QUOTA: u8 = 18;
const UPLOAD: u8 = 19;
const CHUNK: u8 = 20;
const MIGRATION: u8 = 21;
const MIGRATION_BASE: u8 = 22;
const PROPOSAL: u8 = 23;
const PROPOSED_CHANGE: u8 = 24;
const WAITING_CHANGES: u8 = 25;
const ITEM_BASE: u8 = 26;
const IMPORT_MARK: u8 = 27;
const CHECK_BINDING: u8 = 28;
const PRIMARY: u8 = 29;
const EVACUATION: u8 = 30;
const HOST_DRAIN: u8 = 31;

/// Second bytes of the keys that begin with [`ACCESS`].
const POLICY: u8 = 1;
const TOKEN_SECRET: u8 = 2;
const USER: u8 = 3;
const ROLE: u8 = 4;
const KEY: u8 = 5;

/// Second bytes of the keys that begin with [`QUOTA`].
const CLUSTER_SCOPE: u8 = 1;
const GROUP_SCOPE: u8 = 2;
const NAMESPACE_SCOPE: u8 = 3;

const ESCAPE: u8 = 0x00;
const ESCAPED_ZERO: u8 = 0xFF;
const END: u8 = 0x01;

/// Encodes the key of a row.
pub(crate) fn row_key(key: &RowKey) -> Vec<u8> {
    match key {
        RowKey::Labels => vec![LABELS],
        RowKey::Switches => vec![SWITCHES],
        RowKey::Service(service) => service_key(SERVICE, service),
        RowKey::Instance(service, address) => with_part(service_key(INSTANCE, service), address),
        RowKey::Overlay(service, id) => with_part(service_key(OVERLAY, service), id),
        RowKey::Plugin(kind, name) => with_part(with_part(vec![PLUGIN], kind_part(*kind)), name),
        RowKey::Config(config) => config_key(CONFIG, config),
        RowKey::ConfigContent(config, gray) => with_part(config_key(CONFIG_CONTENT, config), gray),
        RowKey::History(config, number) => with_number(config_key(HISTORY, config), *number),
        RowKey::HistoryContent(number) => number_key(HISTORY_CONTENT, *number),
        RowKey::HistoryLocator(number) => number_key(HISTORY_INDEX, *number),
        RowKey::ConfigCounters => vec![CONFIG_COUNTERS],
        RowKey::Namespace(id) => with_part(vec![NAMESPACE], id),
        RowKey::Access(AccessKey::Policy) => vec![ACCESS, POLICY],
        RowKey::Access(AccessKey::TokenSecret) => vec![ACCESS, TOKEN_SECRET],
        RowKey::Access(AccessKey::User(name)) => with_part(vec![ACCESS, USER], name),
        RowKey::Access(AccessKey::Role(name)) => with_part(vec![ACCESS, ROLE], name),
        RowKey::Access(AccessKey::Key(name)) => with_part(vec![ACCESS, KEY], name),
        RowKey::Audit(number) => number_key(AUDIT, *number),
        RowKey::AuditRange => vec![AUDIT_RANGE],
        RowKey::HealthTransition(number) => number_key(TRANSITION, *number),
        RowKey::HealthTransitionRange => vec![TRANSITION_RANGE],
        RowKey::Quota(QuotaScope::Cluster) => vec![QUOTA, CLUSTER_SCOPE],
        RowKey::Quota(QuotaScope::Group(group)) => with_part(vec![QUOTA, GROUP_SCOPE], group),
        RowKey::Quota(QuotaScope::Namespace(id)) => with_part(vec![QUOTA, NAMESPACE_SCOPE], id),
        RowKey::Upload(id) => number_key(UPLOAD, *id),
        RowKey::Chunk(id, number) => with_number(number_key(CHUNK, *id), (*number).into()),
        RowKey::Migration => vec![MIGRATION],
        RowKey::MigrationBase(config) => config_key(MIGRATION_BASE, config),
        RowKey::Proposal(config) => config_key(PROPOSAL, config),
        RowKey::ProposedChange(id) => with_part(vec![PROPOSED_CHANGE], id),
        RowKey::WaitingChanges(config) => config_key(WAITING_CHANGES, config),
        RowKey::ItemBase(name) => with_part(vec![ITEM_BASE], name),
        RowKey::CheckBinding(id) => with_part(vec![CHECK_BINDING], id),
        RowKey::Primary(service) => service_key(PRIMARY, service),
        RowKey::Evacuation(id) => with_part(vec![EVACUATION], id),
        RowKey::HostDrain(id) => with_part(vec![HOST_DRAIN], id),
        RowKey::ImportMark(service, address) => with_part(service_key(IMPORT_MARK, service), address),
    }
}

/// Returns the tag of a sequentially numbered key. New rows with such a tag are adjacent.
pub(crate) fn sequential_tag(key: &[u8]) -> Option<u8> {
    key.first().copied().filter(|tag| matches!(*tag, HISTORY_CONTENT | HISTORY_INDEX | AUDIT | TRANSITION))
}

/// Returns the key ranges of user data, each with the number of rows that a node has before it is used.
pub(crate) fn user_data_ranges() -> impl Iterator<Item = (Range<Vec<u8>>, usize)> {
    let tagged =
        [SERVICE, INSTANCE, CONFIG, NAMESPACE, CHECK_BINDING].map(|tag| (vec![tag]..vec![tag + 1], 0));
    let access = |tag: u8| vec![ACCESS, tag]..vec![ACCESS, tag + 1];
    // Creating the first administrator is part of the installation.
    tagged.into_iter().chain([(access(KEY), 0), (access(USER), 1)])
}

/// Returns the key ranges that the row observer receives.
pub(crate) fn observed_ranges() -> [Range<Vec<u8>>; 5] {
    [
        vec![CONFIG]..vec![CONFIG_CONTENT],
        vec![NAMESPACE]..vec![AUDIT],
        vec![QUOTA]..vec![QUOTA + 1],
        vec![MIGRATION]..vec![WAITING_CHANGES],
        vec![ITEM_BASE]..vec![IMPORT_MARK],
    ]
}

/// Returns the range of the audit or health log entries before `number`.
pub(crate) fn audit_range_before(log_kind: AuditLogKind, number: u64) -> Range<Vec<u8>> {
    let tag = match log_kind {
        AuditLogKind::Changes => AUDIT,
        AuditLogKind::Health => TRANSITION,
    };
    vec![tag]..number_key(tag, number)
}

/// Returns the range of the history index from number `first` on.
pub(crate) fn history_index_range(first: u64) -> Range<Vec<u8>> {
    number_key(HISTORY_INDEX, first)..vec![CONFIG_COUNTERS]
}

/// Returns the range of the history records of `config`, oldest first.
pub(crate) fn history_range(config: &ConfigKey) -> Range<Vec<u8>> {
    prefix_range(config_key(HISTORY, config))
}

/// Returns the range of the history records in `namespace`, or in all namespaces.
pub(crate) fn namespace_history_range(namespace: Option<&str>) -> Range<Vec<u8>> {
    prefix_range(namespace.into_iter().fold(vec![HISTORY], with_part))
}

/// Returns the first key after the rows of the naming state, apart from [`check_bindings`], [`primaries`] and
/// [`traffic_rules`].
pub(crate) const fn naming_end() -> &'static [u8] {
    &[CONFIG]
}

/// Returns the key range of all check bindings.
pub(crate) fn check_bindings() -> Range<Vec<u8>> {
    vec![CHECK_BINDING]..vec![CHECK_BINDING + 1]
}

/// Returns the key range of all recorded primaries.
pub(crate) fn primaries() -> Range<Vec<u8>> {
    vec![PRIMARY]..vec![PRIMARY + 1]
}

/// Returns the key range of all evacuations and drains of hosts.
pub(crate) fn traffic_rules() -> Range<Vec<u8>> {
    vec![EVACUATION]..vec![HOST_DRAIN + 1]
}

/// Returns the key range of all instances.
pub(crate) fn instances() -> Range<Vec<u8>> {
    vec![INSTANCE]..vec![INSTANCE + 1]
}

/// Returns the keys that the previous release does not know.
pub(crate) fn newest_keys() -> RangeFrom<Vec<u8>> {
    vec![HOST_DRAIN]..
}

/// Returns the key range of a service's instances.
pub(crate) fn instance_range(service: &ServiceKey) -> Range<Vec<u8>> {
    prefix_range(service_key(INSTANCE, service))
}

/// Returns the key range of a service's overlays.
pub(crate) fn overlay_range(service: &ServiceKey) -> Range<Vec<u8>> {
    prefix_range(service_key(OVERLAY, service))
}

/// Parses a key. Returns `None` unless [`row_key`] produced it.
pub(crate) fn parse_row_key(bytes: &[u8]) -> Option<RowKey> {
    let (tag, mut rest) = bytes.split_first()?;
    let key = match *tag {
        LABELS => RowKey::Labels,
        SWITCHES => RowKey::Switches,
        SERVICE => RowKey::Service(take_service(&mut rest)?),
        INSTANCE => RowKey::Instance(take_service(&mut rest)?, take_part(&mut rest)?),
        OVERLAY => RowKey::Overlay(take_service(&mut rest)?, take_part(&mut rest)?),
        PLUGIN => RowKey::Plugin(parse_kind_part(&take_part(&mut rest)?)?, take_part(&mut rest)?),
        CONFIG => RowKey::Config(take_config(&mut rest)?),
        CONFIG_CONTENT => RowKey::ConfigContent(take_config(&mut rest)?, take_part(&mut rest)?),
        HISTORY => RowKey::History(take_config(&mut rest)?, take_number(&mut rest)?),
        HISTORY_CONTENT => RowKey::HistoryContent(take_number(&mut rest)?),
        HISTORY_INDEX => RowKey::HistoryLocator(take_number(&mut rest)?),
        CONFIG_COUNTERS => RowKey::ConfigCounters,
        NAMESPACE => RowKey::Namespace(take_part(&mut rest)?),
        ACCESS => RowKey::Access(take_access(&mut rest)?),
        AUDIT => RowKey::Audit(take_number(&mut rest)?),
        AUDIT_RANGE => RowKey::AuditRange,
        TRANSITION => RowKey::HealthTransition(take_number(&mut rest)?),
        TRANSITION_RANGE => RowKey::HealthTransitionRange,
        QUOTA => RowKey::Quota(take_scope(&mut rest)?),
        UPLOAD => RowKey::Upload(take_number(&mut rest)?),
        CHUNK => RowKey::Chunk(take_number(&mut rest)?, take_number(&mut rest)?.try_into().ok()?),
        MIGRATION => RowKey::Migration,
        MIGRATION_BASE => RowKey::MigrationBase(take_config(&mut rest)?),
        PROPOSAL => RowKey::Proposal(take_config(&mut rest)?),
        PROPOSED_CHANGE => RowKey::ProposedChange(take_part(&mut rest)?),
        WAITING_CHANGES => RowKey::WaitingChanges(take_config(&mut rest)?),
        ITEM_BASE => RowKey::ItemBase(take_part(&mut rest)?),
        CHECK_BINDING => RowKey::CheckBinding(take_part(&mut rest)?),
        EVACUATION => RowKey::Evacuation(take_part(&mut rest)?),
        HOST_DRAIN => RowKey::HostDrain(take_part(&mut rest)?),
        PRIMARY => RowKey::Primary(take_service(&mut rest)?),
        IMPORT_MARK => RowKey::ImportMark(take_service(&mut rest)?, take_part(&mut rest)?),
        _ => return None,
    };
    rest.is_empty().then_some(key)
}

fn service_key(tag: u8, service: &ServiceKey) -> Vec<u8> {
    parts_key(tag, [service.namespace(), service.group(), service.name()])
}

fn config_key(tag: u8, config: &ConfigKey) -> Vec<u8> {
    parts_key(tag, [config.namespace(), config.group(), config.data_id()])
}

fn parts_key(tag: u8, parts: [&str; 3]) -> Vec<u8> {
    // Leave capacity for a number or an address.
    let mut key = Vec::with_capacity(32 + parts.iter().map(|part| part.len()).sum::<usize>());
    key.push(tag);
    parts.into_iter().fold(key, with_part)
}

fn number_key(tag: u8, number: u64) -> Vec<u8> {
    [&[tag][..], &number.to_be_bytes()].concat()
}

fn with_number(mut key: Vec<u8>, number: u64) -> Vec<u8> {
    key.extend(number.to_be_bytes());
    key
}

fn with_part(mut key: Vec<u8>, part: &str) -> Vec<u8> {
    for segment in part.as_bytes().split_inclusive(|byte| *byte == ESCAPE) {
        key.extend_from_slice(segment);
        if segment.ends_with(&[ESCAPE]) {
            key.push(ESCAPED_ZERO);
        }
    }
    key.extend([ESCAPE, END]);
    key
}

/// Returns the range of keys that start with `prefix`, which must end in [`END`].
fn prefix_range(prefix: Vec<u8>) -> Range<Vec<u8>> {
    let mut end = prefix.clone();
    if let Some(last) = end.last_mut() {
        *last += 1;
    }
    prefix..end
}

fn take_service(rest: &mut &[u8]) -> Option<ServiceKey> {
    let namespace = borrow_part(rest)?;
    let group = borrow_part(rest)?;
    let name = borrow_part(rest)?;
    Some(ServiceKey::new(&namespace, &group, &name))
}

fn take_config(rest: &mut &[u8]) -> Option<ConfigKey> {
    let namespace = borrow_part(rest)?;
    let group = borrow_part(rest)?;
    let data_id = borrow_part(rest)?;
    Some(ConfigKey::new(&namespace, &group, &data_id))
}

fn take_access(rest: &mut &[u8]) -> Option<AccessKey> {
    let (tag, after) = rest.split_first()?;
    *rest = after;
    Some(match *tag {
        POLICY => AccessKey::Policy,
        TOKEN_SECRET => AccessKey::TokenSecret,
        USER => AccessKey::User(take_part(rest)?),
        ROLE => AccessKey::Role(take_part(rest)?),
        KEY => AccessKey::Key(take_part(rest)?),
        _ => return None,
    })
}

fn take_scope(rest: &mut &[u8]) -> Option<QuotaScope> {
    let (tag, after) = rest.split_first()?;
    *rest = after;
    Some(match *tag {
        CLUSTER_SCOPE => QuotaScope::Cluster,
        GROUP_SCOPE => QuotaScope::Group(take_part(rest)?),
        NAMESPACE_SCOPE => QuotaScope::Namespace(take_part(rest)?),
        _ => return None,
    })
}

fn take_number(rest: &mut &[u8]) -> Option<u64> {
    let (number, after) = rest.split_first_chunk()?;
    *rest = after;
    Some(u64::from_be_bytes(*number))
}

/// Like [`take_part`], but borrows the part if nothing is escaped.
fn borrow_part<'a>(rest: &mut &'a [u8]) -> Option<Cow<'a, str>> {
    let (plain, after) = rest.split_at(rest.iter().position(|byte| *byte == ESCAPE)?);
    let [_, END, after @ ..] = after else { return take_part(rest).map(Cow::Owned) };
    *rest = after;
    std::str::from_utf8(plain).ok().map(Cow::Borrowed)
}

/// Returns the key part of a plugin kind. The parts must sort as [`PluginKind`] does.
const fn kind_part(kind: PluginKind) -> &'static str {
    match kind {
        PluginKind::HealthCheck | PluginKind::MemberLookup | PluginKind::PushFilter => kind.world(),
        PluginKind::EventHook => "~event-hook",
        PluginKind::ConfigValidator => "~validator",
    }
}

fn parse_kind_part(part: &str) -> Option<PluginKind> {
    PluginKind::ALL.into_iter().find(|kind| kind_part(*kind) == part)
}

fn take_part(rest: &mut &[u8]) -> Option<String> {
    let mut part = Vec::new();
    loop {
        let (plain, after) = rest.split_at(rest.iter().position(|byte| *byte == ESCAPE)?);
        part.extend_from_slice(plain);
        let mark = after.get(1)?;
        *rest = &after[2..];
        match *mark {
            ESCAPED_ZERO => part.push(ESCAPE),
            END => return String::from_utf8(part).ok(),
            _ => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn service() -> impl Strategy<Value = ServiceKey> {
        let part = || "[a-c\u{0}\u{1}@#é]{0,3}";
        (part(), part(), part())
            .prop_map(|(namespace, group, name)| ServiceKey::new(&namespace, &group, &name))
    }

    fn config() -> impl Strategy<Value = ConfigKey> {
        let part = || "[a-c\u{0}\u{1}@#é]{0,3}";
        (part(), part(), part()).prop_map(|(namespace, group, id)| ConfigKey::new(&namespace, &group, &id))
    }

    fn key() -> impl Strategy<Value = RowKey> {
        let part = || "[a-c\u{0}\u{1}:é]{0,3}";
        prop_oneof![
            Just(RowKey::Labels),
            Just(RowKey::Switches),
            service().prop_map(RowKey::Service),
            (service(), part()).prop_map(|(service, address)| RowKey::Instance(service, address)),
            (service(), part()).prop_map(|(service, id)| RowKey::Overlay(service, id)),
            (proptest::sample::select(&PluginKind::ALL), part())
                .prop_map(|(kind, name)| RowKey::Plugin(kind, name)),
            config().prop_map(RowKey::Config),
            (config(), part()).prop_map(|(config, gray)| RowKey::ConfigContent(config, gray)),
            (config(), any::<u64>()).prop_map(|(config, number)| RowKey::History(config, number)),
            any::<u64>().prop_map(RowKey::HistoryContent),
            any::<u64>().prop_map(RowKey::HistoryLocator),
            Just(RowKey::ConfigCounters),
            part().prop_map(RowKey::Namespace),
            proptest::sample::select(&[AccessKey::Policy, AccessKey::TokenSecret][..])
                .prop_map(RowKey::Access),
            part().prop_map(|name| RowKey::Access(AccessKey::User(name))),
            part().prop_map(|name| RowKey::Access(AccessKey::Role(name))),
            part().prop_map(|name| RowKey::Access(AccessKey::Key(name))),
            any::<u64>().prop_map(RowKey::Audit),
            Just(RowKey::AuditRange),
            any::<u64>().prop_map(RowKey::HealthTransition),
            Just(RowKey::HealthTransitionRange),
            Just(RowKey::Quota(QuotaScope::Cluster)),
            part().prop_map(|group| RowKey::Quota(QuotaScope::Group(group))),
            part().prop_map(|id| RowKey::Quota(QuotaScope::Namespace(id))),
            any::<u64>().prop_map(RowKey::Upload),
            (0..3_u64, any::<u32>()).prop_map(|(id, number)| RowKey::Chunk(id, number)),
            Just(RowKey::Migration),
            config().prop_map(RowKey::MigrationBase),
            config().prop_map(RowKey::Proposal),
            part().prop_map(RowKey::ProposedChange),
            config().prop_map(RowKey::WaitingChanges),
            part().prop_map(RowKey::ItemBase),
            (service(), part()).prop_map(|(service, address)| RowKey::ImportMark(service, address)),
            part().prop_map(RowKey::CheckBinding),
            service().prop_map(RowKey::Primary),
            part().prop_map(RowKey::Evacuation),
            part().prop_map(RowKey::HostDrain),
        ]
    }

    #[test]
    fn plugin_keys_sort_by_kind() {
        let mut keys = PluginKind::ALL.map(|kind| RowKey::Plugin(kind, String::new()));
        keys.sort();
        assert!(keys.iter().map(row_key).is_sorted());
    }

    proptest! {
        #[test]
        fn keys_round_trip(key in key()) {
            prop_assert_eq!(parse_row_key(&row_key(&key)), Some(key));
        }

        #[test]
        fn keys_sort_as_rows_do(a in key(), b in key()) {
            prop_assert_eq!(row_key(&a).cmp(&row_key(&b)), a.cmp(&b));
        }

        #[test]
        fn service_range_contains_only_its_rows(service in service(), key in key()) {
            let bytes = row_key(&key);
            let instance = matches!(&key, RowKey::Instance(owner, _) if *owner == service);
            let overlay = matches!(&key, RowKey::Overlay(owner, _) if *owner == service);
            prop_assert_eq!(instance_range(&service).contains(&bytes), instance);
            prop_assert_eq!(overlay_range(&service).contains(&bytes), overlay);
        }

        #[test]
        fn arbitrary_bytes_are_rejected_or_round_trip(bytes in proptest::collection::vec(any::<u8>(), 0..12)) {
            if let Some(key) = parse_row_key(&bytes) {
                // Only blank namespaces and groups are normalised.
                prop_assert!(parse_row_key(&row_key(&key)) == Some(key));
            }
        }
    }
}
