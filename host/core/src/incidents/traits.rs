//! The traits of instances, and a table that numbers them.
//!
//! An outage of a large registry compares the traits of all its instances several times. With numbers, their
//! texts are hashed at most once.

use crate::base::hash::{HashMap, MapWithHasher};
use crate::base::ids::PassThroughHasher;
use crate::cluster::owner::mix;
use crate::model::instance::Metadata;
use std::hash::{BuildHasherDefault, Hash, Hasher};

/// Something that instances can have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Trait<'a> {
    Cluster(&'a str),
    Metadata(&'a str, &'a str),
}

/// The number of a trait in a [`TraitTable`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct TraitId(usize);

impl Hash for TraitId {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(mix(self.0 as u64));
    }
}

/// A map by trait that hashes no text.
pub(super) type TraitMap<T> = MapWithHasher<TraitId, T, BuildHasherDefault<PassThroughHasher>>;

#[derive(Default)]
pub(super) struct TraitTable<'a> {
    all: Vec<Trait<'a>>,
    ids: HashMap<Trait<'a>, TraitId>,
    /// The traits of the latest instance. The next one mostly has the same, at the same positions.
    latest: Vec<TraitId>,
}

impl<'a> TraitTable<'a> {
    /// Returns the traits of an instance, without the keys that the node writes, which follow from a failure.
    pub(super) fn add(&mut self, cluster: &'a str, metadata: &'a Metadata) -> &[TraitId] {
        let registered = metadata.iter().filter(|(key, _)| !key.starts_with("muster."));
        let pairs = registered.map(|(key, value)| Trait::Metadata(key, value));
        let mut count = 0;
        for one in [Trait::Cluster(cluster)].into_iter().chain(pairs) {
            match self.latest.get(count) {
                Some(&id) if self.get(id) == one => {}
                Some(_) => self.latest[count] = self.intern(one),
                None => {
                    let id = self.intern(one);
                    self.latest.push(id);
                }
            }
            count += 1;
        }
        &self.latest[..count]
    }

    pub(super) fn get(&self, id: TraitId) -> Trait<'a> {
        self.all[id.0]
    }

    fn intern(&mut self, one: Trait<'a>) -> TraitId {
        *self.ids.entry(one).or_insert_with(|| {
            self.all.push(one);
            TraitId(self.all.len() - 1)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trait_has_one_number_at_any_position() {
        let all: [Metadata; 4] = [
            &[("a", "1"), ("muster.role", "primary"), ("zone", "east")][..],
            &[("zone", "east")],
            &[("a", "2"), ("zone", "east")],
            &[("a", "1"), ("zone", "west")],
        ]
        .map(|pairs| pairs.iter().copied().collect());
        let mut table = TraitTable::default();
        let ids = all.each_ref().map(|one| table.add("C", one).iter().map(|id| id.0).collect::<Vec<_>>());
        assert_eq!(ids, [&[0, 1, 2][..], &[0, 2], &[0, 3, 2], &[0, 1, 4]]);
        assert_eq!(table.get(TraitId(4)), Trait::Metadata("zone", "west"));
    }
}
