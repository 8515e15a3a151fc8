//! Connections grouped by client address, for evicting from the address with the most when a port is full.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::net::IpAddr;

/// Identifies a connection in a [`ConnectionsByAddress`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConnectionTicket {
    address: IpAddr,
    serial: u64,
}

/// Connections of type `T`, grouped by address and ordered by age.
#[derive(Debug)]
pub(crate) struct ConnectionsByAddress<T> {
    groups: HashMap<IpAddr, BTreeMap<u64, T>>,
    /// Size and address of each group.
    ranking: BTreeSet<(usize, IpAddr)>,
    len: usize,
    next_serial: u64,
}

impl<T> Default for ConnectionsByAddress<T> {
    fn default() -> Self {
        Self { groups: HashMap::new(), ranking: BTreeSet::new(), len: 0, next_serial: 0 }
    }
}

impl<T> ConnectionsByAddress<T> {
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    pub(crate) fn count(&self, address: IpAddr) -> usize {
        self.groups.get(&address.to_canonical()).map_or(0, BTreeMap::len)
    }

    pub(crate) fn insert(&mut self, address: IpAddr, connection: T) -> ConnectionTicket {
        let address = address.to_canonical();
        let serial = self.next_serial;
        let group = self.groups.entry(address).or_default();
        self.ranking.remove(&(group.len(), address));
        group.insert(serial, connection);
        self.ranking.insert((group.len(), address));
        self.next_serial += 1;
        self.len += 1;
        ConnectionTicket { address, serial }
    }

    /// Removes a connection, unless it was removed before.
    pub(crate) fn remove(&mut self, ConnectionTicket { address, serial }: ConnectionTicket) -> Option<T> {
        let group = self.groups.get_mut(&address)?;
        let connection = group.remove(&serial)?;
        self.ranking.remove(&(group.len() + 1, address));
        if group.is_empty() {
            self.groups.remove(&address);
        } else {
            self.ranking.insert((group.len(), address));
        }
        self.len -= 1;
        Some(connection)
    }

    /// Returns the connections of the address that has the most, oldest first.
    pub(crate) fn heaviest(&self) -> impl DoubleEndedIterator<Item = (ConnectionTicket, &T)> {
        let group = self.ranking.last().and_then(|(_, address)| self.groups.get_key_value(address));
        group.into_iter().flat_map(|(&address, group)| {
            group.iter().map(move |(&serial, connection)| (ConnectionTicket { address, serial }, connection))
        })
    }

    /// Returns whether moving a connection from the heaviest address to `address` would make the
    /// shares more even.
    pub(crate) fn is_below_share(&self, address: IpAddr) -> bool {
        self.ranking.last().is_some_and(|(max, _)| *max > self.count(address) + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_heaviest_address_follows_insertions_and_removals() {
        let [a, mapped_a, b] = ["10.0.0.1", "::ffff:10.0.0.1", "10.0.0.2"].map(|ip| ip.parse().unwrap());
        let mut all = ConnectionsByAddress::default();
        let tickets = [(a, 1), (b, 2), (mapped_a, 3), (a, 4)].map(|(ip, item)| all.insert(ip, item));
        let heaviest =
            |all: &ConnectionsByAddress<u8>| all.heaviest().map(|(_, item)| *item).collect::<Vec<_>>();
        assert_eq!(heaviest(&all), [1, 3, 4]);
        assert!(all.is_below_share(b) && !all.is_below_share(a));
        assert_eq!((all.remove(tickets[0]), all.remove(tickets[0])), (Some(1), None));
        assert!(!all.is_below_share(b), "an eviction would only swap the counts");
        assert_eq!(tickets[2..].iter().filter_map(|ticket| all.remove(*ticket)).count(), 2);
        assert_eq!((heaviest(&all), all.len()), (vec![2], 1));
        all.remove(tickets[1]);
        assert!(all.groups.is_empty() && all.ranking.is_empty());
    }
}
