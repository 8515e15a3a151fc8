//! Keeps imported instances listed while their source is silent.
//!
//! The *source* is the registry, usually a Nacos, that a *link* reads during a migration. A *listing* is the
//! link's report of what the source has. In a *two-way* link, providers can move in both directions. The
//! source is *silent* once no listing has arrived for 60 s.
//!
//! A link that cannot read its source sends nothing, like a link that has stopped. Neither says anything
//! about the providers. So the imported instances of a two-way link outlast their lifetime during a silence,
//! for at most the [source grace](crate::naming::NamingOptions::source_grace). For example, if the last
//! listing arrives at 10:00, its instances stay until 11:00 by default. If listings resume at 10:20, an
//! instance that they lack stays until 10:21, because its provider may have yet to register with the source
//! again.
//!
//! To change the lifetime of an imported instance while listings arrive, see `imported.rs`.

use crate::base::time::Millis;
use crate::naming::Naming;
use serde::{Deserialize, Serialize};

/// Default time for which the imported instances of a silent source stay listed.
///
/// As with saved lists, an address that is older may have been given to another process.
pub const SOURCE_GRACE: Millis = Millis::from_secs(3_600);
/// Time without a listing after which a source is silent: twice the longest pause between two rounds of a
/// link.
pub(super) const SILENT_AFTER: Millis = Millis::from_secs(60);
/// The time that providers get to register with the source again after a silence, because a source that has
/// restarted may return empty.
const REFILL_TIME: Millis = Millis::from_secs(60);
/// Imported instances that outlast their lifetime are renewed for only this long at a time. So they go soon
/// after a migration ends, and do not stay for the rest of the source grace.
const RENEWAL: Millis = Millis::from_secs(10);

/// The time for which the source of a migration has not been listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct SourceSilence {
    /// Time since its last listing.
    pub elapsed_millis: u64,
    /// The remainder of `naming.source-grace`.
    pub remaining_millis: u64,
}

impl SourceSilence {
    /// Returns whether the silence has lasted longer than a working link ever pauses.
    pub const fn is_overdue(&self) -> bool {
        self.elapsed_millis >= SILENT_AFTER.0
    }
}

/// What this member knows about the listings of a two-way link's source.
#[derive(Debug, Default)]
pub(in crate::naming) struct SourceState {
    /// When the latest listing arrived.
    listed_at: Option<Millis>,
    /// When the first listing after the latest silence arrived.
    returned_at: Option<Millis>,
    /// Whether this member knows that no migration is stored.
    ///
    /// A starting member loads the imported instances before its durable data. So it assumes a migration
    /// until it knows better.
    has_no_migration: bool,
}

impl SourceState {
    /// Records the time of a listing that another member has received, unless this member knows a later
    /// listing.
    pub(in crate::naming) fn restore(&mut self, listed_at: Option<Millis>) {
        self.listed_at = self.listed_at.max(listed_at);
    }

    /// Returns when the latest listing arrived, or `None` outside a migration.
    fn last_listing(&self) -> Option<Millis> {
        self.listed_at.filter(|_| !self.has_no_migration)
    }

    /// Returns the time of the latest listing if the source is silent, and `None` otherwise.
    fn silent_since(&self, now: Millis) -> Option<Millis> {
        self.last_listing().filter(|at| now.since(*at) >= SILENT_AFTER)
    }

    /// Returns when the latest silence ended, if that was less than [`REFILL_TIME`] ago.
    pub(in crate::naming) fn refilling_since(&self, now: Millis) -> Option<Millis> {
        self.returned_at.filter(|at| now < *at + REFILL_TIME)
    }
}

impl Naming {
    /// Records whether a migration is stored. Without a migration, a silent source keeps no instance listed.
    pub fn set_migrating(&mut self, is_migrating: bool) {
        self.retention.source.has_no_migration = !is_migrating;
    }

    /// Records that a two-way link has sent a listing of its source, even a listing without services. That
    /// ends a silence.
    pub fn record_listing(&mut self, now: Millis) {
        let source = &mut self.retention.source;
        if source.silent_since(now).is_some() {
            source.returned_at = Some(now);
        }
        source.listed_at = Some(now);
    }

    /// Returns the time since the latest listing. Returns `None` outside a migration, and if no imported
    /// instance is listed.
    pub fn source_silence(&self, now: Millis) -> Option<SourceSilence> {
        let listed_at = self.retention.source.last_listing()?;
        (self.registry.last_known.imported.count() > 0).then(|| SourceSilence {
            elapsed_millis: now.since(listed_at).0,
            remaining_millis: (listed_at + self.options.source_grace).since(now).0,
        })
    }

    /// Returns until when imported instances stay beyond their lifetime, unless the source has omitted them.
    ///
    /// That is the end of the source grace during a silence, and the end of [`REFILL_TIME`] after a silence.
    /// Otherwise it is 0, which extends nothing.
    pub(super) fn imported_kept_until(&self, now: Millis) -> Millis {
        let source = &self.retention.source;
        let grace_end = source.silent_since(now).map(|since| since + self.options.source_grace);
        let refill_end = source.refilling_since(now).map(|since| since + REFILL_TIME);
        grace_end.or(refill_end).unwrap_or_default()
    }

    /// Renews the imported instances that a silence keeps, and expires the other instances whose lifetime is
    /// over.
    pub(in crate::naming) fn expire_imported(&mut self, now: Millis) {
        let renewed_until = self.imported_kept_until(now).min(now + RENEWAL);
        for service in
            self.registry.last_known.imported.expire(now, renewed_until, self.options.metadata_expiry)
        {
            self.imported_changed(now, &service);
        }
    }
}
