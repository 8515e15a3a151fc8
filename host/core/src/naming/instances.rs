//! A service's instance list, as a persistent (copy-on-write) B-tree.
//!
//! A new list shares all nodes with the previous one except those on the path to the change. A change copies
//! about fifty pointers in a service of 20,000 instances.

use crate::instance::{Instance, Place};
use std::ops::Range;
use std::sync::Arc;

/// Maximum number of entries in a node before it is split. Nodes are never merged, only removed when empty.
const WIDEST: usize = 16;

/// Instances sorted by their unique key: IP address, port and service cluster.
#[derive(Clone, Debug, Default)]
pub struct Instances {
    root: Node,
    len: usize,
}

/// Only a leaf that is the root may be empty.
#[derive(Clone, Debug)]
enum Node {
    Leaf(Arc<[Arc<Instance>]>),
    Branch(Arc<[Node]>),
}

impl Default for Node {
    fn default() -> Self {
        Self::Leaf(Arc::default())
    }
}

/// Returns `all` with a range replaced by `new`.
fn spliced<T: Clone>(all: &[T], gone: Range<usize>, new: impl IntoIterator<Item = T>) -> Arc<[T]> {
    all[..gone.start].iter().cloned().chain(new).chain(all[gone.end..].iter().cloned()).collect()
}

/// Returns the range of the instance in a leaf, or an empty range at its insertion point.
fn among(instances: &[Arc<Instance>], place: Place<'_>) -> Range<usize> {
    instances.binary_search_by(|one| one.place().cmp(&place)).map_or_else(|at| at..at, |at| at..at + 1)
}

/// Returns the index of the child that covers the key.
fn below(children: &[Node], place: Place<'_>) -> usize {
    children[1..].partition_point(|child| child.first().place() <= place)
}

impl Node {
    fn width(&self) -> usize {
        match self {
            Self::Leaf(instances) => instances.len(),
            Self::Branch(children) => children.len(),
        }
    }

    fn first(&self) -> &Instance {
        match self {
            Self::Leaf(instances) => &instances[0],
            Self::Branch(children) => children[0].first(),
        }
    }

    fn halves(&self) -> [Self; 2] {
        let half = self.width() / 2;
        [0..half, half..self.width()].map(|part| match self {
            Self::Leaf(instances) => Self::Leaf(instances[part].into()),
            Self::Branch(children) => Self::Branch(children[part].into()),
        })
    }

    fn get(&self, place: Place<'_>) -> Option<&Arc<Instance>> {
        match self {
            Self::Leaf(instances) => instances[among(instances, place)].first(),
            Self::Branch(children) => children[below(children, place)].get(place),
        }
    }

    /// Returns the first instance at or after the key.
    fn ceiling(&self, place: Place<'_>) -> Option<&Arc<Instance>> {
        match self {
            Self::Leaf(instances) => instances.get(among(instances, place).start),
            Self::Branch(children) => {
                children[below(children, place)..].iter().find_map(|child| child.ceiling(place))
            }
        }
    }

    /// Returns a copy with the entry replaced, which may be empty or too wide, and the previous entry.
    fn with(&self, place: Place<'_>, new: Option<Arc<Instance>>) -> (Self, Option<Arc<Instance>>) {
        match self {
            Self::Leaf(instances) => {
                let at = among(instances, place);
                (Self::Leaf(spliced(instances, at.clone(), new)), instances[at].first().cloned())
            }
            Self::Branch(children) => {
                let at = below(children, place);
                let (child, former) = children[at].with(place, new);
                let children = match child.width() {
                    0 => spliced(children, at..at + 1, []),
                    1..=WIDEST => spliced(children, at..at + 1, [child]),
                    _ => spliced(children, at..at + 1, child.halves()),
                };
                (Self::Branch(children), former)
            }
        }
    }
}

impl Instances {
    /// Keeps the first instance of each key. The second list holds the keys that had duplicates.
    pub(super) fn of(mut all: Vec<Arc<Instance>>) -> (Self, Self) {
        all.sort_by(|a, b| a.place().cmp(&b.place()));
        let places = all.chunk_by(|a, b| a.place() == b.place());
        let nth = |at: usize| places.clone().filter_map(|here| here.get(at)).cloned().collect();
        (nth(0), nth(1))
    }

    /// Returns the number of instances.
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Returns whether the list is empty.
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Iterates in key order.
    pub fn iter(&self) -> Iter<'_> {
        let mut iter = Iter { branches: Vec::new(), leaf: [].iter(), left: self.len };
        iter.enter(&self.root);
        iter
    }

    pub(super) fn get(&self, place: Place<'_>) -> Option<&Arc<Instance>> {
        self.root.get(place)
    }

    /// Returns whether any service cluster has an instance at `ip:port`.
    pub(super) fn has_address(&self, ip: &str, port: u16) -> bool {
        self.root.ceiling((ip, port, "")).is_some_and(|one| &*one.ip == ip && one.port == port)
    }

    /// Inserts or removes the instance with this key, and returns the previous one.
    pub(super) fn put(&mut self, place: Place<'_>, new: Option<Arc<Instance>>) -> Option<Arc<Instance>> {
        self.len += usize::from(new.is_some());
        let (mut root, former) = self.root.with(place, new);
        self.len -= usize::from(former.is_some());
        while let Node::Branch(children) = &root
            && let [only] = &**children
        {
            root = only.clone();
        }
        self.root = if root.width() > WIDEST { Node::Branch(root.halves().into()) } else { root };
        former
    }
}

/// The input must be sorted and free of duplicate keys.
impl From<Vec<Arc<Instance>>> for Instances {
    fn from(all: Vec<Arc<Instance>>) -> Self {
        let mut level: Vec<Node> = all.chunks(WIDEST).map(|some| Node::Leaf(some.into())).collect();
        while level.len() > 1 {
            level = level.chunks(WIDEST).map(|some| Node::Branch(some.into())).collect();
        }
        Self { root: level.pop().unwrap_or_default(), len: all.len() }
    }
}

impl FromIterator<Arc<Instance>> for Instances {
    fn from_iter<T: IntoIterator<Item = Arc<Instance>>>(all: T) -> Self {
        all.into_iter().collect::<Vec<_>>().into()
    }
}

impl PartialEq for Instances {
    fn eq(&self, other: &Self) -> bool {
        self.len == other.len && self.iter().eq(other)
    }
}

impl<'a> IntoIterator for &'a Instances {
    type Item = &'a Arc<Instance>;
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

/// Iterator over an [`InstanceList`].
#[derive(Clone, Debug)]
pub struct Iter<'a> {
    /// Unvisited children at each level, from the root down.
    branches: Vec<std::slice::Iter<'a, Node>>,
    leaf: std::slice::Iter<'a, Arc<Instance>>,
    left: usize,
}

impl<'a> Iter<'a> {
    fn enter(&mut self, node: &'a Node) {
        match node {
            Node::Leaf(instances) => self.leaf = instances.iter(),
            Node::Branch(children) => self.branches.push(children.iter()),
        }
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = &'a Arc<Instance>;

    fn next(&mut self) -> Option<&'a Arc<Instance>> {
        loop {
            if let Some(instance) = self.leaf.next() {
                self.left -= 1;
                return Some(instance);
            }
            match self.branches.last_mut()?.next() {
                Some(node) => self.enter(node),
                None => drop(self.branches.pop()),
            }
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl ExactSizeIterator for Iter<'_> {}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    impl std::ops::Index<usize> for Instances {
        type Output = Arc<Instance>;

        fn index(&self, at: usize) -> &Arc<Instance> {
            self.iter().nth(at).unwrap()
        }
    }

    fn at(port: u16) -> Arc<Instance> {
        Arc::new(Instance::new("127.0.0.1", port))
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

        /// Inserts and removes whole ranges, so that nodes of all levels are created and dropped.
        #[test]
        fn a_list_that_is_changed_equals_a_map(
            count in 0_u16..1_000,
            changes in proptest::collection::vec((0_u16..1_000, 1_u16..400, any::<bool>()), 1..12),
        ) {
            let mut map: BTreeMap<u16, _> = (0..count).map(|port| (port, at(port))).collect();
            let mut list: Instances = map.values().cloned().collect();
            for (first, length, come) in changes.into_iter().chain([(0, 1_400, false), (7, 1, true)]) {
                let (before, had) = (list.clone(), map.clone());
                for one in (first..first + length).map(at) {
                    prop_assert_eq!(list.get(one.place()), map.get(&one.port));
                    prop_assert_eq!(list.has_address(&one.ip, one.port), map.contains_key(&one.port));
                    let former = if come { map.insert(one.port, one.clone()) } else { map.remove(&one.port) };
                    prop_assert_eq!(list.put(one.place(), come.then(|| one.clone())), former);
                }
                prop_assert!(list.iter().map(Arc::as_ptr).eq(map.values().map(Arc::as_ptr)));
                prop_assert_eq!(list.len(), map.len());
                prop_assert!(before.iter().eq(had.values()), "readers keep what they have");
            }
        }
    }

    #[test]
    fn what_did_not_change_is_shared() {
        let mut before = Instances::default();
        for one in (0..10_000).map(at) {
            before.put(one.place(), Some(one.clone()));
        }
        let mut after = before.clone();
        after.put(at(5_000).place(), None);
        let copied = after.iter().filter(|one| Arc::strong_count(one) > 1).count();
        assert!((1..WIDEST).contains(&copied), "{copied}");
    }

    #[test]
    fn of_several_at_one_place_the_first_is_shown() {
        let first = at(2);
        let (shown, contested) = Instances::of(vec![first.clone(), at(1), at(2), at(2)]);
        assert!(shown.iter().eq(&[at(1), at(2)]) && Arc::ptr_eq(&shown[1], &first));
        assert!(contested.iter().eq(&[at(2)]));
    }
}
