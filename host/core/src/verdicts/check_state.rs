//! The state of an instance's health check, which all members know. `host/README.md` has the steps.

use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::verdicts::readiness::Readiness;
use arcstr::ArcStr;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::ops::{Deref, Not};
use std::sync::Arc;

/// The time from its first probe in which a newcomer under `--readiness` stays pending despite failures.
pub const STARTUP_PERIOD: Millis = Millis::from_secs(120);
/// The interval of its probes in that time.
pub const STARTUP_INTERVAL: Millis = Millis::from_secs(1);
/// The time without a verdict after which a newcomer is listed, and an earlier pass no longer counts.
pub const NO_VERDICT_TIMEOUT: Millis = Millis::from_secs(30);
/// Maximum length of the reason in a newcomer's record, which every member stores.
const MAX_REASON_BYTES: usize = 80;

/// The state of a checked instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
#[schemars(rename = "InstanceCheckState")]
pub enum CheckState {
    /// This registration has yet to pass its current check, or the check has stopped giving verdicts.
    Pending,
    /// It has passed, and has no committed failure.
    Passing,
    /// A failure is committed.
    Failing,
    /// A state of a later release.
    #[serde(other)]
    #[schemars(skip)]
    Unknown,
}

/// The last two revisions of a check that gave an instance the same verdict, newest first.
///
/// After a check has changed, its instances get new verdicts one by one. The older revision keeps a failure
/// comparable with the passes meanwhile.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Revisions(ArcStr);

impl Revisions {
    /// No revision.
    pub const NONE: Self = Self(ArcStr::new());

    /// Reads revisions that are separated by a space.
    pub(crate) fn parse(text: &str) -> Self {
        Self(text.into())
    }

    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.split_ascii_whitespace()
    }

    pub(crate) fn newest(&self) -> Option<&str> {
        self.iter().next()
    }

    /// Returns the revisions after the same verdict by `revision`.
    pub(crate) fn followed_by(&self, revision: &ArcStr) -> Self {
        match self.newest() {
            None => Self(revision.clone()),
            Some(newest) if newest == revision.as_str() => self.clone(),
            Some(newest) => Self(format!("{revision} {newest}").into()),
        }
    }
}

/// The check that probes an instance.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Coverage {
    /// Changes whenever earlier verdicts say nothing about the check.
    pub revision: ArcStr,
    pub readiness: Readiness,
    /// Whether lists omit the instance while it fails.
    pub hides_failures: bool,
    /// Whether the service declares that it has one primary.
    pub single_primary: bool,
    /// The binding's default for the service; 0 if it has none.
    pub protect_threshold: f32,
}

impl Coverage {
    pub(crate) fn holds_back(&self) -> bool {
        self.readiness != Readiness::Off
    }
}

/// An address that was not listed when it registered.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Newcomer {
    /// The revision of its check at that time, or the last one that it has failed.
    pub revision: ArcStr,
    /// Whether its check held back newcomers at that time.
    pub readiness: bool,
    /// Whether a probe has failed. Only recorded if so.
    pub has_failed: bool,
    /// The code and message of that probe, separated by a space.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<ArcStr>,
}

/// Whether the client of an instance is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Presence {
    Live,
    /// Its connection is lost.
    Retained,
    /// It comes from a saved list.
    Saved,
}

/// The part of [`CheckDetails`] that each member derives by itself.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct LocalDetails {
    /// `None` if nothing probes the instance.
    pub coverage: Option<Coverage>,
    pub presence: Presence,
}

impl LocalDetails {
    pub(crate) const NONE: Self = Self { coverage: None, presence: Presence::Live };
}

/// The content of a [`CheckRecord`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct CheckDetails {
    /// Includes the passes of the registration that this one has replaced.
    #[serde(skip_serializing_if = "Revisions::is_empty")]
    pub(crate) passed: Revisions,
    /// Empty unless its failure may hide the instance.
    #[serde(skip_serializing_if = "Revisions::is_empty")]
    pub(crate) failed: Revisions,
    /// Set until its first pass.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) newcomer: Option<Newcomer>,
    /// Identifies a registration until it passes, so that a probe of its predecessor does not count for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) registration: Option<u64>,
    /// Whether it has passed with a role, so that its service may have a primary.
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) has_role: bool,
    /// Whether its check has given no verdict for [`NO_VERDICT_TIMEOUT`].
    #[serde(skip_serializing_if = "Not::not")]
    pub(crate) is_unverified: bool,
    #[serde(skip)]
    pub(crate) local: LocalDetails,
}

static NO_DETAILS: CheckDetails = CheckDetails {
    passed: Revisions::NONE,
    failed: Revisions::NONE,
    newcomer: None,
    registration: None,
    has_role: false,
    is_unverified: false,
    local: LocalDetails::NONE,
};

impl Default for CheckDetails {
    fn default() -> Self {
        NO_DETAILS.clone()
    }
}

impl CheckDetails {
    /// Returns the revision of the check that covers the instance.
    pub(crate) fn revision(&self) -> Option<&str> {
        Some(&self.local.coverage.as_ref()?.revision)
    }

    /// Returns whether this registration, or one that it has replaced, passes the current check.
    pub(crate) fn has_current_pass(&self) -> bool {
        !self.is_unverified && self.revision().is_some_and(|revision| self.passed.newest() == Some(revision))
    }

    /// Returns whether this registration itself passes the current check.
    pub(crate) fn has_fresh_pass(&self) -> bool {
        self.registration.is_none() && self.has_current_pass()
    }

    /// Returns whether a check covers the instance, and has done so since it arrived without ever passing.
    pub fn is_newcomer(&self) -> bool {
        self.newcomer.is_some() && self.local.coverage.is_some()
    }

    /// Returns whether it is a newcomer whose check held back newcomers when it arrived, and still does.
    pub fn awaits_readiness(&self) -> bool {
        self.newcomer.as_ref().is_some_and(|newcomer| newcomer.readiness)
            && self.local.coverage.as_ref().is_some_and(Coverage::holds_back)
    }

    /// Returns whether it is such a newcomer, and has the whole [`STARTUP_PERIOD`] before it can fail.
    pub(crate) fn has_startup_period(&self) -> bool {
        self.awaits_readiness()
            && self.local.coverage.as_ref().is_some_and(|coverage| coverage.readiness == Readiness::Full)
    }

    /// Returns whether its service has one primary, and it has never passed.
    pub(crate) fn awaits_first_role(&self) -> bool {
        self.passed.is_empty() && self.local.coverage.as_ref().is_some_and(|coverage| coverage.single_primary)
    }

    /// Returns whether it is a newcomer that awaits readiness, and has failed a probe of its current check.
    pub(crate) fn is_known_unready(&self) -> bool {
        self.newcomer.as_ref().is_some_and(|new| new.has_failed && self.revision() == Some(&new.revision))
    }

    /// Returns the code and message of the first failed probe of such a newcomer, if they are recorded.
    pub fn unready_reason(&self) -> Option<(&str, &str)> {
        let reason = self.newcomer.as_ref().filter(|_| self.is_known_unready())?.reason.as_deref()?;
        Some(reason.split_once(' ').unwrap_or((reason, "")))
    }

    /// Returns whether its check has given no verdict for [`NO_VERDICT_TIMEOUT`].
    pub fn lacks_verdicts(&self) -> bool {
        self.is_unverified && self.local.coverage.is_some()
    }

    pub(crate) fn is_retained(&self) -> bool {
        self.local.presence != Presence::Live
    }
}

/// The results of an instance's check. They are stored and replicated with it, and clients never see them.
/// An unchecked instance has no allocation.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CheckRecord(Option<Arc<CheckDetails>>);

impl CheckRecord {
    /// Returns a copy with the changes of `edit`.
    pub(crate) fn with(&self, edit: impl FnOnce(&mut CheckDetails)) -> Self {
        let mut details = CheckDetails::clone(self);
        edit(&mut details);
        if details == **self { self.clone() } else { details.into() }
    }

    /// Returns the part that is stored and replicated.
    pub(crate) fn stored(&self) -> Self {
        self.with(|details| details.local = LocalDetails::NONE)
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    pub(crate) fn has_nothing_stored(&self) -> bool {
        self.is_empty() || self.stored().is_empty()
    }

    /// Returns the record after `update`, which is ignored if it is about an earlier registration.
    pub(crate) fn updated(&self, update: &CheckUpdate) -> Self {
        self.with(|details| match &update.finding {
            _ if details.registration != update.registration => {}
            Finding::Passed { revision, has_role } => {
                details.passed = details.passed.followed_by(revision);
                details.has_role = *has_role;
                details.newcomer = None;
                details.registration = None;
                details.is_unverified = false;
            }
            Finding::NotReady { revision } => {
                if let Some(newcomer) = &mut details.newcomer {
                    newcomer.revision = revision.clone();
                    newcomer.has_failed = true;
                    let reason = update.reason.as_deref();
                    newcomer.reason =
                        reason.map(|text| text[..text.floor_char_boundary(MAX_REASON_BYTES)].into());
                    details.is_unverified = false;
                }
            }
            Finding::NoVerdict => details.is_unverified = true,
            Finding::StillFailing(revisions) => details.failed = revisions.clone(),
            Finding::Recovered => {}
        })
    }
}

impl Deref for CheckRecord {
    type Target = CheckDetails;

    fn deref(&self) -> &CheckDetails {
        self.0.as_deref().unwrap_or(&NO_DETAILS)
    }
}

impl From<CheckDetails> for CheckRecord {
    fn from(details: CheckDetails) -> Self {
        Self((details != NO_DETAILS).then(|| Arc::new(details)))
    }
}

impl Serialize for CheckRecord {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        CheckDetails::serialize(self, serializer)
    }
}

impl<'de> Deserialize<'de> for CheckRecord {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        CheckDetails::deserialize(deserializer).map(Self::from)
    }
}

/// A result that differs from an instance's [`CheckRecord`].
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Finding {
    /// It has passed.
    Passed {
        /// The revision of the check.
        revision: ArcStr,
        /// Whether the verdict reports a role.
        has_role: bool,
    },
    /// A newcomer that awaits readiness has failed a probe.
    NotReady {
        /// The revision of the check.
        revision: ArcStr,
    },
    /// Its check has given no verdict for [`NO_VERDICT_TIMEOUT`].
    NoVerdict,
    /// A persistent instance fails its changed check too.
    StillFailing(Revisions),
    /// A connection's instance has passed often enough to recover. Its holder decides.
    Recovered,
}

/// A finding on its way from the probing member to the instance's holder, or to its row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckUpdate {
    /// The service.
    pub service: ServiceKey,
    /// The client that has registered the instance.
    pub client: ClientId,
    /// The index of the instance in that client's publication.
    pub position: usize,
    /// Its `ip:port:cluster`.
    pub metadata_id: String,
    /// The registration that had yet to pass when the probe started.
    pub registration: Option<u64>,
    /// The result.
    pub finding: Finding,
    /// The verdict behind a recovery, or behind the failed probe of a newcomer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
}
