//! Decides which errors of a new content the stored content has too, so that they need not block a publish.
//!
//! A validator's path and message do not prove that: a message may be cut, and several profiles share a path.
//! So the value at the error's place is compared as well. Each stored error accounts for one new error at
//! most.

use crate::{ConfigService, offload_if, syntax};
use muster_core::config::{ValidatorFinding, ValidatorInput};
use muster_spring::{Format, Node, Profile, elements, read_profiles};
use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;

/// A longer path may have been cut at 256 bytes.
const MAX_WHOLE_PATH_BYTES: usize = 250;

/// A content with a validator's findings.
type Checked = (ValidatorInput, Vec<ValidatorFinding>);

impl ConfigService {
    /// Returns, for each of the `new` findings, whether it is an error that is `stored` with the same value.
    pub(crate) async fn match_stored_errors(&self, new: Checked, stored: Checked) -> Vec<bool> {
        let none = vec![false; new.1.len()];
        if !stored.1.iter().any(|finding| finding.is_error) {
            return none;
        }
        // Aliases can make even a small content heavy.
        let permit = Arc::clone(&self.syntax_checks).acquire_owned().await.ok();
        let matched = offload_if(true, move || {
            let _permit = permit;
            match_errors(&new, &stored)
        });
        matched.await.ok().flatten().unwrap_or(none)
    }
}

/// Returns `None` if either content cannot be parsed, since any error may hide behind that.
fn match_errors(new: &Checked, stored: &Checked) -> Option<Vec<bool>> {
    let hasher = RandomState::new();
    let new = fingerprints(new, &hasher)?;
    let mut stored = fingerprints(stored, &hasher)?;
    let mut is_stored = vec![false; new.len()];
    // First the errors that are where they were, then those whose item has moved within its list.
    for pass in 0..2 {
        let mut unmatched: HashMap<u64, Vec<usize>> = HashMap::new();
        for (index, error) in stored.iter().enumerate() {
            if let Some(error) = error {
                unmatched.entry(error[pass]).or_default().push(index);
            }
        }
        for (error, is_stored) in new.iter().zip(&mut is_stored).filter(|(_, is_stored)| !**is_stored) {
            if let Some(index) = error.and_then(|error| unmatched.get_mut(&error[pass])?.pop()) {
                *is_stored = true;
                stored[index] = None;
            }
        }
    }
    Some(is_stored)
}

/// The content of the profiles at the place of a finding: digests of the value, and of the list
/// item around it.
#[derive(Default)]
struct Place {
    /// The first profile in which the place is on the finding's line.
    profile: Option<String>,
    values: BTreeSet<Option<u64>>,
    items: BTreeSet<Option<u64>>,
}

/// Returns two hashes for each error: one with its path, and one with its list item in the place
/// of the indices.
fn fingerprints((input, findings): &Checked, hasher: &RandomState) -> Option<Vec<Option<[u64; 2]>>> {
    let mut places: Vec<_> = findings.iter().map(|_| Place::default()).collect();
    if let Some(format) = Format::of(input.key.data_id(), input.format.as_str()) {
        for profile in read_profiles(format, &input.content).ok()? {
            add_profile(&profile.ok()?, findings, &mut places, hasher);
        }
    } else if syntax::find_error(input.format, &input.content).is_some() {
        return None;
    }
    let lines: Vec<_> = input.content.lines().map(|line| hasher.hash_one(line.trim())).collect();
    let whole = hasher.hash_one(&input.content);
    let fingerprint = |(finding, place): (&ValidatorFinding, Place)| {
        let ValidatorFinding { is_error, path, line, message } = finding;
        let text = match place.profile {
            _ if path.is_empty() || path.len() > MAX_WHOLE_PATH_BYTES => Some(whole),
            Some(_) => None,
            // Another format, or a validator with paths of its own.
            None => line.and_then(|line| lines.get((line as usize).checked_sub(1)?).copied()),
        };
        let common = (message, text, place.profile, place.values);
        let keys: Vec<_> = elements(path).map(|element| (!is_index(element)).then_some(element)).collect();
        let item = if place.items.iter().any(Option::is_some) { Ok(place.items) } else { Err(path) };
        is_error.then(|| [hasher.hash_one((&common, path)), hasher.hash_one((&common, keys, item))])
    };
    Some(findings.iter().zip(places).map(fingerprint).collect())
}

fn is_index(element: &str) -> bool {
    element
        .strip_prefix('[')
        .and_then(|rest| rest.strip_suffix(']'))
        .is_some_and(|index| index.parse::<usize>().is_ok())
}

/// Adds the values of a profile to `places`. Those on a finding's line replace those that are elsewhere.
fn add_profile(profile: &Profile, findings: &[ValidatorFinding], places: &mut [Place], hasher: &RandomState) {
    let mut digests = HashMap::new();
    let mut digest = |path: &str| {
        let (node, is_found): (&Node, _) = profile.root.follow(path);
        // The items of `a,b` are found in their text.
        let has_value = is_found || (node.children().is_empty() && path.ends_with(']'));
        let compute = || hasher.hash_one(node.value.to_string());
        (node.line, has_value.then(|| *digests.entry(std::ptr::from_ref(node)).or_insert_with(compute)))
    };
    for (ValidatorFinding { path, line, .. }, place) in findings.iter().zip(places) {
        let (found_line, value) = digest(path);
        let is_on_line = line.is_some_and(|line| line as usize == found_line);
        match place.profile {
            None if is_on_line => *place = Place { profile: Some(profile.name.clone()), ..Place::default() },
            Some(_) if !is_on_line => continue,
            _ => {}
        }
        place.values.insert(value);
        place.items.insert(path.rfind(']').and_then(|end| digest(&path[..=end]).1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_core::config::{ConfigKey, ConfigType};

    /// Returns a content with the same message about each of the paths and lines.
    fn checked(name: &str, content: &str, errors: &[(&str, u32)]) -> Checked {
        let input = ValidatorInput {
            key: ConfigKey::new("public", "G", name),
            format: if name == "a.xml" { ConfigType::Xml } else { ConfigType::Text },
            content: content.into(),
            previous: None,
            rules: None,
            settings: Arc::default(),
        };
        let error = |&(path, line): &(&str, u32)| ValidatorFinding {
            is_error: true,
            path: path.into(),
            line: Some(line).filter(|line| *line > 0),
            message: "is wrong".into(),
        };
        (input, errors.iter().map(error).collect())
    }

    #[track_caller]
    fn assert_matches(stored: &Checked, content: &str, errors: &[(&str, u32)], expected: &[bool]) {
        let new = checked(stored.0.key.data_id(), content, errors);
        assert_eq!(match_errors(&new, stored).as_deref(), Some(expected));
    }

    #[test]
    fn an_error_is_stored_only_while_its_value_is_unchanged() {
        let stored = checked("a.yaml", "x: 1\ndb:\n  url: ${x}", &[("db.url", 3), ("db.user", 2)]);
        assert_matches(&stored, "db: {a: 1, url: '1'}", &[("db.url", 1), ("db.user", 1)], &[true, true]);
        assert_matches(&stored, "x: 2\ndb:\n  url: ${x}", &[("db.url", 3), ("db.user", 2)], &[false, true]);
    }

    #[test]
    fn an_error_belongs_to_its_profile() {
        let content = |test: u8, prod: u8| {
            format!("spring.profiles: test\na: {test}\n---\nspring.profiles: prod\na: {prod}")
        };
        let stored = checked("a.yaml", &content(9, 1), &[("a", 2)]);
        assert_matches(&stored, &content(9, 2), &[("a", 2)], &[true]);
        assert_matches(&stored, &content(9, 9), &[("a", 2), ("a", 5)], &[true, false]);
        assert_matches(&stored, &content(1, 9), &[("a", 5)], &[false]);
    }

    #[test]
    fn an_error_moves_only_with_its_list_item() {
        let stored = checked("a.yaml", "r:\n- {id: a, to: x}", &[("r[0].to", 2)]);
        assert_matches(&stored, "r:\n- {id: b, to: x}", &[("r[0].to", 2)], &[true]);
        assert_matches(&stored, "r:\n- {id: b}\n- {id: a, to: x}", &[("r[1].to", 3)], &[true]);
        assert_matches(&stored, "r:\n- {id: a}\n- {id: b, to: x}", &[("r[1].to", 3)], &[false]);
        let copied = "r:\n- {id: a, to: x}\n- {id: a, to: x}";
        assert_matches(&stored, copied, &[("r[0].to", 2), ("r[1].to", 3)], &[true, false]);
    }

    #[test]
    fn other_formats_are_compared_by_line_and_an_empty_path_by_the_whole_content() {
        let errors = [("a", 1), ("b", 0), ("", 1)];
        let stored = checked("a.txt", "a 1\nb 1", &errors);
        assert_matches(&stored, "a 1\nb 1", &errors, &[true, true, true]);
        assert_matches(&stored, "c 1\na 1\nb 1", &[("a", 2), ("b", 0), ("", 2)], &[true, true, false]);
        assert_matches(&stored, "a 2\nb 1", &errors, &[false, true, false]);
    }

    #[test]
    fn a_parse_failure_is_never_stored() {
        for (name, content) in [("a.yaml", "a: ["), ("a.xml", "<a>")] {
            let stored = checked(name, content, &[("a", 1)]);
            assert_eq!(match_errors(&stored, &stored), None);
        }
    }
}
