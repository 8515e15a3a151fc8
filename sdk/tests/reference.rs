//! Checks that `docs/rust-api.md` covers the whole public API. Its examples run as doctests of the crate.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

const PAGE: &str = include_str!("../docs/rust-api.md");

/// Returns the source files of the public API.
fn sources(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a folder") {
        let path = entry.expect("a file").path();
        let is_hidden = path.file_stem().is_some_and(|name| name == "bindings" || name == "rt");
        if path.is_dir() && !is_hidden {
            found.extend(sources(&path));
        } else if !is_hidden {
            found.push(path);
        }
    }
    found
}

/// Returns the identifier at the start of `text`.
fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric() && c != '_').next().unwrap_or_default()
}

/// Returns the identifier after one of `keywords`, such as `name` in `fn name(`.
fn name_after<'a>(line: &'a str, keywords: &[&str]) -> Option<&'a str> {
    let line = line.strip_prefix("const fn ").map_or(line, |_| &line["const ".len()..]);
    keywords.iter().find_map(|keyword| line.strip_prefix(keyword)?.strip_prefix(' ')).map(first_word)
}

/// Returns the public items of a source file as the reference spells them: `Type::function`,
/// `module::function`, `Type`, `macro!`. Relies on rustfmt's indentation.
fn public_items(text: &str, module: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    // The enclosing type, and whether it is a trait, whose functions are all public.
    let mut current_type: Option<(String, bool)> = None;
    let (mut is_hidden, mut reexports) = (false, String::new());
    for line in text.lines() {
        if !reexports.is_empty() || line.starts_with("pub use ") {
            reexports.push_str(line);
            if line.ends_with(';') {
                let names = reexports.rsplit("::").next().unwrap_or_default();
                let names = names.split(|c: char| !c.is_alphanumeric() && c != '_');
                // Modules and standard library re-exports are documented elsewhere.
                let is_local = !reexports.starts_with("pub use std::");
                let types = names.filter(|name| is_local && name.starts_with(char::is_uppercase));
                found.extend(types.map(str::to_owned));
                reexports.clear();
            }
            continue;
        }
        let item = line.strip_prefix("pub ");
        if let Some(name) =
            item.and_then(|item| name_after(item, &["trait", "struct", "enum", "type", "const"]))
            && !is_hidden
        {
            found.insert(name.to_owned());
            current_type = item.filter(|item| item.starts_with("trait")).map(|_| (name.to_owned(), true));
        } else if let Some(name) = item.and_then(|item| name_after(item, &["fn"]))
            && !is_hidden
        {
            found.insert(format!("{module}::{name}"));
        } else if let Some(name) = name_after(line, &["macro_rules!"])
            && !is_hidden
        {
            found.insert(format!("{name}!"));
        } else if let Some(name) = line.strip_prefix("impl ").filter(|line| !line.contains(" for ")) {
            current_type = Some((first_word(name).to_owned(), false));
        } else if line == "}" {
            current_type = None;
        } else if let (Some((name, is_trait)), Some(line)) = (&current_type, line.strip_prefix("    ")) {
            let function = if *is_trait { name_after(line, &["fn"]) } else { None };
            let function = function.or_else(|| name_after(line.strip_prefix("pub ")?, &["fn"]));
            found.extend(function.map(|function| format!("{name}::{function}")));
        }
        // `#[doc(hidden)]` applies to the next item, after any other attributes.
        is_hidden = line == "#[doc(hidden)]" || (is_hidden && line.starts_with("#["));
    }
    found
}

#[test]
fn reference_covers_all_public_items() {
    let mut all = BTreeSet::new();
    for path in sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src")) {
        let module = path.file_stem().unwrap().to_string_lossy().into_owned();
        all.extend(public_items(&fs::read_to_string(&path).unwrap(), &module));
    }
    // Guard against a scan that finds nothing.
    for known in
        ["Net::connect", "Setting::text", "nacos::members", "Verdict", "HEALTHY", "export_push_filter!"]
    {
        assert!(all.contains(known), "{known} is not found in the sources: {all:?}");
    }
    let is_documented = |name: &String| {
        PAGE.match_indices(name.as_str()).any(|(at, _)| {
            let is_identifier_char = |c: char| c.is_alphanumeric() || c == '_';
            !PAGE[..at].ends_with(is_identifier_char)
                && !PAGE[at + name.len()..].starts_with(is_identifier_char)
        })
    };
    let missing: Vec<_> = all.iter().filter(|name| !is_documented(name)).collect();
    assert!(
        missing.is_empty(),
        "sdk/docs/rust-api.md does not say what these do and which grant they need: {missing:?}"
    );
}

#[test]
fn hidden_and_private_items_are_skipped() {
    let source = "pub fn shown() {}\n#[doc(hidden)]\n#[derive(Debug)]\npub struct Hidden;\nfn own() {}\n\
                  pub trait Asks {\n    fn one(&self);\n}\nimpl Has {\n    fn own() {}\n    pub const fn two() {}\n}\n\
                  impl Asks for Has {\n    fn one(&self) {}\n}\npub use crate::x::{\n    One, log,\n};\n";
    let expected = ["Asks", "Asks::one", "Has::two", "One", "of::shown"];
    assert_eq!(public_items(source, "of").into_iter().collect::<Vec<_>>(), expected);
}
