//! Validation of published configurations. Limits and messages follow Nacos `ParamUtils`.

use super::gray::parse_ip;
use super::{Given, GrayRule, LONGEST_GRAY_TAG, LONGEST_TAG, LONGEST_TEXT, MOST_TAGS};
use core::net::Ipv4Addr;

/// Maximum length of a gray version's label list, including commas, in UTF-16 units.
const LONGEST_LABELS: usize = 512;
/// Maximum length of an address list or an encrypted data key, in UTF-16 units. Every member keeps them in
/// memory.
const LONGEST_NOTE: usize = 65_535;

/// Why a configuration cannot be published.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unfit {
    /// The content is only white space.
    #[error("content is blank : {0}")]
    Blank(String),
    /// More bytes than there may be.
    #[error("invalid content, over {0}")]
    Long(usize),
    /// A tag of a gray version has other characters than letters, digits and `_-.:`.
    #[error("invalid tag : {0}")]
    Tag(String),
    /// An entry of a beta list can match no client.
    #[error(
        "invalid betaIps: {0:?} is not a client's IP address. List single addresses, without ports, ranges or host names"
    )]
    Address(String),
    /// There are too many tags.
    #[error("too much config_tags, over {MOST_TAGS}")]
    ManyTags,
    /// A field is too long.
    #[error("too long {what}, over {most}")]
    TooLong {
        /// Name of the field.
        what: &'static str,
        /// Maximum length in UTF-16 units.
        most: usize,
    },
}

/// Validates content, metadata and gray rule before publishing.
///
/// # Errors
/// Returns the first violation.
pub fn check(text: &str, given: &Given, gray: Option<&GrayRule>) -> Result<(), Unfit> {
    if text.trim().is_empty() {
        return Err(Unfit::Blank(text.chars().take(LONGEST_TAG).collect()));
    }
    if text.len() > LONGEST_TEXT {
        return Err(Unfit::Long(LONGEST_TEXT));
    }
    gray.map_or(Ok(()), check_rule)?;
    check_notes(given)
}

/// Validates what is stored beside the content.
///
/// # Errors
/// Returns [`Unfit`] for the first field that is too long.
pub fn check_notes(given: &Given) -> Result<(), Unfit> {
    let tags = given.tags.as_deref().unwrap_or_default();
    if tags.len() > MOST_TAGS {
        return Err(Unfit::ManyTags);
    }
    tags.iter().try_for_each(|tag| within("tag", LONGEST_TAG, Some(tag)))?;
    within("appName", 128, given.app.as_deref())?;
    within("desc", 128, given.description.as_deref())?;
    within("use", 32, given.usage.as_deref())?;
    within("effect", 32, given.effect.as_deref())?;
    within("encryptedDataKey", LONGEST_NOTE, Some(&given.encrypted_key))?;
    within("schema", 32_768, given.schema.as_deref())
}

/// Validates the rule of a new gray version. Stored rules are never validated.
///
/// # Errors
/// Returns [`Unfit`] if the rule is too long, or has a part that can match no client.
pub fn check_rule(rule: &GrayRule) -> Result<(), Unfit> {
    match rule {
        GrayRule::Tag(tag) => {
            if !tag.chars().all(|character| character.is_alphanumeric() || "_-.:".contains(character)) {
                return Err(Unfit::Tag(tag.to_string()));
            }
            within("tag", LONGEST_GRAY_TAG, Some(tag))
        }
        GrayRule::Labels(_) => within("labels", LONGEST_LABELS, Some(&rule.expression())),
        GrayRule::Beta(addresses) => {
            let is_client = |address: &str| {
                parse_ip(address)
                    .is_some_and(|ip| !ip.is_unspecified() && !ip.is_multicast() && ip != Ipv4Addr::BROADCAST)
            };
            if let Some(address) = addresses.iter().find(|address| !is_client(address)) {
                return Err(Unfit::Address(address.chars().take(LONGEST_TAG).collect()));
            }
            within("betaIps", LONGEST_NOTE, Some(&rule.expression()))
        }
    }
}

fn within(what: &'static str, most: usize, text: Option<&str>) -> Result<(), Unfit> {
    match text {
        Some(text) if text.len() > most && text.encode_utf16().count() > most => {
            Err(Unfit::TooLong { what, most })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn says(text: &str, given: Given, gray: Option<GrayRule>) -> String {
        check(text, &given, gray.as_ref()).map_or_else(|unfit| unfit.to_string(), |()| "fine".into())
    }

    #[test]
    fn c011_c012_a_text_is_neither_blank_nor_too_long() {
        assert_eq!(says(" \n", Given::default(), None), "content is blank :  \n");
        assert_eq!(says(&"x".repeat(LONGEST_TEXT), Given::default(), None), "fine");
        assert_eq!(
            says(&"€".repeat(LONGEST_TEXT / 2), Given::default(), None),
            "invalid content, over 10485760"
        );
        assert_eq!(
            says(&"x".repeat(LONGEST_TEXT + 1), Given::default(), None),
            "invalid content, over 10485760"
        );
    }

    #[test]
    fn c014_c015_c016_words_beside_it_have_their_lengths() {
        let tag = |length| Some(GrayRule::Tag("t".repeat(length).into()));
        assert_eq!(says("x", Given::default(), tag(16)), "fine");
        assert_eq!(says("x", Given::default(), tag(17)), "too long tag, over 16");
        let tags = |tags: Vec<Box<str>>| Given { tags: Some(tags), ..Given::default() };
        assert_eq!(says("x", tags(vec!["t".into(); 6]), None), "too much config_tags, over 5");
        assert_eq!(says("x", tags(vec!["t".repeat(65).into()]), None), "too long tag, over 64");
        let described = Given { description: Some("é".repeat(129).into()), ..Given::default() };
        assert_eq!(says("x", described, None), "too long desc, over 128");
    }

    #[test]
    fn addresses_that_match_no_client_are_refused() {
        let check = |list: &str| check_rule(&GrayRule::beta(list).unwrap());
        for wrong in
            ["127.0.0.0/24", "127.0.0.*", "127.0.0.7:8080", "localhost", "127.0.0.07", "0.0.0.0", "224.0.0.1"]
        {
            assert_eq!(check(&format!("127.0.0.1,{wrong}")), Err(Unfit::Address(wrong.into())));
        }
        assert_eq!(check("127.0.0.1, [::1], fd00::5"), Ok(()));
    }

    #[test]
    fn labels_addresses_and_keys_have_room_and_a_bound() {
        let whom = |rule| says("x", Given::default(), rule);
        assert_eq!(whom(GrayRule::labels("region=eu-central-1,zone=eu-central-1a")), "fine");
        assert_eq!(whom(GrayRule::labels(&format!("a={}", "b".repeat(511)))), "too long labels, over 512");
        assert_eq!(whom(GrayRule::beta(&"127.100.100.100,".repeat(4_096))), "fine");
        assert_eq!(whom(GrayRule::beta(&"127.100.100.100,".repeat(4_097))), "too long betaIps, over 65535");
        let encrypted = Given { encrypted_key: "k".repeat(65_536).into(), ..Given::default() };
        assert_eq!(says("x", encrypted, None), "too long encryptedDataKey, over 65535");
    }
}
