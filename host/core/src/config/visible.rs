//! Selects the version of a configuration that a client reads.

use super::{Config, Gray, Reader, Version};

/// The version that a client sees.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visible<'a> {
    /// The formal version.
    Formal(&'a Version),
    /// A gray version, with its name.
    Gray(&'a str, &'a Gray),
}

impl<'a> Visible<'a> {
    /// The version.
    pub fn version(self) -> &'a Version {
        match self {
            Self::Formal(version) => version,
            Self::Gray(_, gray) => &gray.version,
        }
    }

    /// The name of a gray version; blank for the formal one.
    pub fn name(self) -> &'a str {
        match self {
            Self::Formal(_) => "",
            Self::Gray(name, _) => name,
        }
    }
}

impl Config {
    /// The version that `reader` sees. Source: Nacos `ConfigQueryChainService`.
    pub fn visible(&self, reader: Reader<'_>) -> Option<Visible<'_>> {
        let own = self.gray.iter().filter(|(_, gray)| gray.rule.fits(reader));
        let own = own.max_by_key(|(_, gray)| gray.rule.priority());
        match own {
            Some((name, gray)) => Some(Visible::Gray(name, gray)),
            None if reader.wanted_tag.is_some() => None,
            None => self.formal.as_ref().map(Visible::Formal),
        }
    }
}
