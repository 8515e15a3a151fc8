//! The health that a member without a connection to the majority has found by its own probes.
//! It applies only to that member's lists.

use crate::model::instance::{
    CHECK_FAILED, Instance, KEY_CHECKED, KEY_FAILED_BINDING, Overlay, VERDICT_KEYS,
};
use crate::verdicts::check_state::Revisions;
use arcstr::ArcStr;

/// A health that differs from the committed one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OwnHealth {
    Passing,
    Failing {
        /// The revision of the check, if this failure may hide the instance.
        stamp: Option<ArcStr>,
        /// Whether the instance has not answered, which may lie in this member's network.
        is_silent: bool,
    },
}

impl OwnHealth {
    /// Changes an instance and its overlay as the commit of this health would.
    pub(super) fn apply(&self, instance: &mut Instance, overlay: &mut Overlay) {
        let stamp = match self {
            Self::Passing => None,
            Self::Failing { stamp, .. } => stamp.as_deref(),
        };
        instance.check =
            instance.check.with(|all| all.failed = stamp.map(Revisions::parse).unwrap_or_default());
        if !instance.ephemeral {
            instance.healthy = *self == Self::Passing;
            return;
        }
        let failure = (*self != Self::Passing).then_some((KEY_CHECKED, CHECK_FAILED));
        let others = overlay.metadata.iter().filter(|(key, _)| !VERDICT_KEYS.contains(key));
        overlay.metadata =
            others.chain(failure).chain(stamp.map(|stamp| (KEY_FAILED_BINDING, stamp))).collect();
    }
}
