//! Compact set of the services in which a client publishes.

use crate::base::ids::{ServiceKey, ServiceKeySet};

/// Stores the usual single service inline, which saves a tenth of an instance's memory.
#[derive(Debug, Default)]
pub(in crate::naming) enum ServiceSet {
    #[default]
    None,
    One(ServiceKey),
    /// Without the box each client would have the size of a set.
    Many(Box<ServiceKeySet>),
}

impl ServiceSet {
    pub(in crate::naming) fn insert(&mut self, key: &ServiceKey) {
        *self = match std::mem::take(self) {
            Self::None => Self::One(key.clone()),
            Self::One(one) if one == *key => Self::One(one),
            Self::One(one) => Self::Many(Box::new([one, key.clone()].into_iter().collect())),
            Self::Many(mut many) => {
                many.insert(key.clone());
                Self::Many(many)
            }
        };
    }

    pub(in crate::naming) fn remove(&mut self, key: &ServiceKey) {
        let has_remaining = match self {
            Self::None => false,
            Self::One(one) => one != key,
            Self::Many(many) => {
                many.remove(key);
                !many.is_empty()
            }
        };
        if !has_remaining {
            *self = Self::None;
        }
    }

    pub(in crate::naming) fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    pub(in crate::naming) fn iter(&self) -> impl Iterator<Item = &ServiceKey> {
        let (one, many) = match self {
            Self::None => (None, None),
            Self::One(one) => (Some(one), None),
            Self::Many(many) => (None, Some(&**many)),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::hash::HashSet;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn behaves_like_a_hash_set(steps in proptest::collection::vec((any::<bool>(), 0..4u8), 0..20)) {
            let (mut services, mut set) = (ServiceSet::default(), HashSet::default());
            for (insert, name) in steps {
                let key = ServiceKey::new("", "", &name.to_string());
                if insert {
                    services.insert(&key);
                    set.insert(key);
                } else {
                    services.remove(&key);
                    set.remove(&key);
                }
                prop_assert_eq!(services.iter().cloned().collect::<HashSet<_>>(), set.clone());
                prop_assert_eq!(services.iter().count(), set.len());
                prop_assert_eq!(services.is_empty(), set.is_empty());
            }
        }
    }
}
