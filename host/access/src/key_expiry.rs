//! Warns of API keys that are about to expire.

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
        let valid = self.0.accounts.keys().into_iter().filter(|(_, entry)| !entry.is_expired(date));
        let mut all: Vec<_> = valid.filter_map(|(name, entry)| Some((entry.key.expires_at?, name))).collect();
        all.sort_unstable();
        all
    }

    /// Returns a warning if keys are about to expire. It has their names only if `caller` may list keys.
    pub fn key_expiry_warning(&self, caller: &Principal) -> Option<CodedFinding> {
        let limit = self.0.clock.date() + NOTICE;
        let mut keys = self.key_expiries();
        keys.retain(|(date, _)| *date < limit);
        let date = format_utc(keys.first()?.0, "%F %T UTC");
        let mut what = match keys.len() {
            1 => format!("an API key expires at {date}"),
            count => format!("{count} API keys expire soon, the first at {date}"),
        };
        if caller.allows(Action::Read, &ResourceRef::global(ResourceKind::Users, "*")) {
            let names: Vec<_> = keys.iter().take(MAX_NAMED_KEYS).map(|(_, name)| &**name).collect();
            let more = if keys.len() > names.len() { " and others" } else { "" };
            what = format!("{what}: {}{more}", names.join(", "));
        }
        let advice = "see `muster access key list`; add a new key, give it to the old one's users, and \
                      remove the old one";
        Some(CodedFinding { code: "api-key-expiring".into(), what, advice: advice.into() })
    }
}
