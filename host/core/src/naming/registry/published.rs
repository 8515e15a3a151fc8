//! Compact storage for one client's instances in one service.

use crate::model::instance::Instance;
use std::ops::{Deref, DerefMut};
use std::sync::Arc;

/// Stores the usual single instance inline. A small-vector type would take 8 more bytes per client.
#[derive(Clone, Debug)]
pub(in crate::naming) enum PublishedInstances {
    One([Arc<Instance>; 1]),
    Several(Box<[Arc<Instance>]>),
}

impl From<Vec<Arc<Instance>>> for PublishedInstances {
    fn from(instances: Vec<Arc<Instance>>) -> Self {
        instances.try_into().map_or_else(|several: Vec<_>| Self::Several(several.into()), Self::One)
    }
}

impl Deref for PublishedInstances {
    type Target = [Arc<Instance>];

    fn deref(&self) -> &Self::Target {
        match self {
            Self::One(one) => one,
            Self::Several(several) => several,
        }
    }
}

impl DerefMut for PublishedInstances {
    fn deref_mut(&mut self) -> &mut Self::Target {
        match self {
            Self::One(one) => one,
            Self::Several(several) => several,
        }
    }
}

/// Returns whether two lists differ at most in their check records.
pub(in crate::naming) fn have_same_values(left: &[Arc<Instance>], right: &[Arc<Instance>]) -> bool {
    left.len() == right.len() && left.iter().zip(right).all(|(left, right)| left.has_same_values(right))
}
