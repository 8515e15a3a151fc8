//! The reports of a source besides its data: notes, its own limits, and the items that are left out.

use muster_core::config::ConfigKey;
use std::collections::BTreeMap;
use std::fmt;

/// A finding that applies to `count` items of a source. A [loss](NoticeKind::is_loss) is about one item.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The finding.
    pub kind: NoticeKind,
    /// The number of items, or 0 if it cannot be known.
    pub count: u64,
    /// The first item. May be empty.
    pub example: String,
}

/// The effect of a notice on the import.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Nothing is lost.
    Note,
    /// The source does not reveal a kind of data, so it is unknown whether it has any.
    Unknown,
    /// An item exists, and is left out.
    Loss {
        /// The kind of item.
        item: &'static str,
        /// The way to get the item into Muster.
        remedy: &'static str,
    },
}

const fn loss(item: &'static str, remedy: &'static str) -> Effect {
    Effect::Loss { item, remedy }
}

macro_rules! notice_kinds {
    ($($name:ident, $effect:expr, $text:literal;)*) => {
        /// The kinds of [`Notice`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum NoticeKind {
            $(#[doc = $text] $name,)*
        }

        impl NoticeKind {
            /// Returns what it means for the import.
            pub const fn effect(self) -> Effect {
                use Effect::{Note, Unknown};
                match self { $(Self::$name => $effect,)* }
            }

            /// Describes the finding.
            pub const fn text(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }
        }
    };
}

notice_kinds! {
    TimeZone, Note, "times in the dump have no time zone; if this is wrong, pass --time-zone";
    LineEndsRestored, Note,
        "contents whose line ends were converted along with the file, and are restored to match their MD5";
    LineEndsUnverified, Note, "contents whose CRLF line ends are kept, although no MD5 confirms them";
    DefaultNamespaceCopy, Note, "identical copies under the namespaces '' and 'public', which are \
        imported once";
    NullText, Note, "configurations with the text 'null' in a metadata field, which is read as empty";
    UndeclaredNamespace, Note, "namespaces that are used but were never created";
    DubboMetadata, Note,
        "configurations that Dubbo providers write when they start; --skip-dubbo-metadata leaves them out";
    DubboMetadataSkipped, Note, "configurations of Dubbo metadata that are left out";
    HistorySkipped, Note, "history entries that are left out; see --history";
    AllUsersDisabled, Note,
        "users that are imported as enabled, because the dump disables every user and Nacos ignores the flag";
    LdapUser, Note, "users created by an LDAP login, which are imported without a password; with \
                     [access.ldap] they log in as before and keep their roles";
    Vanished, Note, "configurations that were deleted while the source was being read";
    NamingOnly, Note, "the source runs with functionMode=naming, so it serves no configurations";
    ConfigOnly, Note, "the source runs with functionMode=config, so it has no services";

    Ambiguous, loss("configuration", "Make them equal in the source, or delete one"),
        "it differs between the namespaces '' and 'public'";
    Superseded, loss("version", "If clients need the earlier one, publish it on Muster"),
        "the dump has a later one with the same key, which is imported";
    UpdateWithoutRow, loss("statement", "Load the file into the database that it is meant for, and \
        dump that"),
        "the row of this UPDATE is not in the dump";
    UnsupportedGrayRule, loss("beta", "Finish or stop the release in the source, or publish it on Muster"),
        "its rule is empty or of an unknown type";
    UnusablePassword, loss("password", "Set one with `muster access user password NAME`"),
        "the source has no bcrypt hash of it";
    Quota, loss("quota", "Set it with `muster config quota`"), "quotas are not copied";
    UnsupportedTable, loss("row", "Publish what clients need of it as an ordinary configuration"),
        "Muster has neither aggregated configurations nor AI resources";
    UnsupportedSelector, loss("selector", "Set a label selector on Muster, or none in the source"),
        "it is of an unknown type, so the service gets none";
    RedactedSecret, loss("secret", "Set the service's check again on Muster"),
        "the source hides the secrets of health checks";
    Decrypted, loss("encrypted version", "Import a dump, or publish it on Muster from a client with \
        the plugin"),
        "the source only returns it decrypted";

    NoServicesInDump, Unknown,
        "services and persistent instances are not in Nacos's database; import them from the running server";
    NotListedOverHttp, Unknown,
        "Nacos's API lists neither tag releases nor beta releases of configurations without a formal \
         version; a dump has them, or publish the formal version first";
    NamespacesNotListed, Unknown,
        "the source does not list namespaces that were never created; name them with --namespace";
    FieldsNotInApi, Unknown,
        "the API of Nacos 3 omits the rarely used fields use, effect and schema of configurations; a dump \
         has them";
    HistoryOfDeleted, Unknown, "Nacos's API does not list the history of deleted configurations; a \
        dump has it";
}

impl NoticeKind {
    /// Returns whether the notice names an item that is left out.
    pub const fn is_loss(self) -> bool {
        matches!(self.effect(), Effect::Loss { .. })
    }
}

impl Notice {
    /// Returns a notice about a single item.
    pub fn one(kind: NoticeKind, item: impl fmt::Display) -> Self {
        Self { kind, count: 1, example: item.to_string() }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = self.kind.text();
        if let Effect::Loss { item, remedy } = self.kind.effect() {
            return write!(f, "{item} {} is left out: {text}. {remedy}", self.example);
        }
        match (self.count, self.example.as_str()) {
            (0, "") => f.write_str(text),
            (0, example) => write!(f, "{text} ({example})"),
            (count, "") => write!(f, "{text}: {count}"),
            (1, example) => write!(f, "{text}: 1 ({example})"),
            (count, example) => write!(f, "{text}: {count} (such as {example})"),
        }
    }
}

/// Collects a notice for each loss, and one for each other kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notices {
    counted: BTreeMap<NoticeKind, Notice>,
    /// With the configuration that the loss belongs to, if any.
    losses: Vec<(Notice, Option<ConfigKey>)>,
}

impl Notices {
    /// Adds one item.
    pub(crate) fn add(&mut self, kind: NoticeKind, item: impl fmt::Display) {
        if kind.is_loss() {
            self.losses.push((Notice::one(kind, item), None));
        } else {
            self.add_many(kind, 1, item);
        }
    }

    /// Adds a loss that counts only if the configuration `key` is selected.
    pub(crate) fn add_loss(&mut self, kind: NoticeKind, key: &ConfigKey, item: impl fmt::Display) {
        self.losses.push((Notice::one(kind, item), Some(key.clone())));
    }

    /// Counts `count` items that are not lost.
    pub(crate) fn add_many(&mut self, kind: NoticeKind, count: u64, example: impl fmt::Display) {
        let new = || Notice { kind, count: 0, example: example.to_string() };
        self.counted.entry(kind).or_insert_with(new).count += count;
    }

    pub(crate) fn into_notices(
        self,
        is_selected: impl Fn(&ConfigKey) -> bool,
    ) -> impl Iterator<Item = Notice> {
        let losses = self.losses.into_iter();
        let selected = losses.filter(move |(_, key)| key.as_ref().is_none_or(&is_selected));
        self.counted.into_values().chain(selected.map(|(notice, _)| notice))
    }
}
