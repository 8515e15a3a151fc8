//! Validation of request parameters and instances.
//!
//! Limits and messages follow Nacos 2.2.4+, without its regular expressions, because these checks run on
//! every request.

use crate::model::instance::{BEAT_INTERVAL, BEAT_TIMEOUT, DELETE_TIMEOUT, Metadata, timing};
use crate::model::instance::{KEY_BEAT_INTERVAL, KEY_BEAT_TIMEOUT, KEY_DELETE_TIMEOUT};

/// Maximum total length of metadata keys and values, in UTF-16 units. Source: Nacos `ParamCheckRule`, setting
/// `nacos.naming.service.metadata.length`.
pub const MAX_METADATA_LEN: usize = 1024;
/// The least limit on metadata with `compat.relaxed-names`. Nacos 2.2.3 has none.
pub const RELAXED_METADATA_LEN: usize = 65_536;
/// Maximum length of a cluster list in UTF-16 units. Nacos has no such limit, but a node stores the list for
/// every subscription.
pub const MAX_CLUSTERS_LEN: usize = 4_096;
/// Maximum length of a stored application name or user agent.
const MAX_LABEL_BYTES: usize = 256;
/// Maximum weight. Source: Nacos `Constants.MAX_WEIGHT_VALUE`.
pub const MAX_WEIGHT: f64 = 10_000.0;

/// An invalid parameter, with Nacos's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidParam {
    /// Longer than allowed, in UTF-16 units.
    #[error("Param '{label}' is illegal, the param length should not exceed {max}.")]
    TooLong {
        /// Nacos's name of the parameter.
        label: &'static str,
        /// Maximum length.
        max: usize,
    },
    /// Holds a character that is not allowed.
    #[error("Param '{label}' is illegal, illegal characters should not appear in the param.")]
    Characters {
        /// Nacos's name of the parameter.
        label: &'static str,
    },
    /// Not a number from 0 to 65535.
    #[error("Param 'port' is illegal, the value should be between 0 and 65535.")]
    Port,
    /// A problem that the setting `compat.relaxed-names` removes.
    #[error("{0} To accept it, set compat.relaxed-names = true on the server.")]
    NeedsRelaxedNames(Box<Self>),
}

/// Maximum length and allowed characters of a parameter. Source: Nacos `ParamCheckRule`.
struct ParamRule {
    label: &'static str,
    max: usize,
    allowed: fn(&str) -> bool,
}

impl ParamRule {
    /// Empty text always passes; required parameters are checked elsewhere.
    fn check(&self, text: &str) -> Result<(), InvalidParam> {
        let &Self { label, max, allowed } = self;
        if longer_than(text, max) {
            Err(InvalidParam::TooLong { label, max })
        } else if text.is_empty() || allowed(text) {
            Ok(())
        } else {
            Err(InvalidParam::Characters { label })
        }
    }
}

const NAMESPACE_NAME: ParamRule = ParamRule {
    label: "namespaceShowName",
    max: 256,
    allowed: |text| !text.contains(['@', '#', '$', '%', '^', '&', '*']),
};
const NAMESPACE: ParamRule =
    ParamRule { label: "namespaceId/tenant", max: 64, allowed: |text| text.bytes().all(is_word_or_dash) };
const GROUP: ParamRule =
    ParamRule { label: "group", max: 128, allowed: |text| text.bytes().all(is_name_byte) };
const DATA_ID: ParamRule =
    ParamRule { label: "dataId", max: 256, allowed: |text| text.bytes().all(is_name_byte) };
const SERVICE: ParamRule = ParamRule {
    label: "serviceName",
    max: 512,
    allowed: |text| {
        text.bytes().all(is_name_byte)
            || !text.starts_with('@') && !text.contains("@@") && text.chars().all(is_plain_char)
    },
};
const CLUSTER: ParamRule =
    ParamRule { label: "cluster", max: 64, allowed: |text| text.bytes().all(is_word_or_dash) };
/// Longer than any generated id, which clients may send back.
const INSTANCE_ID: ParamRule = ParamRule { label: "instanceId", max: 1_024, allowed: |_| true };
const IP: ParamRule = ParamRule { label: "ip", max: 128, allowed: |text| text.chars().all(is_plain_char) };

fn is_word_or_dash(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'-')
}

fn is_name_byte(byte: u8) -> bool {
    is_word_or_dash(byte) || matches!(byte, b':' | b'.')
}

/// Neither white space nor CJK U+4E00–U+9FA5.
fn is_plain_char(character: char) -> bool {
    !character.is_whitespace() && !('\u{4E00}'..='\u{9FA5}').contains(&character)
}

/// Java counts UTF-16 units, of which there are never more than bytes.
fn longer_than(text: &str, max: usize) -> bool {
    text.len() > max && utf16_len(text) > max
}

fn utf16_len(text: &str) -> usize {
    text.chars().map(char::len_utf16).sum()
}

/// Validates a namespace id.
///
/// # Errors
/// Fails if it is too long or has illegal characters.
pub fn namespace(text: &str) -> Result<(), InvalidParam> {
    NAMESPACE.check(text)
}

/// Validates the display name of a namespace.
///
/// # Errors
/// Fails if it is too long or has illegal characters.
pub fn namespace_name(text: &str) -> Result<(), InvalidParam> {
    NAMESPACE_NAME.check(text)
}

/// Validates a group name.
///
/// # Errors
/// Fails if it is too long or has illegal characters.
pub fn group(text: &str) -> Result<(), InvalidParam> {
    GROUP.check(text)
}

/// Validates a data id.
///
/// # Errors
/// Fails if it is too long or has illegal characters.
pub fn data_id(text: &str) -> Result<(), InvalidParam> {
    DATA_ID.check(text)
}

/// Validates a service name without its group.
///
/// # Errors
/// Fails if it is too long or has illegal characters.
pub fn service(text: &str) -> Result<(), InvalidParam> {
    SERVICE.check(text)
}

/// Validates a comma-separated list of cluster names.
///
/// # Errors
/// Fails if the list or a name is too long, or a name has illegal characters.
pub fn clusters(text: &str) -> Result<(), InvalidParam> {
    if longer_than(text, MAX_CLUSTERS_LEN) {
        return Err(InvalidParam::TooLong { label: "clusters", max: MAX_CLUSTERS_LEN });
    }
    text.split(',').try_for_each(|part| CLUSTER.check(part))
}

/// Validates an address or host name.
///
/// # Errors
/// Fails if it is too long or has illegal characters.
pub fn ip(text: &str) -> Result<(), InvalidParam> {
    IP.check(text)
}

/// Validates a port. An empty string is accepted.
///
/// # Errors
/// Fails if it is not a number from 0 to 65535.
pub fn port(text: &str) -> Result<(), InvalidParam> {
    if text.is_empty() || text.parse::<u16>().is_ok() { Ok(()) } else { Err(InvalidParam::Port) }
}

/// Validates the size of metadata.
///
/// # Errors
/// Fails if keys and values together exceed `max` UTF-16 units.
pub fn metadata(metadata: &Metadata, max: usize) -> Result<(), InvalidParam> {
    if metadata_length(metadata) > max {
        Err(InvalidParam::TooLong { label: "Metadata", max })
    } else {
        Ok(())
    }
}

/// Returns the length of all keys and values together, in UTF-16 units.
pub(crate) fn metadata_length(metadata: &Metadata) -> usize {
    metadata.iter().map(|(key, value)| utf16_len(key) + utf16_len(value)).sum()
}

/// Validates the size of metadata before it is parsed.
///
/// # Errors
/// Fails if `text` is too long to encode metadata of at most `max` UTF-16 units.
pub fn metadata_text(text: &str, max: usize) -> Result<(), InvalidParam> {
    // An escaped unit takes 6 bytes, a pair adds quotes and indentation, and a heartbeat has other fields.
    if text.len() > 32 * max + 4_096 { Err(InvalidParam::TooLong { label: "Metadata", max }) } else { Ok(()) }
}

/// Validates a client-supplied instance id.
///
/// # Errors
/// Fails if it is too long.
pub fn instance_id(text: &str) -> Result<(), InvalidParam> {
    INSTANCE_ID.check(text)
}

/// Returns the part of an application name or user agent that is stored.
pub fn truncate_label(text: &str) -> &str {
    &text[..text.floor_char_boundary(MAX_LABEL_BYTES)]
}

/// An invalid instance, with Nacos's message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidInstance {
    /// A timeout is shorter than the heartbeat interval.
    #[error("Instance 'heart beat interval' must less than 'heart beat timeout' and 'ip delete timeout'.")]
    Timing,
    /// The cluster name has characters other than `0-9a-zA-Z-`.
    #[error("Instance 'clusterName' should be characters with only 0-9a-zA-Z-. (current: {0})")]
    ClusterName(String),
    /// The weight is outside 0 to 10000.
    #[error("instance format invalid: The weights range from 0.0 to 10000.0")]
    Weight,
}

/// Validates an instance in any registration except a batch. Source: Nacos
/// `NamingUtils.checkInstanceIsLegal`.
///
/// # Errors
/// Returns [`InvalidInstance::Timing`] or [`InvalidInstance::ClusterName`].
pub fn instance(cluster: &str, metadata: &Metadata) -> Result<(), InvalidInstance> {
    let interval = timing(metadata, KEY_BEAT_INTERVAL).unwrap_or(BEAT_INTERVAL);
    let timeout = timing(metadata, KEY_BEAT_TIMEOUT).unwrap_or(BEAT_TIMEOUT);
    let delete = timing(metadata, KEY_DELETE_TIMEOUT).unwrap_or(DELETE_TIMEOUT);
    if timeout < interval || delete < interval {
        return Err(InvalidInstance::Timing);
    }
    if cluster.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-') {
        Ok(())
    } else {
        Err(InvalidInstance::ClusterName(cluster.to_owned()))
    }
}

/// Validates a weight. Source: Nacos `NamingRequestUtil.checkWeight`.
///
/// # Errors
/// Fails if it is NaN or outside 0 to 10000, inclusive.
pub fn weight(weight: f64) -> Result<(), InvalidInstance> {
    if (0.0..=MAX_WEIGHT).contains(&weight) { Ok(()) } else { Err(InvalidInstance::Weight) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(pairs: &[(&str, &str)]) -> Metadata {
        pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn n039_a_service_name_has_at_most_512_characters() {
        assert_eq!(service(&"s".repeat(512)), Ok(()));
        assert_eq!(
            service(&"s".repeat(513)).unwrap_err().to_string(),
            "Param 'serviceName' is illegal, the param length should not exceed 512."
        );
        assert_eq!(service(&"é".repeat(512)), Ok(()), "characters count, not bytes");
    }

    #[test]
    fn n040_n041_a_group_is_short_and_has_no_blank_or_at() {
        for bad in ["a b", "a@b"] {
            assert_eq!(
                group(bad).unwrap_err().to_string(),
                "Param 'group' is illegal, illegal characters should not appear in the param."
            );
        }
        assert!(group(&"g".repeat(128)).is_ok() && group(&"g".repeat(129)).is_err());
        assert_eq!(group("a-b_c:d.e"), Ok(()));
    }

    #[test]
    fn n042_a_namespace_id_has_at_most_64_characters() {
        assert_eq!(
            namespace(&"n".repeat(65)).unwrap_err().to_string(),
            "Param 'namespaceId/tenant' is illegal, the param length should not exceed 64."
        );
        assert!(namespace(&"n".repeat(64)).is_ok() && namespace("a.b").is_err());
    }

    #[test]
    fn n043_a_service_name_has_no_cjk_no_blank_and_no_group_separator() {
        for bad in ["订单", "my orders", "@orders", "a@@b", "a\tb"] {
            assert!(service(bad).is_err(), "{bad}");
        }
        for good in ["orders", "a@b", "com.acme.Orders:1.0", ""] {
            assert_eq!(service(good), Ok(()), "{good}");
        }
    }

    #[test]
    fn n044_n045_a_port_is_a_number_from_0_to_65535() {
        for good in ["0", "65535", ""] {
            assert_eq!(port(good), Ok(()), "{good}");
        }
        for bad in ["65536", "-1", "http"] {
            assert_eq!(
                port(bad).unwrap_err().to_string(),
                "Param 'port' is illegal, the value should be between 0 and 65535."
            );
        }
    }

    #[test]
    fn n046_n047_metadata_is_limited_as_a_whole() {
        let value = "v".repeat(1023);
        assert_eq!(metadata(&with(&[("k", &value)]), MAX_METADATA_LEN), Ok(()));
        assert_eq!(
            metadata(&with(&[("kk", &value)]), MAX_METADATA_LEN).unwrap_err().to_string(),
            "Param 'Metadata' is illegal, the param length should not exceed 1024."
        );
        assert!(metadata(&with(&[("kk", &value)]), 2048).is_ok());
    }

    #[test]
    fn n048_address_may_be_a_host_name_but_has_no_white_space() {
        for good in ["10.0.0.5", "db-1.example", "fe80::1%eth0"] {
            assert_eq!(ip(good), Ok(()), "{good}");
        }
        assert!(ip("10.0. 0.5").is_err());
    }

    #[test]
    fn n036_n037_cluster_with_an_underscore_can_be_queried_but_not_registered() {
        assert_eq!(clusters("a_b,C-1"), Ok(()));
        assert_eq!(
            instance("a_b", &Metadata::new()).unwrap_err().to_string(),
            "Instance 'clusterName' should be characters with only 0-9a-zA-Z-. (current: a_b)"
        );
        assert!(clusters("a,b c").is_err());
        assert!(
            clusters(&"a,".repeat(MAX_CLUSTERS_LEN / 2)).is_ok()
                && clusters(&"a,".repeat(MAX_CLUSTERS_LEN)).is_err()
        );
        assert_eq!(instance("", &Metadata::new()), Ok(()));
    }

    #[test]
    fn n034_n035_timeouts_below_the_interval_are_rejected() {
        let text =
            "Instance 'heart beat interval' must less than 'heart beat timeout' and 'ip delete timeout'.";
        for bad in [&[(KEY_BEAT_TIMEOUT, "4999")], &[(KEY_DELETE_TIMEOUT, "4999")]] {
            assert_eq!(instance("", &with(bad)).unwrap_err().to_string(), text);
        }
        assert!(instance("", &with(&[(KEY_BEAT_INTERVAL, "16000")])).is_err());
        assert_eq!(instance("", &with(&[(KEY_BEAT_TIMEOUT, "5000")])), Ok(()));
        assert_eq!(instance("", &with(&[(KEY_BEAT_INTERVAL, "x16000")])), Ok(()), "n038: not a number");
    }

    #[test]
    fn n031_n032_weights_range_from_0_to_10000() {
        for good in [0.0, 1.0, 10_000.0] {
            assert_eq!(weight(good), Ok(()));
        }
        for bad in [10_000.1, -1.0, f64::NAN, f64::INFINITY] {
            assert_eq!(
                weight(bad).unwrap_err().to_string(),
                "instance format invalid: The weights range from 0.0 to 10000.0"
            );
        }
    }
}
