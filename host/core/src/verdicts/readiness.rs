//! The option of a check that holds back new instances.

/// Metadata key of a service cluster or a binding, with the [`Readiness`] of its check.
pub const KEY_READINESS: &str = "muster.check.readiness";
/// The value of [`KEY_READINESS`] for [`Readiness::HoldBack`]. The others are `true` and `false`.
pub const HOLD_BACK: &str = "hold-back";

/// How a check treats an instance until its first pass.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The instance gets calls.
    Off,
    /// It gets none while another one passes. The check keeps its timing.
    HoldBack,
    /// The same, with the timing of `--readiness`.
    Full,
}

impl Readiness {
    /// Reads the value of [`KEY_READINESS`].
    pub fn from_value(value: Option<&str>) -> Self {
        match value {
            Some("true") => Self::Full,
            Some(HOLD_BACK) => Self::HoldBack,
            _ => Self::Off,
        }
    }
}
