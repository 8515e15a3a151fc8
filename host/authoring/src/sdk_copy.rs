//! The copy of the Rust SDK in a project.

use super::embedded::{self, EmbeddedFile};
use super::{Failure, project};
use muster_base::shell;
use std::fs;
use std::path::Path;

const DIRECTORY: &str = "muster-sdk";
const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Writes this program's SDK into the project `root`.
pub(super) fn write(root: &Path) -> Result<(), Failure> {
    let copy = root.join(DIRECTORY);
    let write_files = |files: &[EmbeddedFile], directory: &Path, docs: &str| {
        files.iter().try_for_each(|(path, text)| {
            let text = if path.ends_with(".md") { with_local_links(text, docs) } else { (*text).to_owned() };
            project::write(&directory.join(path), text.as_bytes())
        })
    };
    write_files(embedded::SDK, &copy, "docs/")?;
    write_files(embedded::PAGES, &copy.join("docs"), "")?;
    write_files(embedded::WIT, &copy.join("wit"), "../docs/")?;
    // Last, so that an interrupted update still counts as outdated.
    project::write(&copy.join("Cargo.toml"), embedded::SDK_CARGO.replace("{{release}}", RELEASE).as_bytes())
}

/// Replaces the project's copy with this program's SDK.
pub(super) fn update(root: &Path) -> Result<(), Failure> {
    let copy = root.join(DIRECTORY);
    let refuse = |reason: &str| Err(Failure::usage(format!("cannot update {}: {reason}", copy.display())));
    match release_of(root) {
        None => return refuse("it is no copy of the SDK that `muster plugin new` has made"),
        Some(release) if release > numbers(RELEASE) => return refuse("it is newer than this program"),
        Some(_) => {}
    }
    for directory in ["src", "docs", "wit"].map(|name| copy.join(name)).iter().filter(|path| path.exists()) {
        fs::remove_dir_all(directory).map_err(Failure::file("remove", directory))?;
    }
    write(root)
}

/// Returns a warning if the project's copy is older than this program's SDK.
pub(super) fn outdated_warning(root: &Path) -> Option<String> {
    (release_of(root)? < numbers(RELEASE)).then(|| {
        format!(
            "{} is older than the SDK of muster {RELEASE}; to replace it, run `muster plugin build {} \
             --update-sdk`",
            root.join(DIRECTORY).display(),
            shell::quote(&root.to_string_lossy())
        )
    })
}

/// Returns the release that wrote the project's copy, if there is one. It is empty before 0.8.0.
fn release_of(root: &Path) -> Option<Vec<u32>> {
    let manifest = fs::read_to_string(root.join(DIRECTORY).join("Cargo.toml")).ok()?;
    let is_copy = manifest.lines().next()?.contains("the `muster` ");
    let release = manifest.lines().find_map(|line| line.strip_prefix("muster-release = "));
    is_copy.then(|| numbers(release.unwrap_or_default().trim_matches('"')))
}

fn numbers(release: &str) -> Vec<u32> {
    release.split(['.', '-']).map_while(|number| number.parse().ok()).collect()
}

/// Adapts the links of `page` to a project, in which the prefix `docs` leads from it to the copied pages.
///
/// A link to a file that the project lacks is replaced with its text and the file's name.
fn with_local_links(page: &str, docs: &str) -> String {
    let mut rewritten = String::new();
    let mut rest = page;
    while let Some((before, after)) = rest.split_once("](")
        && let (Some((text, label)), Some((target, tail))) = (before.rsplit_once('['), after.split_once(')'))
    {
        let (path, anchor) = target.split_at(target.find('#').unwrap_or(target.len()));
        let name = path.rsplit_once('/').map_or(path, |(_, name)| name);
        if path.is_empty() || path.starts_with("https:") {
            rewritten.extend([before, "](", target, ")"]);
        } else if embedded::PAGES.iter().any(|(copied, _)| *copied == name) {
            rewritten.extend([before, "](", docs, name, anchor, ")"]);
        } else {
            let path = path.trim_start_matches("../");
            rewritten.extend([text, label, " (`", path, "` in Muster's documentation)"]);
        }
        rest = tail;
    }
    rewritten + rest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_older_copy_is_reported_and_replaced() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let copy = root.join(DIRECTORY);
        assert!(outdated_warning(root).is_none() && update(root).is_err(), "there is no copy");
        write(root).unwrap();
        assert_eq!(outdated_warning(root), None);

        let manifest = fs::read_to_string(copy.join("Cargo.toml")).unwrap();
        fs::write(copy.join("Cargo.toml"), manifest.replace(RELEASE, "99.0.0")).unwrap();
        assert!(outdated_warning(root).is_none() && update(root).is_err(), "it is newer");

        fs::write(copy.join("Cargo.toml"), manifest.split("[package.metadata]").next().unwrap()).unwrap();
        fs::write(copy.join("src/obsolete.rs"), "").unwrap();
        assert!(outdated_warning(root).unwrap().contains("--update-sdk"));
        update(root).unwrap();
        assert!(outdated_warning(root).is_none() && !copy.join("src/obsolete.rs").exists());
    }
}
