//! The metadata with which an operator declares that a service may be empty.

use crate::base::time::Millis;
use crate::model::instance::Metadata;
use crate::model::service::{KEY_EMPTY_BY, KEY_MAY_BE_EMPTY, KEY_RETIRED_AT};

/// The time by which another member may date the last stop of a service later than this one.
pub const CLOCK_MARGIN: Millis = Millis::from_secs(5);

/// The declaration that a service may be empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Retirement {
    /// It covers a service that has become empty by then, however that happened. Without a deadline, it
    /// covers every stop of a service that has worked until then.
    pub deadline: Option<Millis>,
    /// When it was last made. That tells a repeated declaration from an unchanged one.
    pub declared_at: Option<Millis>,
}

impl Retirement {
    /// Reads it from the metadata of a service.
    pub fn of(metadata: &Metadata) -> Option<Self> {
        let time = |key| metadata.get(key).and_then(|text| text.parse().ok()).map(Millis);
        (metadata.get(KEY_MAY_BE_EMPTY) == Some("true"))
            .then(|| Self { deadline: time(KEY_EMPTY_BY), declared_at: time(KEY_RETIRED_AT) })
    }
}
