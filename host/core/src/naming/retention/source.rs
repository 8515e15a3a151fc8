//! Keeps imported instances while their source is silent.
//!
//! A link that cannot read its source sends nothing, like one that has stopped. Neither says anything about
//! the providers. So during a migration, the imported instances of a two-way link outlast their lifetime
//! until the source is listed again, but at most for the [source
//! grace](crate::naming::NamingOptions::source_grace).

use crate::base::time::Millis;
use crate::naming::Naming;
use serde::{Deserialize, Serialize};

/// Default time for which the instances of a silent source stay.
/// As for saved lists, older addresses may have been reassigned.
pub const SOURCE_GRACE: Millis = Millis::from_secs(3_600);
/// Time without a listing after which a source is silent: twice the longest pause between the rounds
/// of a link.
pub(super) const SILENT_AFTER: Millis = Millis::from_secs(60);
/// A source may return from a silence empty. Its providers get this long to register again.
const REFILL_TIME: Millis = Millis::from_secs(60);
/// Kept imported instances are renewed for this long at a time, so that they go soon after the end of a
/// migration.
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
    /// Returns whether it has lasted longer than a working link pauses.
    pub const fn is_overdue(&self) -> bool {
        self.elapsed_millis >= SILENT_AFTER.0
    }
}

/// The source of a two-way link.
#[derive(Debug, Default)]
pub(in crate::naming) struct SourceState {
    listed_at: Option<Millis>,
    /// The end of its last silence.
    returned_at: Option<Millis>,
    /// Whether it is known that no migration is stored. A member loads the imported instances before its
    /// durable data.
    has_no_migration: bool,
}

impl SourceState {
    /// Records a listing that another member has received.
    pub(in crate::naming) fn restore(&mut self, listed_at: Option<Millis>) {
        self.listed_at = self.listed_at.max(listed_at);
    }

    fn last_listing(&self) -> Option<Millis> {
        self.listed_at.filter(|_| !self.has_no_migration)
    }

    fn silent_since(&self, now: Millis) -> Option<Millis> {
        self.last_listing().filter(|at| now.since(*at) >= SILENT_AFTER)
    }

    /// Returns the end of the last silence, while providers may still have to register with the source again.
    pub(in crate::naming) fn refilling_since(&self, now: Millis) -> Option<Millis> {
        self.returned_at.filter(|at| now < *at + REFILL_TIME)
    }
}

impl Naming {
    /// Records whether a migration is stored.
    pub fn set_migrating(&mut self, is_migrating: bool) {
        self.retention.source.has_no_migration = !is_migrating;
    }

    /// Records that a two-way link has listed its source, even if that has no services.
    pub fn record_listing(&mut self, now: Millis) {
        let source = &mut self.retention.source;
        if source.silent_since(now).is_some() {
            source.returned_at = Some(now);
        }
        source.listed_at = Some(now);
    }

    /// Returns the time since the last listing, during a migration that has imported instances.
    pub fn source_silence(&self, now: Millis) -> Option<SourceSilence> {
        let listed_at = self.retention.source.last_listing()?;
        (self.registry.last_known.imported.count() > 0).then(|| SourceSilence {
            elapsed_millis: now.since(listed_at).0,
            remaining_millis: (listed_at + self.options.source_grace).since(now).0,
        })
    }

    /// Returns until when the imported instances stay that the source has not omitted, whatever their
    /// lifetime.
    pub(super) fn imported_kept_until(&self, now: Millis) -> Millis {
        let source = &self.retention.source;
        let grace_end = source.silent_since(now).map(|since| since + self.options.source_grace);
        let refill_end = source.refilling_since(now).map(|since| since + REFILL_TIME);
        grace_end.or(refill_end).unwrap_or_default()
    }

    pub(in crate::naming) fn expire_imported(&mut self, now: Millis) {
        let renewed_until = self.imported_kept_until(now).min(now + RENEWAL);
        for service in
            self.registry.last_known.imported.expire(now, renewed_until, self.options.metadata_expiry)
        {
            self.imported_changed(now, &service);
        }
    }
}
