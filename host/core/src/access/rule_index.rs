//! Finds the few rules that may match a resource, so that a list does not cost items times rules.

use super::resource_ref::ResourceRef;

/// Values by a prefix.
#[derive(Clone, Debug)]
struct PrefixMap<T>(Vec<PrefixEntry<T>>);

#[derive(Clone, Debug)]
struct PrefixEntry<T> {
    prefix: Box<str>,
    /// The position of the longest other prefix with which this one begins.
    parent: Option<usize>,
    value: T,
}

/// The literal beginnings of a rule's namespace, group and name, and its position.
type Rule<'a> = ([&'a str; 3], usize);

impl<T> PrefixMap<T> {
    /// Groups sorted `rules` by their prefix at `level`.
    fn new(rules: &[Rule<'_>], level: usize, value: impl Fn(&[Rule<'_>]) -> T) -> Self {
        let mut map = Self(Vec::new());
        for group in rules.chunk_by(|a, b| a.0[level] == b.0[level]) {
            let prefix = group[0].0[level];
            let parent = map.positions(prefix).next();
            map.0.push(PrefixEntry { prefix: prefix.into(), parent, value: value(group) });
        }
        map
    }

    /// Returns the positions of the prefixes of `text`, longest first. Each of them also begins the last
    /// entry that does not sort after `text`.
    fn positions(&self, text: &str) -> impl Iterator<Item = usize> {
        let last = self.0.partition_point(|entry| *entry.prefix <= *text).checked_sub(1);
        let ancestors = std::iter::successors(last, |at| self.0[*at].parent);
        ancestors.skip_while(move |at| !text.starts_with(&*self.0[*at].prefix))
    }

    fn values(&self, text: &str) -> impl Iterator<Item = &T> {
        self.positions(text).map(|at| &self.0[at].value)
    }
}

/// The positions of rules, by namespace, group and name.
#[derive(Clone, Debug)]
pub(super) struct RuleIndex(PrefixMap<PrefixMap<PrefixMap<Vec<usize>>>>);

impl RuleIndex {
    /// Indexes rules by the literal beginnings of their namespace, group and name.
    pub(super) fn new<'a>(prefixes: impl Iterator<Item = [&'a str; 3]>) -> Self {
        let mut rules: Vec<Rule<'_>> = prefixes.zip(0..).collect();
        rules.sort_unstable();
        let positions = |rules: &[Rule<'_>]| rules.iter().map(|(_, position)| *position).collect();
        let names = |rules: &[Rule<'_>]| PrefixMap::new(rules, 2, positions);
        Self(PrefixMap::new(&rules, 0, |rules| PrefixMap::new(rules, 1, names)))
    }

    /// Returns the lowest position that `matches`, of the rules that may apply to `resource`.
    pub(super) fn first(&self, resource: &ResourceRef<'_>, matches: impl Fn(usize) -> bool) -> Option<usize> {
        let groups = self.0.values(resource.namespace);
        let names = groups.flat_map(|groups| groups.values(resource.group));
        let candidates = names.flat_map(|names| names.values(resource.name));
        candidates.filter_map(|positions| positions.iter().copied().find(|at| matches(*at))).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::access::ResourceKind;
    use proptest::array::uniform3;
    use proptest::collection::vec;

    proptest::proptest! {
        #[test]
        fn index_offers_exactly_the_rules_whose_prefixes_match(
            rules in vec(uniform3("[ab]{0,2}"), 0..60),
            parts in uniform3("[ab]{0,4}"),
            first_match in 0..30usize,
        ) {
            let index = RuleIndex::new(rules.iter().map(|rule| rule.each_ref().map(String::as_str)));
            let [namespace, group, name] = &parts;
            let resource = ResourceRef { kind: ResourceKind::Configs, namespace, group, name };
            let applies = |at: &usize| parts.iter().zip(&rules[*at]).all(|(part, own)| part.starts_with(own));
            let expected = (first_match..rules.len()).find(applies);
            assert_eq!(index.first(&resource, |at| at >= first_match), expected);
        }
    }
}
