//! Reads YAML, properties and JSON as Spring does, for the node and for the plugin `json-schema`.
//!
//! Each format has one parser. [`check`] runs it without building anything. [`read_plain`] returns the
//! documents as they are written, and [`read_profiles`] the values that Spring binds. Aliases, profiles and
//! placeholders all draw on a fixed budget, so no content takes more than O(n log n) time or linear memory.
//!
//! The tests are those of the two users.
//! `tests/tests/java_parsers` compares both with Spring's parsers and binder.

mod budget;
mod error;
mod escape;
mod expand;
mod json;
mod merge;
mod name;
mod node;
mod pitfalls;
mod placeholders;
mod profiles;
mod properties;
mod scalar;
mod tree;
mod yaml;

pub use error::{ContentSyntaxError, OffsetError, ParseResult, fail};
pub use expand::MAX_DEPTH;
pub use name::{canonical, elements};
pub use node::{Node, Value};
pub use profiles::Profile;
pub use scalar::parse_number;

use expand::Style;
use tree::Tree;

/// Maximum number of keys, attributes, anchors or entities that a syntax check tracks per table.
/// Errors among later ones are not detected.
pub const MAX_TRACKED_NAMES: usize = 50_000;

/// A format that Spring reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// As Spring Boot 3.2 and later read it, with SnakeYAML 2.
    Yaml,
    /// As Spring Cloud Alibaba reads it, with Jackson.
    Json,
    /// As `java.util.Properties.load` reads them, with Spring Boot's documents and lists.
    Properties,
}

impl Format {
    /// Returns the format of a configuration.
    /// Applications go by the extension, whatever type the publisher chose.
    pub fn of(data_id: &str, type_name: &str) -> Option<Self> {
        let named = |name: &str| match name.to_ascii_lowercase().as_str() {
            "yaml" | "yml" => Some(Self::Yaml),
            "json" => Some(Self::Json),
            "properties" => Some(Self::Properties),
            _ => None,
        };
        data_id.rsplit_once('.').and_then(|(_, extension)| named(extension)).or_else(|| named(type_name))
    }

    fn parse(self, text: &str, tree: &mut Tree) -> ParseResult {
        match self {
            Self::Yaml => yaml::parse(text, tree),
            Self::Json => json::parse(text, tree),
            Self::Properties => properties::parse(text, tree),
        }
    }
}

/// Checks the syntax, and returns the first warnings about text that is valid but probably a mistake.
/// Aliases are not expanded.
///
/// # Errors
/// Returns the first error.
pub fn check(format: Format, text: &str) -> ParseResult<Vec<OffsetError>> {
    let mut tree = Tree::discarding();
    format.parse(text, &mut tree).map(|()| tree.warnings)
}

/// Returns the documents with their keys as written.
/// YAML has the scalars of version 1.2, and properties are text.
///
/// # Errors
/// Returns the first syntax error, or the limit that the content exceeds.
pub fn read_plain(format: Format, text: &str) -> Result<Vec<Node>, ContentSyntaxError> {
    let documents = read(format, text, Style::Plain)?;
    Ok(match format {
        Format::Properties => vec![merge::concatenate(documents)],
        _ if documents.is_empty() => vec![merge::concatenate(documents)],
        _ => documents,
    })
}

/// Returns the values that Spring binds without a profile, and then with each profile that the content names.
///
/// # Errors
/// Returns the first syntax error, or the limit that the content exceeds. The iterator may exceed one too.
pub fn read_profiles(
    format: Format,
    text: &str,
) -> Result<impl Iterator<Item = Result<Profile, ContentSyntaxError>> + use<>, ContentSyntaxError> {
    profiles::profiles(read(format, text, Style::Spring)?)
}

fn read(format: Format, text: &str, style: Style) -> Result<Vec<Node>, ContentSyntaxError> {
    let text = text.trim_start_matches('\u{feff}');
    let mut tree = Tree::new();
    format.parse(text, &mut tree).map_err(|error| error.locate(text))?;
    expand::documents(&tree, text, format, style)
}
