//! A service's instance list, as a persistent (copy-on-write) B-tree.
//!
//! A new list shares all nodes with the previous one except those on the path to the change. A change copies
//! about fifty pointers in a service of 20,000 instances.

use crate::model::instance::InstanceSortKey;
use crate::model::listed::Listed;
use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

/// Maximum number of entries in a node before it is split. Nodes are never merged, only removed when empty.
const MAX_NODE_WIDTH: usize = 16;

/// Instances sorted by their unique key: IP address, port and service cluster.
#[derive(Clone, Debug, Default)]
pub struct InstanceList {
    root: TreeNode,
}

/// Only a leaf that is the root may be empty.
#[derive(Clone, Debug)]
enum TreeNode {
    Leaf(Arc<[Listed]>),
    /// With the number of its instances, which fits beside the tag and so takes no memory.
    Branch(Arc<[TreeNode]>, u32),
}

impl Default for TreeNode {
    fn default() -> Self {
        Self::Leaf(Arc::default())
    }
}

/// Returns `all` with a range replaced by `new`.
fn spliced<T: Clone>(all: &[T], removed: Range<usize>, new: impl IntoIterator<Item = T>) -> Arc<[T]> {
    all[..removed.start].iter().cloned().chain(new).chain(all[removed.end..].iter().cloned()).collect()
}

/// Returns the range of the instance in a leaf, or an empty range at its insertion point.
fn leaf_range(instances: &[Listed], key: InstanceSortKey<'_>) -> Range<usize> {
    instances
        .binary_search_by(|instance| instance.sort_key().cmp(&key))
        .map_or_else(|at| at..at, |at| at..at + 1)
}

/// Returns the index of the child that covers the key.
fn child_index(children: &[TreeNode], key: InstanceSortKey<'_>) -> usize {
    children[1..].partition_point(|child| child.first().sort_key() <= key)
}

impl TreeNode {
    fn branch(children: Arc<[Self]>) -> Self {
        let len: usize = children.iter().map(Self::len).sum();
        Self::Branch(children, u32::try_from(len).unwrap_or(u32::MAX))
    }

    fn len(&self) -> usize {
        match self {
            Self::Leaf(instances) => instances.len(),
            Self::Branch(_, len) => *len as usize,
        }
    }

    fn width(&self) -> usize {
        match self {
            Self::Leaf(instances) => instances.len(),
            Self::Branch(children, _) => children.len(),
        }
    }

    fn first(&self) -> &Listed {
        match self {
            Self::Leaf(instances) => &instances[0],
            Self::Branch(children, _) => children[0].first(),
        }
    }

    fn split(&self) -> [Self; 2] {
        let half = self.width() / 2;
        [0..half, half..self.width()].map(|part| match self {
            Self::Leaf(instances) => Self::Leaf(instances[part].into()),
            Self::Branch(children, _) => Self::branch(children[part].into()),
        })
    }

    fn get(&self, key: InstanceSortKey<'_>) -> Option<&Listed> {
        match self {
            Self::Leaf(instances) => instances[leaf_range(instances, key)].first(),
            Self::Branch(children, _) => children[child_index(children, key)].get(key),
        }
    }

    /// Returns the first instance at or after the key.
    fn ceiling(&self, key: InstanceSortKey<'_>) -> Option<&Listed> {
        match self {
            Self::Leaf(instances) => instances.get(leaf_range(instances, key).start),
            Self::Branch(children, _) => {
                children[child_index(children, key)..].iter().find_map(|child| child.ceiling(key))
            }
        }
    }

    /// Returns a copy with the entry replaced, which may be empty or too wide, and the previous entry.
    fn with(&self, key: InstanceSortKey<'_>, new: Option<Listed>) -> (Self, Option<Listed>) {
        match self {
            Self::Leaf(instances) => {
                let at = leaf_range(instances, key);
                (Self::Leaf(spliced(instances, at.clone(), new)), instances[at].first().cloned())
            }
            Self::Branch(children, _) => {
                let at = child_index(children, key);
                let (child, previous) = children[at].with(key, new);
                let children = match child.width() {
                    0 => spliced(children, at..at + 1, []),
                    1..=MAX_NODE_WIDTH => spliced(children, at..at + 1, [child]),
                    _ => spliced(children, at..at + 1, child.split()),
                };
                (Self::branch(children), previous)
            }
        }
    }
}

impl InstanceList {
    /// Keeps the first instance of each key. The second list holds the keys that had duplicates.
    pub(crate) fn deduplicate(mut all: Vec<Listed>) -> (Self, Self) {
        all.sort_by(|a, b| a.sort_key().cmp(&b.sort_key()));
        let groups = all.chunk_by(|a, b| a.sort_key() == b.sort_key());
        let nth = |at: usize| groups.clone().filter_map(|group| group.get(at)).cloned().collect();
        (nth(0), nth(1))
    }

    /// Returns the number of instances.
    pub fn len(&self) -> usize {
        self.root.len()
    }

    /// Returns whether the list is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Iterates in key order.
    pub fn iter(&self) -> Iter<'_> {
        let mut iter = Iter { branches: Vec::new(), leaf: [].iter(), remaining: self.len() };
        iter.enter(&self.root);
        iter
    }

    /// Returns the instances that differ from those in `newer`, as (old, new) in key order. Shared nodes are
    /// skipped, so the cost depends on the number of changes.
    pub fn diff<'a>(&'a self, newer: &'a Self) -> Vec<InstanceDiff<'a>> {
        let mut old = Cursor::new(self);
        let mut new = Cursor::new(newer);
        let mut differences = Vec::new();
        loop {
            let order = match (old.key(), new.key()) {
                (None, None) => return differences,
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(old), Some(new)) => old.cmp(&new),
            };
            if order == Ordering::Equal && old.skip_shared(&mut new) {
                continue;
            }
            match order {
                Ordering::Less => differences.extend(old.step().map(|instance| (Some(instance), None))),
                Ordering::Greater => differences.extend(new.step().map(|instance| (None, Some(instance)))),
                Ordering::Equal => match old.rank().cmp(&new.rank()) {
                    Ordering::Greater => _ = old.step(),
                    Ordering::Less => _ = new.step(),
                    Ordering::Equal => {
                        differences.extend(Some((old.step(), new.step())).filter(|(old, new)| old != new));
                    }
                },
            }
        }
    }

    pub(crate) fn get(&self, key: InstanceSortKey<'_>) -> Option<&Listed> {
        self.root.get(key)
    }

    /// Returns the instance with this [`Instance::metadata_id`](crate::Instance::metadata_id).
    pub(crate) fn get_by_id(&self, id: &str) -> Option<&Listed> {
        let (address, cluster) = id.rsplit_once(':')?;
        let (ip, port) = address.rsplit_once(':')?;
        self.get((ip, port.parse().ok()?, cluster))
    }

    /// Returns whether any service cluster has an instance at `ip:port`.
    pub fn has_address(&self, ip: &str, port: u16) -> bool {
        self.root.ceiling((ip, port, "")).is_some_and(|instance| &*instance.ip == ip && instance.port == port)
    }

    /// Inserts or removes the instance with this key, and returns the previous one.
    pub(crate) fn put(&mut self, key: InstanceSortKey<'_>, new: Option<Listed>) -> Option<Listed> {
        let (mut root, previous) = self.root.with(key, new);
        while let TreeNode::Branch(children, _) = &root
            && let [only] = &**children
        {
            root = only.clone();
        }
        self.root = if root.width() > MAX_NODE_WIDTH { TreeNode::branch(root.split().into()) } else { root };
        previous
    }
}

/// An instance before and after a change; `None` where it does not exist.
pub type InstanceDiff<'a> = (Option<&'a Listed>, Option<&'a Listed>);

/// The unvisited part of a list, with the next entry last.
struct Cursor<'a>(Vec<CursorEntry<'a>>);

enum CursorEntry<'a> {
    Node(&'a TreeNode),
    Instance(&'a Listed),
}

impl<'a> Cursor<'a> {
    fn new(list: &'a InstanceList) -> Self {
        Self(if list.is_empty() { Vec::new() } else { vec![CursorEntry::Node(&list.root)] })
    }

    fn key(&self) -> Option<InstanceSortKey<'a>> {
        self.0.last().map(|entry| match *entry {
            CursorEntry::Node(node) => node.first().sort_key(),
            CursorEntry::Instance(instance) => instance.sort_key(),
        })
    }

    /// Orders the next entries of two cursors: the larger one must be opened first.
    fn rank(&self) -> u8 {
        match self.0.last() {
            Some(CursorEntry::Node(TreeNode::Branch(..))) => 2,
            Some(CursorEntry::Node(TreeNode::Leaf(_))) => 1,
            _ => 0,
        }
    }

    /// Takes the next entry if it is an instance, and opens it if it is a node.
    fn step(&mut self) -> Option<&'a Listed> {
        match self.0.pop()? {
            CursorEntry::Instance(instance) => return Some(instance),
            CursorEntry::Node(TreeNode::Leaf(all)) => {
                self.0.extend(all.iter().rev().map(CursorEntry::Instance))
            }
            CursorEntry::Node(TreeNode::Branch(all, _)) => {
                self.0.extend(all.iter().rev().map(CursorEntry::Node))
            }
        }
        None
    }

    /// Skips the next node of both cursors if it is the same allocation.
    fn skip_shared(&mut self, other: &mut Self) -> bool {
        use {CursorEntry::Node, TreeNode::Branch, TreeNode::Leaf};
        let is_shared = match (self.0.last(), other.0.last()) {
            (Some(Node(Leaf(a))), Some(Node(Leaf(b)))) => Arc::ptr_eq(a, b),
            (Some(Node(Branch(a, _))), Some(Node(Branch(b, _)))) => Arc::ptr_eq(a, b),
            _ => false,
        };
        if is_shared {
            self.0.pop();
            other.0.pop();
        }
        is_shared
    }
}

/// The input must be sorted and free of duplicate keys.
impl From<Vec<Listed>> for InstanceList {
    fn from(all: Vec<Listed>) -> Self {
        let mut level: Vec<TreeNode> =
            all.chunks(MAX_NODE_WIDTH).map(|chunk| TreeNode::Leaf(chunk.into())).collect();
        while level.len() > 1 {
            level = level.chunks(MAX_NODE_WIDTH).map(|chunk| TreeNode::branch(chunk.into())).collect();
        }
        Self { root: level.pop().unwrap_or_default() }
    }
}

impl FromIterator<Listed> for InstanceList {
    fn from_iter<T: IntoIterator<Item = Listed>>(all: T) -> Self {
        all.into_iter().collect::<Vec<_>>().into()
    }
}

impl PartialEq for InstanceList {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.iter().eq(other)
    }
}

impl<'a> IntoIterator for &'a InstanceList {
    type Item = &'a Listed;
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

/// Iterator over an [`InstanceList`].
#[derive(Clone, Debug)]
pub struct Iter<'a> {
    /// Unvisited children at each level, from the root down.
    branches: Vec<std::slice::Iter<'a, TreeNode>>,
    leaf: std::slice::Iter<'a, Listed>,
    remaining: usize,
}

impl<'a> Iter<'a> {
    fn enter(&mut self, node: &'a TreeNode) {
        match node {
            TreeNode::Leaf(instances) => self.leaf = instances.iter(),
            TreeNode::Branch(children, _) => self.branches.push(children.iter()),
        }
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = &'a Listed;

    fn next(&mut self) -> Option<&'a Listed> {
        loop {
            if let Some(instance) = self.leaf.next() {
                self.remaining -= 1;
                return Some(instance);
            }
            match self.branches.last_mut()?.next() {
                Some(node) => self.enter(node),
                None => drop(self.branches.pop()),
            }
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.remaining, Some(self.remaining))
    }
}

impl ExactSizeIterator for Iter<'_> {}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Instance;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    impl std::ops::Index<usize> for InstanceList {
        type Output = Listed;

        fn index(&self, at: usize) -> &Listed {
            self.iter().nth(at).unwrap()
        }
    }

    fn at(port: u16) -> Listed {
        Instance::new("127.0.0.1", port).into()
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 200, ..ProptestConfig::default() })]

        /// Inserts and removes whole ranges, so that nodes of all levels are created and dropped.
        #[test]
        fn list_matches_a_map_model(
            count in 0_u16..1_000,
            changes in proptest::collection::vec((0_u16..1_000, 1_u16..400, any::<bool>()), 1..12),
        ) {
            let mut map: BTreeMap<u16, _> = (0..count).map(|port| (port, at(port))).collect();
            let mut list: InstanceList = map.values().cloned().collect();
            for (first, length, insert) in changes.into_iter().chain([(0, 1_400, false), (7, 1, true)]) {
                let (before, previous_map) = (list.clone(), map.clone());
                for instance in (first..first + length).map(at) {
                    prop_assert_eq!(list.get(instance.sort_key()), map.get(&instance.port));
                    prop_assert_eq!(list.has_address(&instance.ip, instance.port), map.contains_key(&instance.port));
                    let previous = if insert { map.insert(instance.port, instance.clone()) } else { map.remove(&instance.port) };
                    prop_assert_eq!(list.put(instance.sort_key(), insert.then(|| instance.clone())), previous);
                }
                prop_assert!(list.iter().zip(map.values()).all(|(a, b)| Arc::ptr_eq(a.rendered(), b.rendered())));
                prop_assert_eq!(list.len(), map.len());
                prop_assert!(before.iter().eq(previous_map.values()), "an earlier list is unchanged");
            }
        }
    }

    #[test]
    fn unchanged_nodes_are_shared() {
        let mut before = InstanceList::default();
        for instance in (0..10_000).map(at) {
            before.put(instance.sort_key(), Some(instance.clone()));
        }
        let mut after = before.clone();
        after.put(at(5_000).sort_key(), None);
        let copied = after.iter().filter(|instance| Arc::strong_count(instance.rendered()) > 1).count();
        assert!((1..MAX_NODE_WIDTH).contains(&copied), "{copied}");
    }

    #[test]
    fn first_duplicate_is_listed() {
        let first = at(2);
        let (shown, contested) = InstanceList::deduplicate(vec![first.clone(), at(1), at(2), at(2)]);
        assert!(shown.iter().eq(&[at(1), at(2)]) && Arc::ptr_eq(shown[1].rendered(), first.rendered()));
        assert!(contested.iter().eq(&[at(2)]));
    }

    #[test]
    fn diff_equals_a_comparison_of_all_instances() {
        let mut list = InstanceList::default();
        let mut random = 7;
        let mut next = |bound: u64| {
            random = crate::cluster::owner::mix(random);
            u16::try_from(random % bound).unwrap()
        };
        for round in 0..300 {
            let before = list.clone();
            for _ in 0..next(if round % 10 == 0 { 400 } else { 6 }) {
                let instance = Instance { healthy: next(2) == 0, ..Instance::new("127.0.0.1", next(900)) };
                let is_kept = next(300) >= round;
                list.put(instance.sort_key(), is_kept.then(|| instance.clone().into()));
            }
            let at =
                |port| (before.get(("127.0.0.1", port, "DEFAULT")), list.get(("127.0.0.1", port, "DEFAULT")));
            let expected: Vec<_> = (0..900).map(at).filter(|(old, new)| old != new).collect();
            assert_eq!(before.diff(&list), expected, "round {round}");
        }
    }
}
