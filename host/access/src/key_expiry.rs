//! Warns of API keys that have expired, or are about to.

use super::AccessControl;
use muster_api::members::CodedFinding;
use muster_base::date::format_utc;
use muster_core::Millis;
use muster_core::access::{Action, Principal, ResourceKind, ResourceRef};

/// Time before its expiry from which a key is reported. The example alert has the same.
const NOTICE: Millis = Millis::from_secs(14 * 24 * 3_600);
/// Maximum number of keys that the warning names.
const MAX_NAMED_KEYS: usize = 5;

impl AccessControl {
    /// Returns the dates and names of the API keys that have yet to expire, the earliest first.
    pub fn key_expiries(&self) -> Vec<(Millis, Box<str>)> {
        let date = self.0.clock.date();
        let mut all = self.dated_keys();
        all.retain(|(expiry, _)| *expiry > date);
        all
    }

    /// Returns warnings of the keys that have expired, and of those that are about to. They have the names
    /// only if `caller` may list keys.
    pub fn key_expiry_warnings(&self, caller: &Principal) -> Vec<CodedFinding> {
        let now = self.0.clock.date();
        let mut keys = self.dated_keys();
        keys.retain(|(date, _)| *date < now + NOTICE);
        let (expired, expiring) = keys.split_at(keys.partition_point(|(date, _)| *date <= now));
        let may_list = caller.allows(Action::Read, &ResourceRef::global(ResourceKind::Users, "*"));
        [
            warning("api-key-expired", ["expired", "have expired"], expired, may_list),
            warning("api-key-expiring", ["expires", "expire soon"], expiring, may_list),
        ]
        .into_iter()
        .flatten()
        .collect()
    }

    fn dated_keys(&self) -> Vec<(Millis, Box<str>)> {
        let keys = self.0.accounts.keys().into_iter();
        let mut all: Vec<_> = keys.filter_map(|(name, entry)| Some((entry.key.expires_at?, name))).collect();
        all.sort_unstable();
        all
    }
}

fn warning(
    code: &str,
    [singular, plural]: [&str; 2],
    keys: &[(Millis, Box<str>)],
    with_names: bool,
) -> Option<CodedFinding> {
    let date = format_utc(keys.first()?.0, "%F %T UTC");
    let mut what = match keys.len() {
        1 => format!("an API key {singular} at {date}"),
        count => format!("{count} API keys {plural}, the first at {date}"),
    };
    if with_names {
        let names: Vec<_> = keys.iter().take(MAX_NAMED_KEYS).map(|(_, name)| &**name).collect();
        let more = if keys.len() > names.len() { " and others" } else { "" };
        what = format!("{what}: {}{more}", names.join(", "));
    }
    let advice = "see `muster access key list`; add a new key, give it to the old one's users, and remove \
                  the old one";
    Some(CodedFinding { code: code.into(), what, advice: advice.into() })
}
