//! The setting `replication`, which `MYSQL`, `POSTGRES` and `REDIS` share.

use muster_sdk::health_check::*;

pub(crate) fn setting() -> Setting {
    Setting::choice(
        "replication",
        &["ignore", "follow"],
        "`follow` also reports whom each server replicates from; a first check gets it by default",
    )
    .default("ignore")
}

/// Returns whether the check reports the facts `id` and `source`.
pub(crate) fn is_followed(settings: &Settings) -> bool {
    settings.text("replication") == "follow"
}
