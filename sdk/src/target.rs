//! The target of a health check.

use crate::bindings::prober::muster::plugin::question;
use std::cell::OnceCell;
use std::ops::Deref;

/// The instance being checked. Dereferences to [`question::Target`], so you can write `target.address`.
///
/// The fields are loaded from the host on first use. Most checks do not need them, because `net` already
/// connects to the target.
#[derive(Clone, Debug)]
pub struct Target(OnceCell<question::Target>);

impl Target {
    /// Returns the target of the current probe.
    pub(crate) const fn for_current_probe() -> Self {
        Self(OnceCell::new())
    }

    /// Creates a target at `address` and `port`, with placeholder values in the other fields. For tests.
    pub fn at(address: &str, port: u16) -> Self {
        question::Target {
            address: address.to_owned(),
            port,
            namespace: "public".to_owned(),
            group: "DEFAULT_GROUP".to_owned(),
            service: "test".to_owned(),
            cluster: "DEFAULT".to_owned(),
            metadata: Vec::new(),
        }
        .into()
    }

    /// Returns the first metadata value for `key`.
    pub fn metadata(&self, key: &str) -> Option<&str> {
        self.metadata.iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
    }
}

impl From<question::Target> for Target {
    fn from(target: question::Target) -> Self {
        Self(target.into())
    }
}

impl Deref for Target {
    type Target = question::Target;

    fn deref(&self) -> &question::Target {
        self.0.get_or_init(question::get_target)
    }
}
