//! Validation of published configurations. Limits and messages follow Nacos `ParamUtils`.

use super::gray::parse_ip;
use super::{GrayRule, MAX_CONTENT_LEN, MAX_GRAY_TAG_LEN, MAX_TAG_LEN, MAX_TAGS, PublishMetadata};
use core::net::Ipv4Addr;

/// Maximum length of a gray version's label list, including commas, in UTF-16 units.
const MAX_LABELS_LEN: usize = 512;
/// Maximum length of an address list or an encrypted data key, in UTF-16 units. Every member keeps them in
/// memory.
const MAX_FIELD_LEN: usize = 65_535;

/// Why a configuration cannot be published.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidConfig {
    /// The content is only white space.
    #[error("content is blank : {0}")]
    Blank(String),
    /// The content exceeds this size in bytes.
    #[error("invalid content, over {0}")]
    ContentTooLong(usize),
    /// The tag of a gray version has characters other than letters, digits and `_-.:`.
    #[error("invalid tag : {0}")]
    Tag(String),
    /// An entry of a beta list can match no client.
    #[error(
        "invalid betaIps: {0:?} is not a client's IP address. List single addresses, without ports, ranges \
         or host names"
    )]
    Address(String),
    /// There are too many tags.
    #[error("too much config_tags, over {MAX_TAGS}")]
    TooManyTags,
    /// A field is too long.
    #[error("too long {field}, over {max}")]
    TooLong {
        /// Name of the field.
        field: &'static str,
        /// Maximum length in UTF-16 units.
        max: usize,
    },
}

/// Validates content, metadata and gray rule before publishing.
///
/// # Errors
/// Returns the first violation.
pub fn check(
    content: &str,
    metadata: &PublishMetadata,
    gray: Option<&GrayRule>,
) -> Result<(), InvalidConfig> {
    if content.trim().is_empty() {
        return Err(InvalidConfig::Blank(content.chars().take(MAX_TAG_LEN).collect()));
    }
    if content.len() > MAX_CONTENT_LEN {
        return Err(InvalidConfig::ContentTooLong(MAX_CONTENT_LEN));
    }
    gray.map_or(Ok(()), check_rule)?;
    check_metadata(metadata)
}

/// Validates the metadata of a configuration.
///
/// # Errors
/// Returns [`InvalidConfig`] for the first field that is too long.
pub fn check_metadata(metadata: &PublishMetadata) -> Result<(), InvalidConfig> {
    let tags = metadata.tags.as_deref().unwrap_or_default();
    if tags.len() > MAX_TAGS {
        return Err(InvalidConfig::TooManyTags);
    }
    tags.iter().try_for_each(|tag| check_length("tag", MAX_TAG_LEN, Some(tag)))?;
    check_length("appName", 128, metadata.app.as_deref())?;
    check_length("desc", 128, metadata.description.as_deref())?;
    check_length("use", 32, metadata.usage.as_deref())?;
    check_length("effect", 32, metadata.effect.as_deref())?;
    check_length("encryptedDataKey", MAX_FIELD_LEN, Some(&metadata.encrypted_key))?;
    check_length("schema", 32_768, metadata.schema.as_deref())
}

/// Validates the rule of a new gray version. Stored rules are never validated.
///
/// # Errors
/// Returns [`InvalidConfig`] if the rule is too long, or has a part that can match no client.
pub fn check_rule(rule: &GrayRule) -> Result<(), InvalidConfig> {
    match rule {
        GrayRule::Tag(tag) => {
            if !tag.chars().all(|character| character.is_alphanumeric() || "_-.:".contains(character)) {
                return Err(InvalidConfig::Tag(tag.to_string()));
            }
            check_length("tag", MAX_GRAY_TAG_LEN, Some(tag))
        }
        GrayRule::Labels(_) => check_length("labels", MAX_LABELS_LEN, Some(&rule.expression())),
        GrayRule::Beta(addresses) => {
            let is_client = |address: &str| {
                parse_ip(address)
                    .is_some_and(|ip| !ip.is_unspecified() && !ip.is_multicast() && ip != Ipv4Addr::BROADCAST)
            };
            if let Some(address) = addresses.iter().find(|address| !is_client(address)) {
                return Err(InvalidConfig::Address(address.chars().take(MAX_TAG_LEN).collect()));
            }
            check_length("betaIps", MAX_FIELD_LEN, Some(&rule.expression()))
        }
    }
}

fn check_length(field: &'static str, max: usize, text: Option<&str>) -> Result<(), InvalidConfig> {
    match text {
        Some(text) if text.len() > max && text.encode_utf16().count() > max => {
            Err(InvalidConfig::TooLong { field, max })
        }
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_message(text: &str, metadata: PublishMetadata, gray: Option<GrayRule>) -> String {
        check(text, &metadata, gray.as_ref()).map_or_else(|error| error.to_string(), |()| "fine".into())
    }

    #[test]
    fn c011_c012_blank_or_oversized_content_is_rejected() {
        assert_eq!(check_message(" \n", PublishMetadata::default(), None), "content is blank :  \n");
        assert_eq!(check_message(&"x".repeat(MAX_CONTENT_LEN), PublishMetadata::default(), None), "fine");
        assert_eq!(
            check_message(&"€".repeat(MAX_CONTENT_LEN / 2), PublishMetadata::default(), None),
            "invalid content, over 10485760"
        );
        assert_eq!(
            check_message(&"x".repeat(MAX_CONTENT_LEN + 1), PublishMetadata::default(), None),
            "invalid content, over 10485760"
        );
    }

    #[test]
    fn c014_c015_c016_metadata_lengths_are_limited() {
        let tag = |length| Some(GrayRule::Tag("t".repeat(length).into()));
        assert_eq!(check_message("x", PublishMetadata::default(), tag(16)), "fine");
        assert_eq!(check_message("x", PublishMetadata::default(), tag(17)), "too long tag, over 16");
        let tags = |tags: Vec<Box<str>>| PublishMetadata { tags: Some(tags), ..PublishMetadata::default() };
        assert_eq!(check_message("x", tags(vec!["t".into(); 6]), None), "too much config_tags, over 5");
        assert_eq!(check_message("x", tags(vec!["t".repeat(65).into()]), None), "too long tag, over 64");
        let described =
            PublishMetadata { description: Some("é".repeat(129).into()), ..PublishMetadata::default() };
        assert_eq!(check_message("x", described, None), "too long desc, over 128");
    }

    #[test]
    fn addresses_that_match_no_client_are_rejected() {
        let check = |list: &str| check_rule(&GrayRule::beta(list).unwrap());
        for invalid in
            ["127.0.0.0/24", "127.0.0.*", "127.0.0.7:8080", "localhost", "127.0.0.07", "0.0.0.0", "224.0.0.1"]
        {
            assert_eq!(check(&format!("127.0.0.1,{invalid}")), Err(InvalidConfig::Address(invalid.into())));
        }
        assert_eq!(check("127.0.0.1, [::1], fd00::5"), Ok(()));
    }

    #[test]
    fn label_address_and_key_lengths_are_limited() {
        let check_gray = |rule| check_message("x", PublishMetadata::default(), rule);
        assert_eq!(check_gray(GrayRule::labels("region=eu-central-1,zone=eu-central-1a")), "fine");
        assert_eq!(
            check_gray(GrayRule::labels(&format!("a={}", "b".repeat(511)))),
            "too long labels, over 512"
        );
        assert_eq!(check_gray(GrayRule::beta(&"127.100.100.100,".repeat(4_096))), "fine");
        assert_eq!(
            check_gray(GrayRule::beta(&"127.100.100.100,".repeat(4_097))),
            "too long betaIps, over 65535"
        );
        let encrypted =
            PublishMetadata { encrypted_key: "k".repeat(65_536).into(), ..PublishMetadata::default() };
        assert_eq!(check_message("x", encrypted, None), "too long encryptedDataKey, over 65535");
    }
}
