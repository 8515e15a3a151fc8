//! Selects the version of a configuration that a client reads.

use super::{Config, ConfigReader, ConfigVersion, GrayVersion};

/// The version that a client sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VisibleVersion<'a> {
    /// The formal version.
    Formal(&'a ConfigVersion),
    /// A gray version, with its name.
    Gray(&'a str, &'a GrayVersion),
}

impl<'a> VisibleVersion<'a> {
    /// Returns the version.
    pub fn version(self) -> &'a ConfigVersion {
        match self {
            Self::Formal(version) => version,
            Self::Gray(_, gray) => &gray.version,
        }
    }

    /// Returns the name of a gray version, or an empty string for the formal one.
    pub fn name(self) -> &'a str {
        match self {
            Self::Formal(_) => "",
            Self::Gray(name, _) => name,
        }
    }
}

impl Config {
    /// Returns the version that `reader` sees. Source: Nacos `ConfigQueryChainService`.
    pub fn visible(&self, reader: ConfigReader<'_>) -> Option<VisibleVersion<'_>> {
        let matching = self.gray.iter().filter(|(_, gray)| gray.rule.matches(reader));
        let matching = matching.max_by_key(|(_, gray)| gray.rule.priority());
        match matching {
            Some((name, gray)) => Some(VisibleVersion::Gray(name, gray)),
            None if reader.required_tag.is_some() => None,
            None => self.formal.as_ref().map(VisibleVersion::Formal),
        }
    }
}
