//! Tracks which content a client has, and since when it is stale.

use super::{Config, ConfigReader, Md5};
use crate::base::text::truncate_chars;
use crate::base::time::Millis;
use arcstr::ArcStr;
use serde::{Deserialize, Serialize};

/// A client's MD5 is truncated to this length: one more than a valid MD5, so that truncation never makes it
/// valid.
const MAX_MD5_CHARS: usize = 33;

/// The content that a client is known to have for a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientVersion {
    /// Empty if the client has no content.
    md5: ArcStr,
    /// When it became stale, if it is.
    since: Millis,
}

/// A client's content compared with the current versions. The formal version has an empty name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ClientVersionStatus {
    /// MD5 of the client's content; empty if it has none.
    pub md5: ArcStr,
    /// The version with that content, if any.
    pub version: Option<String>,
    /// The version that the client would get, if any.
    #[serde(rename = "gets")]
    pub expected: Option<String>,
    /// When the client became stale, since the Unix epoch; `None` if it is current.
    pub stale_since: Option<Millis>,
}

impl ClientVersion {
    /// Records the MD5 that a client reports at wall-clock time `now`. If it is stale, the best known bound
    /// is the publication time of the expected version.
    pub fn reported(md5: &str, config: Option<&Config>, reader: ConfigReader<'_>, now: Millis) -> Self {
        let expected = config.and_then(|config| config.visible(reader));
        let md5 = truncate_chars(md5, MAX_MD5_CHARS).into();
        Self { md5, since: expected.map_or(now, |expected| expected.version().modified) }
    }

    /// Records the content sent to a client at wall-clock time `now`.
    pub fn sent(md5: Option<Md5>, now: Millis) -> Self {
        Self { md5: md5.map(|md5| md5.to_string().into()).unwrap_or_default(), since: now }
    }

    /// Returns the MD5; empty if the client has no content.
    pub const fn md5(&self) -> &ArcStr {
        &self.md5
    }

    /// Records that the expected content stopped being `before` at wall-clock time `now`.
    pub fn record_change(&mut self, before: Option<Md5>, now: Millis) {
        if self.matches(before) {
            self.since = now;
        }
    }

    /// Compares the client's content with the versions of `config`.
    pub fn status(&self, config: Option<&Config>, reader: ConfigReader<'_>) -> ClientVersionStatus {
        let expected = config.and_then(|config| config.visible(reader));
        let visible = expected.map(|expected| (expected.name(), expected.version()));
        let formal = config.and_then(|config| Some(("", config.formal.as_ref()?)));
        let gray = config.into_iter().flat_map(|config| &config.gray);
        // Try the visible version first: two versions may have the same content.
        let mut all =
            visible.into_iter().chain(formal).chain(gray.map(|(name, gray)| (&**name, &gray.version)));
        ClientVersionStatus {
            md5: self.md5.clone(),
            version: all
                .find(|(_, version)| self.matches(Some(version.md5)))
                .map(|(name, _)| name.to_owned()),
            expected: visible.map(|(name, _)| name.to_owned()),
            stale_since: (!self.matches(visible.map(|(_, version)| version.md5))).then_some(self.since),
        }
    }

    fn matches(&self, md5: Option<Md5>) -> bool {
        md5.map_or(self.md5.is_empty(), |md5| self.md5.parse() == Ok(md5))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::gray::tests::version;
    use crate::config::{ConfigVersion, GrayRule, GrayVersion};

    /// Builds a formal version and a beta for 127.0.0.2. Each byte is both the MD5 and the publication time.
    fn config(formal: u8, beta: Option<u8>) -> Config {
        let at = |byte: u8| ConfigVersion { modified: Millis(byte.into()), ..version(byte) };
        let beta =
            beta.map(|byte| GrayVersion { rule: GrayRule::beta("127.0.0.2").unwrap(), version: at(byte) });
        let gray = beta.into_iter().map(|gray| (gray.rule.name().into(), gray)).collect();
        Config { id: 1, created: Millis(0), formal: Some(at(formal)), gray, appended: vec![] }
    }

    fn md5(byte: u8) -> Md5 {
        version(byte).md5
    }

    #[test]
    fn client_is_stale_since_the_first_missed_change() {
        let reader = ConfigReader::default();
        let mut client =
            ClientVersion::reported(&md5(1).to_string(), Some(&config(1, None)), reader, Millis(10));
        let stale =
            |client: &ClientVersion, formal| client.status(Some(&config(formal, None)), reader).stale_since;
        assert_eq!(stale(&client, 1), None);
        client.record_change(Some(md5(1)), Millis(20));
        client.record_change(Some(md5(2)), Millis(30));
        assert_eq!((stale(&client, 3), stale(&client, 1)), (Some(Millis(20)), None));
        assert_eq!(stale(&ClientVersion::sent(Some(md5(3)), Millis(40)), 3), None);
    }

    #[test]
    fn formal_content_is_stale_for_a_beta_client() {
        let status = |config: &Config, ip| {
            let reader = ConfigReader { ip, ..ConfigReader::default() };
            let client = ClientVersion::reported(&md5(1).to_string(), Some(config), reader, Millis(10));
            let ClientVersionStatus { version, expected, stale_since, .. } =
                client.status(Some(config), reader);
            (version.unwrap(), expected.unwrap(), stale_since)
        };
        assert_eq!(status(&config(1, Some(2)), "127.0.0.1"), ("".into(), "".into(), None));
        assert_eq!(status(&config(1, Some(2)), "127.0.0.2"), ("".into(), "beta".into(), Some(Millis(2))));
        assert_eq!(status(&config(1, Some(1)), "127.0.0.2"), ("beta".into(), "beta".into(), None));
    }

    #[test]
    fn empty_md5_is_current_for_a_missing_configuration() {
        let stale = |md5: &str, config: Option<&Config>| {
            ClientVersion::reported(md5, config, ConfigReader::default(), Millis(10))
                .status(config, ConfigReader::default())
                .stale_since
        };
        assert_eq!((stale("", None), stale("", Some(&config(1, None)))), (None, Some(Millis(1))));
        assert_eq!(stale(&md5(1).to_string(), None), Some(Millis(10)));
        let long = format!("{}{}", md5(1), "é".repeat(1_000));
        assert_eq!(stale(&format!("{}00", md5(1)), Some(&config(1, None))), Some(Millis(1)));
        assert_eq!(stale(&long, Some(&config(1, None))), Some(Millis(1)));
        assert!(ClientVersion::reported(&long, None, ConfigReader::default(), Millis(0)).md5().len() < 200);
    }
}
