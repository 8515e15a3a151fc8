//! Warnings and notes about a source, with counts.

use std::collections::BTreeMap;
use std::fmt;

/// A finding that applies to `count` items of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The finding.
    pub kind: NoticeKind,
    /// The number of items, or 0 if it cannot be known.
    pub count: u64,
    /// The first item. May be empty.
    pub example: String,
}

macro_rules! notice_kinds {
    ($($name:ident, $code:literal, $is_loss:literal, $text:literal;)*) => {
        /// The kinds of [`Notice`].
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum NoticeKind {
            $(#[doc = $text] $name,)*
        }

        impl NoticeKind {
            /// Returns a stable name for machine-readable output.
            pub const fn code(self) -> &'static str {
                match self { $(Self::$name => $code,)* }
            }

            /// Returns whether the notice is about data that cannot be imported.
            pub const fn is_loss(self) -> bool {
                match self { $(Self::$name => $is_loss,)* }
            }

            const fn text(self) -> &'static str {
                match self { $(Self::$name => $text,)* }
            }
        }
    };
}

notice_kinds! {
    TimeZone, "time-zone", false, "times in the dump have no time zone; if this is wrong, pass --time-zone";
    LineEndsRestored, "line-ends-restored", false,
        "contents whose line ends were converted along with the file, and are restored to match their MD5";
    LineEndsUnverified, "line-ends-unverified", false,
        "contents whose CRLF line ends are kept, although no MD5 confirms them";
    DefaultNamespaceCopy, "default-namespace-copy", false,
        "identical copies under the namespaces '' and 'public', which are imported once";
    Ambiguous, "ambiguous", true, "versions that differ between the namespaces '' and 'public', and are not copied";
    Superseded, "superseded", true, "versions that are left out because the dump has a later one with the same key";
    NullText, "null-text", false, "configurations with the text 'null' in a metadata field, which is read as empty";
    UndeclaredNamespace, "undeclared-namespace", false, "namespaces that are used but were never created";
    UpdateWithoutRow, "update-without-row", true, "UPDATE statements whose row is not in the dump";
    DubboMetadata, "dubbo-metadata", false,
        "configurations that Dubbo providers write when they start; --skip-dubbo-metadata leaves them out";
    DubboMetadataSkipped, "dubbo-metadata-skipped", false, "configurations of Dubbo metadata that are left out";
    UnsupportedGrayRule, "unsupported-gray-rule", true, "gray releases whose rule is empty or of an unknown type";
    HistorySkipped, "history-skipped", false, "history entries that are left out; see --history";
    AllUsersDisabled, "all-users-disabled", false,
        "users that are imported as enabled, because the dump disables every user and Nacos ignores the flag";
    LdapUser, "ldap-user", false, "users created by an LDAP login, which are imported without a password";
    UnusablePassword, "unusable-password", true, "passwords for which the source has no bcrypt hash";
    Quota, "quota", true, "capacity limits of groups and namespaces, which have to be set again";
    UnsupportedTable, "unsupported-table", true, "rows of aggregated configurations or AI resources";
    UnsupportedSelector, "unsupported-selector", true, "selectors of an unknown type; their services get none";
    RedactedSecret, "redacted-secret", true, "secrets of health checks that the source hides; set them again";
    Decrypted, "decrypted", true, "encrypted configurations that the source only returns decrypted; a dump has them";
    Vanished, "vanished", false, "configurations that were deleted while the source was being read";
    NoServicesInDump, "no-services-in-dump", true,
        "services and persistent instances are not in Nacos's database; import them from the running server";
    NotListedOverHttp, "not-listed-over-http", true,
        "Nacos's API does not list tag releases (a dump has them) or namespaces that were never created (name them with --namespace)";
    FieldsNotInApi, "fields-not-in-api", true,
        "the API of Nacos 3 omits the rarely used fields use, effect and schema of configurations; a dump has them";
    HistoryOfDeleted, "history-of-deleted", true,
        "Nacos's API does not list the history of deleted configurations; a dump has it";
}

impl Notice {
    /// Returns a notice about a single item.
    pub fn one(kind: NoticeKind, item: impl fmt::Display) -> Self {
        Self { kind, count: 1, example: item.to_string() }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.text())?;
        match (self.count, self.example.as_str()) {
            (0, "") => Ok(()),
            (0, example) => write!(f, " ({example})"),
            (count, "") => write!(f, ": {count}"),
            (1, example) => write!(f, ": 1 ({example})"),
            (count, example) => write!(f, ": {count} (such as {example})"),
        }
    }
}

/// Collects one notice per kind.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notices(BTreeMap<NoticeKind, Notice>);

impl Notices {
    /// Counts one item.
    pub(crate) fn add(&mut self, kind: NoticeKind, example: impl fmt::Display) {
        self.add_many(kind, 1, example);
    }

    /// Counts `count` items.
    pub(crate) fn add_many(&mut self, kind: NoticeKind, count: u64, example: impl fmt::Display) {
        let new = || Notice { kind, count: 0, example: example.to_string() };
        self.0.entry(kind).or_insert_with(new).count += count;
    }

    pub(crate) fn into_notices(self) -> impl Iterator<Item = Notice> {
        self.0.into_values()
    }
}
