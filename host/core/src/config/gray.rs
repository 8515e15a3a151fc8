//! Gray (beta) releases, and selection of the version that a client sees.

use arcstr::ArcStr;
use core::net::IpAddr;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Name of the gray version that targets a list of addresses.
pub const BETA: &str = "beta";
/// Name prefix of versions that target a tag. Source: Nacos `TagGrayRule`.
const TAG_PREFIX: &str = "tag_";
/// Name prefix of versions that target labels.
const LABELS_PREFIX: &str = "labels_";
/// Prefix that SDKs add to an application's labels. Source: Nacos `ConnLabelsUtils`.
const APP_LABEL_PREFIX: &str = "app_";
/// Separators in a list of addresses or labels: comma, semicolon and their CJK forms.
const SEPARATORS: [char; 5] = [',', ';', '\u{ff0c}', '\u{ff1b}', '\u{3001}'];

/// Selects the clients of a gray version. Source: Nacos `BetaGrayRule`, `TagGrayRule`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GrayRule {
    /// Readers at these addresses.
    Beta(Vec<Box<str>>),
    /// Readers with this tag.
    Tag(Box<str>),
    /// Readers whose connection has all of these labels.
    Labels(BTreeMap<Box<str>, Box<str>>),
}

impl GrayRule {
    /// Parses a list of addresses, separated by commas, semicolons (also their CJK forms) or white space.
    ///
    /// Returns `None` for an empty list. Addresses are stored in canonical form. Other entries are kept
    /// unchanged, and [`check_rule`](super::check_rule) rejects them.
    pub fn beta(list: &str) -> Option<Self> {
        let is_separator = |c: char| c.is_whitespace() || SEPARATORS.contains(&c);
        let canonical = |word: &str| parse_ip(word).map_or_else(|| word.into(), |ip| ip.to_string().into());
        let addresses: Vec<Box<str>> =
            list.split(is_separator).filter(|word| !word.is_empty()).map(canonical).collect();
        (!addresses.is_empty()).then_some(Self::Beta(addresses))
    }

    /// Parses labels such as `region=eu,zone=a`. Returns `None` if the list is empty or malformed.
    pub fn labels(list: &str) -> Option<Self> {
        let pair = |label: &str| {
            let (name, value) = label.split_once('=')?;
            let name = name.trim();
            let value = value.trim();
            (!name.is_empty() && !value.is_empty()).then(|| (name.into(), value.into()))
        };
        let labels: BTreeMap<_, _> = list.split(SEPARATORS).map(pair).collect::<Option<_>>()?;
        (!labels.is_empty()).then_some(Self::Labels(labels))
    }

    /// Returns the name of the gray version.
    pub fn name(&self) -> String {
        match self {
            Self::Beta(_) => BETA.into(),
            Self::Tag(tag) => format!("{TAG_PREFIX}{tag}"),
            Self::Labels(_) => format!("{LABELS_PREFIX}{}", self.expression()),
        }
    }

    /// Returns the tag, or the comma-separated addresses or labels.
    pub fn expression(&self) -> String {
        match self {
            Self::Beta(addresses) => addresses.join(","),
            Self::Tag(tag) => tag.to_string(),
            Self::Labels(labels) => {
                let labels: Vec<String> =
                    labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
                labels.join(",")
            }
        }
    }

    /// Returns the priority; the highest wins. More labels rank higher. Source: Nacos
    /// `BetaGrayRule.PRIORITY`.
    pub fn priority(&self) -> i32 {
        match self {
            Self::Beta(_) => i32::MAX,
            Self::Tag(_) => i32::MAX - 1,
            Self::Labels(labels) => {
                i32::MAX - 1_000 + i32::try_from(labels.len()).unwrap_or_default().min(900)
            }
        }
    }

    /// Returns the rule in Nacos's JSON format.
    pub fn to_json(&self) -> String {
        let kind = match self {
            Self::Beta(_) => "beta",
            Self::Tag(_) => "tag",
            Self::Labels(_) => "labels",
        };
        let expression = self.expression();
        let priority = self.priority();
        serde_json::json!({"type": kind, "version": "1.0.0", "expr": expression, "priority": priority})
            .to_string()
    }

    /// Returns whether the rule selects `reader`.
    pub fn matches(&self, reader: ConfigReader<'_>) -> bool {
        match self {
            Self::Beta(addresses) => {
                // Stored rules may spell an IPv6 address in any way. An IPv4 address has only one spelling.
                let ip = parse_ip(reader.ip);
                let may_differ =
                    |address: &str| ip.is_some() && (address.contains(':') || reader.ip.contains(':'));
                addresses.iter().any(|address| {
                    **address == *reader.ip || (may_differ(address) && parse_ip(address) == ip)
                })
            }
            Self::Tag(expected) => reader.required_tag.or(reader.tag) == Some(&**expected),
            Self::Labels(expected) => reader.labels.is_some_and(|labels| {
                let has = |name: &str, value: &str| labels.get(name).is_some_and(|label| **label == *value);
                expected
                    .iter()
                    .all(|(name, value)| has(name, value) || has(&format!("{APP_LABEL_PREFIX}{name}"), value))
            }),
        }
    }
}

/// Parses an IP address, with or without brackets. An IPv4-mapped address equals its IPv4 form.
pub(super) fn parse_ip(text: &str) -> Option<IpAddr> {
    let bare = text.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(text);
    bare.parse().ok().map(|ip: IpAddr| ip.to_canonical())
}

/// Client attributes that gray rules match on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConfigReader<'a> {
    /// Its address.
    pub ip: &'a str,
    /// The client's own tag.
    pub tag: Option<&'a str>,
    /// An explicitly requested tag, which disables the fallback to the formal version.
    pub required_tag: Option<&'a str>,
    /// The labels of its connection.
    pub labels: Option<&'a BTreeMap<ArcStr, ArcStr>>,
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::{Config, ConfigType, ConfigVersion, GrayVersion, Md5};
    use super::*;
    use crate::base::time::Millis;

    pub(in crate::config) fn version(byte: u8) -> ConfigVersion {
        ConfigVersion {
            md5: Md5([byte; 16]),
            size: 1,
            kind: ConfigType::Text,
            modified: Millis(0),
            app: "".into(),
            encrypted_key: "".into(),
            seal: None,
            user: None,
            ip: "".into(),
            annotations: None,
            imported: false,
        }
    }

    #[test]
    fn c042_c044_addresses_take_priority_and_a_requested_tag_must_exist() {
        let gray = |rule: GrayRule, byte| (rule.name().into(), GrayVersion { rule, version: version(byte) });
        let rules = [
            gray(GrayRule::Tag("canary".into()), 2),
            gray(GrayRule::beta("10.0.0.1, 10.0.0.2,").unwrap(), 1),
        ];
        let config = Config {
            id: 1,
            created: Millis(0),
            formal: Some(version(0)),
            gray: rules.into(),
            appended: vec![],
        };
        let visible_version = |ip, tag, required_tag| {
            config
                .visible(ConfigReader { ip, tag, required_tag, labels: None })
                .map(|visible| visible.version().md5.0[0])
        };
        assert_eq!(visible_version("10.0.0.9", None, None), Some(0));
        assert_eq!(visible_version("10.0.0.2", Some("canary"), None), Some(1));
        assert_eq!(visible_version("10.0.0.9", Some("canary"), None), Some(2));
        assert_eq!(visible_version("10.0.0.9", Some("other"), None), Some(0));
        assert_eq!(visible_version("10.0.0.9", Some("canary"), Some("other")), None);
        assert_eq!(visible_version("10.0.0.9", None, Some("canary")), Some(2));
    }

    #[test]
    fn all_labels_must_match_and_more_labels_take_priority() {
        let gray = |list, byte| {
            let rule = GrayRule::labels(list).unwrap();
            (rule.name().into(), GrayVersion { rule, version: version(byte) })
        };
        let rules = [gray("region=eu", 1), gray("zone=a, region=eu", 2)];
        let config = Config {
            id: 1,
            created: Millis(0),
            formal: Some(version(0)),
            gray: rules.into(),
            appended: vec![],
        };
        let visible_version = |labels: &[(&str, &str)]| {
            let labels = labels.iter().map(|(name, value)| ((*name).into(), (*value).into())).collect();
            let reader = ConfigReader { labels: Some(&labels), ..ConfigReader::default() };
            config.visible(reader).map(|visible| visible.version().md5.0[0])
        };
        assert_eq!(visible_version(&[("zone", "a")]), Some(0));
        assert_eq!(visible_version(&[("region", "eu"), ("zone", "b")]), Some(1));
        assert_eq!(visible_version(&[("app_region", "eu"), ("zone", "a")]), Some(2));
        for invalid in ["", "region", "=eu", "region=", "region=eu,"] {
            assert_eq!(GrayRule::labels(invalid), None, "{invalid}");
        }
        assert_eq!(GrayRule::labels("b=2,a=1").unwrap().name(), "labels_a=1,b=2");
    }

    #[test]
    fn lists_accept_common_separators() {
        for separator in [",", "\u{ff0c}", "\u{3001}", ";", "\u{ff1b}", " ", ",\u{a0}", "\r\n"] {
            let rule = GrayRule::beta(&format!("127.0.0.7{separator}0:0:0:0:0:0:0:1")).unwrap();
            assert_eq!(rule.expression(), "127.0.0.7,::1", "{separator:?}");
        }
        assert_eq!(GrayRule::labels("a=1\u{ff0c}b=2").unwrap().expression(), "a=1,b=2");
    }

    #[test]
    fn stored_beta_rules_load_and_are_compared_as_addresses() {
        let stored = r#"{"beta":["localhost","0:0:0:0:0:0:0:1","127.0.0.7"]}"#;
        let rule: GrayRule = serde_json::from_str(stored).unwrap();
        let matches = |ip| rule.matches(ConfigReader { ip, ..ConfigReader::default() });
        assert_eq!(["::1", "127.0.0.7", "::ffff:127.0.0.7"].map(matches), [true; 3]);
        assert_eq!(["::2", "127.0.0.1", ""].map(matches), [false; 3]);
    }

    #[test]
    fn rule_serializes_in_nacos_format() {
        let json: serde_json::Value = serde_json::from_str(&GrayRule::Tag("t".into()).to_json()).unwrap();
        assert_eq!(json["expr"], "t");
        assert_eq!(json["priority"], 2_147_483_646);
        assert_eq!(GrayRule::beta(" , "), None);
    }
}
