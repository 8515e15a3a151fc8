//! Compact map for the publications of a service.

use crate::base::hash::{HashMap, MapWithHasher};
use crate::base::ids::ClientId;
use std::hash::{BuildHasher, Hash};

/// Shrinks a map that fits into a smaller table, as it does after a failover has listed its clients twice.
/// The margin keeps one that changes little from being resized over and over.
pub(in crate::naming) fn shrink<K: Eq + Hash, V>(map: &mut MapWithHasher<K, V, impl BuildHasher>) {
    map.shrink_to(map.len() + map.len() / 8);
}

/// Values by client. Stores a single one inline: the smallest hash table has room for four.
#[derive(Debug, Default)]
pub(in crate::naming) enum ClientMap<T> {
    #[default]
    None,
    One(ClientId, T),
    /// At least two.
    Many(HashMap<ClientId, T>),
}

impl<T> ClientMap<T> {
    pub(in crate::naming) fn get(&self, client: &ClientId) -> Option<&T> {
        match self {
            Self::None => None,
            Self::One(only, value) => (only == client).then_some(value),
            Self::Many(many) => many.get(client),
        }
    }

    pub(in crate::naming) fn get_mut(&mut self, client: &ClientId) -> Option<&mut T> {
        match self {
            Self::None => None,
            Self::One(only, value) => (*only == *client).then_some(value),
            Self::Many(many) => many.get_mut(client),
        }
    }

    /// Adds the value of a client that has none.
    pub(in crate::naming) fn add(&mut self, client: ClientId, value: T) {
        *self = match std::mem::take(self) {
            Self::None => Self::One(client, value),
            Self::One(other, first) => Self::Many(HashMap::from_iter([(other, first), (client, value)])),
            Self::Many(mut many) => {
                many.insert(client, value);
                Self::Many(many)
            }
        };
    }

    pub(in crate::naming) fn remove(&mut self, client: &ClientId) -> Option<T> {
        let (remaining, removed) = match std::mem::take(self) {
            Self::One(only, value) if only == *client => (Self::None, Some(value)),
            Self::Many(mut many) => {
                let removed = many.remove(client);
                if many.len() > 1 {
                    shrink(&mut many);
                    (Self::Many(many), removed)
                } else {
                    (
                        many.into_iter().next().map_or(Self::None, |(only, value)| Self::One(only, value)),
                        removed,
                    )
                }
            }
            unchanged => (unchanged, None),
        };
        *self = remaining;
        removed
    }

    pub(in crate::naming) fn is_empty(&self) -> bool {
        matches!(self, Self::None)
    }

    /// Iterates in no order.
    pub(in crate::naming) fn iter(&self) -> impl Iterator<Item = (&ClientId, &T)> {
        let (one, many) = match self {
            Self::None => (None, None),
            Self::One(client, value) => (Some((client, value)), None),
            Self::Many(many) => (None, Some(many)),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn behaves_like_a_hash_map(ports in proptest::collection::vec(0..4u16, 0..20)) {
            let (mut clients, mut model) = (ClientMap::default(), HashMap::default());
            for port in ports {
                let client = ClientId::address("127.0.0.1", port, true);
                prop_assert_eq!(clients.get(&client), model.get(&client));
                prop_assert_eq!(clients.get_mut(&client), model.get_mut(&client));
                let removed = model.remove(&client);
                prop_assert_eq!(clients.remove(&client), removed);
                if removed.is_none() {
                    clients.add(client.clone(), port);
                    model.insert(client, port);
                }
                prop_assert_eq!(clients.iter().collect::<HashMap<_, _>>(), model.iter().collect::<HashMap<_, _>>());
                prop_assert_eq!(clients.is_empty(), model.is_empty());
            }
        }
    }
}
