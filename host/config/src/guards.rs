//! Request fields that narrow or guard a write.
//!
//! Ignoring one of them would turn a beta release, a compare-and-set or a dry run into an unconditional
//! write. They are therefore read from every part of a request (query, form, headers), and each is either
//! applied or refused. Blank values mean absent, because SDKs send them with every publish.

use muster_core::config::{BETA, GrayRule};
use muster_protocols::http::params::BoolSyntax;
use std::collections::BTreeMap;

/// Bounds the work on a value before it is validated; no valid one is as long.
const MAX_VALUE_BYTES: usize = 256 << 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "camelCase")]
enum GuardField {
    BetaIps,
    Tag,
    GrayLabels,
    GrayName,
    /// Nacos 3's generic rule expression, which no write supports.
    GrayRuleExp,
    Beta,
    CasMd5,
    DryRun,
    /// The tag that a client reads with. It does not select the version to write.
    #[strum(serialize = "Vipserver-Tag")]
    ClientTag,
}

impl GuardField {
    const ALL: &[Self] = <Self as strum::VariantArray>::VARIANTS;

    fn name(self) -> &'static str {
        self.into()
    }

    /// Finds a field by name, ignoring case, `-` and `_`.
    fn from_name(name: &str) -> Option<Self> {
        fn letters(name: &str) -> impl Iterator<Item = u8> {
            name.bytes().filter(|byte| !b"-_".contains(byte)).map(|byte| byte.to_ascii_lowercase())
        }
        Self::ALL.iter().copied().find(|field| letters(field.name()).eq(letters(name)))
    }
}

/// Why the guards of a write are refused.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum GuardError {
    #[error("{0} is not UTF-8 text: send it in UTF-8")]
    Encoding(&'static str),
    #[error("{0} is longer than {MAX_VALUE_BYTES} bytes")]
    TooLong(&'static str),
    #[error("{0} is given twice with different values: send it once")]
    Repeated(&'static str),
    #[error("{0} must be true or false")]
    Boolean(&'static str),
    #[error(
        "betaIps lists no address: list IP addresses separated by commas, or omit it to publish to all \
         clients"
    )]
    NoAddress,
    #[error("grayLabels must be a list such as region=eu,zone=a")]
    Labels,
    #[error("casMd5 has characters that are not ASCII: send the 32 hexadecimal digits of the MD5")]
    Md5,
    #[error("{0} and {1} select different versions: send only one of them")]
    Ambiguous(&'static str, &'static str),
    #[error("{0} does not say which clients get this version: send betaIps, tag or grayLabels")]
    NoRule(&'static str),
    #[error(
        "{field} is not supported for {operation}, so nothing was changed: repeat the request without it"
    )]
    Unsupported { field: &'static str, operation: &'static str },
}

/// The guards of one request.
/// Each kind of write consumes them through one method, which refuses those it cannot apply.
#[derive(Debug)]
pub(crate) struct WriteGuards<'a>(BTreeMap<GuardField, &'a str>);

impl<'a> WriteGuards<'a> {
    /// Collects the guards among the `(name, value)` pairs of a request.
    pub(crate) fn read(pairs: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> Result<Self, GuardError> {
        let mut fields = BTreeMap::new();
        for (name, value) in pairs {
            let Some(field) = GuardField::from_name(name) else { continue };
            if value.len() > MAX_VALUE_BYTES {
                return Err(GuardError::TooLong(field.name()));
            }
            let mut value =
                std::str::from_utf8(value).map_err(|_| GuardError::Encoding(field.name()))?.trim();
            if value.is_empty() {
                continue;
            }
            if matches!(field, GuardField::Beta | GuardField::DryRun) {
                let is_set =
                    BoolSyntax::Strict.parse(value).map_err(|_| GuardError::Boolean(field.name()))?;
                value = if is_set { "true" } else { "false" };
            }
            if fields.insert(field, value).is_some_and(|earlier| earlier != value) {
                return Err(GuardError::Repeated(field.name()));
            }
        }
        fields.retain(|field, value| {
            !matches!((field, *value), (GuardField::Beta | GuardField::DryRun, "false"))
        });
        Ok(Self(fields))
    }

    /// Returns the gray rule and the expected MD5 of a publish.
    pub(crate) fn for_publish(mut self) -> Result<(Option<GrayRule>, Option<String>), GuardError> {
        let rule = self.take_rule()?;
        let version = self.take_version(rule.as_ref().map(|(field, rule)| (*field, rule.name())))?;
        if let (None, Some((field, _))) = (&rule, version) {
            return Err(GuardError::NoRule(field.name()));
        }
        let md5 = self.0.remove(&GuardField::CasMd5);
        // Not only digests are valid: Dubbo sends `0` to create a configuration.
        if md5.is_some_and(|md5| !md5.is_ascii()) {
            return Err(GuardError::Md5);
        }
        self.reject_remaining("a publish")?;
        Ok((rule.map(|(_, rule)| rule), md5.map(str::to_ascii_lowercase)))
    }

    /// Returns the name of the gray version to delete, or `None` for the formal version.
    pub(crate) fn for_delete(mut self) -> Result<Option<String>, GuardError> {
        // Nacos names the version of a tag by `tag_<tag>` here.
        if let Some(tag) = self.0.get_mut(&GuardField::Tag) {
            *tag = tag.strip_prefix("tag_").unwrap_or(tag);
        }
        let rule = self.take_rule()?.map(|(field, rule)| (field, rule.name()));
        let version = self.take_version(rule)?;
        self.reject_remaining("a deletion")?;
        Ok(version.map(|(_, name)| name))
    }

    /// Returns whether an import or a clone is a dry run.
    pub(crate) fn for_import(mut self) -> Result<bool, GuardError> {
        let dry_run = self.0.remove(&GuardField::DryRun).is_some();
        self.reject_remaining("an import or clone")?;
        Ok(dry_run)
    }

    /// Refuses every guard that is left, as `operation` cannot apply it.
    pub(crate) fn reject_remaining(self, operation: &'static str) -> Result<(), GuardError> {
        self.0
            .into_keys()
            .next()
            .map_or(Ok(()), |field| Err(GuardError::Unsupported { field: field.name(), operation }))
    }

    fn take_rule(&mut self) -> Result<Option<(GuardField, GrayRule)>, GuardError> {
        let present = [GuardField::BetaIps, GuardField::Tag, GuardField::GrayLabels]
            .map(|field| Some((field, self.0.remove(&field)?)));
        let mut present = present.into_iter().flatten();
        let Some((field, value)) = present.next() else { return Ok(None) };
        if let Some((other, _)) = present.next() {
            return Err(GuardError::Ambiguous(field.name(), other.name()));
        }
        let rule = match field {
            GuardField::BetaIps => GrayRule::beta(value).ok_or(GuardError::NoAddress)?,
            GuardField::GrayLabels => GrayRule::labels(value).ok_or(GuardError::Labels)?,
            _ => GrayRule::Tag(value.into()),
        };
        Ok(Some((field, rule)))
    }

    /// Returns the gray version that `from_rule`, `grayName` and `beta` name, if they agree.
    fn take_version(
        &mut self,
        from_rule: Option<(GuardField, String)>,
    ) -> Result<Option<(GuardField, String)>, GuardError> {
        let by_name =
            self.0.remove(&GuardField::GrayName).map(|name| (GuardField::GrayName, name.to_owned()));
        let beta = self.0.remove(&GuardField::Beta).map(|_| (GuardField::Beta, BETA.to_owned()));
        let has_client_tag = self.0.remove(&GuardField::ClientTag).is_some();
        let mut versions = [from_rule, by_name, beta].into_iter().flatten();
        let Some((field, name)) = versions.next() else {
            return if has_client_tag {
                Err(GuardError::NoRule(GuardField::ClientTag.name()))
            } else {
                Ok(None)
            };
        };
        match versions.find(|(_, other)| *other != name) {
            Some((other, _)) => Err(GuardError::Ambiguous(field.name(), other.name())),
            None => Ok(Some((field, name))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(query: &str) -> Result<WriteGuards<'_>, GuardError> {
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        WriteGuards::read(pairs.map(|(name, value)| (name, value.as_bytes())))
    }

    fn publish(query: &str) -> Result<(Option<GrayRule>, Option<String>), GuardError> {
        read(query)?.for_publish()
    }

    #[test]
    fn blank_values_and_false_flags_are_absent() {
        assert_eq!(
            publish("tag=&betaIps= &casMd5=&grayLabels=&dryRun=false&beta=0&content=x"),
            Ok((None, None))
        );
        assert_eq!(publish("tag=&tag=false"), Ok((Some(GrayRule::Tag("false".into())), None)));
    }

    #[test]
    fn guards_are_applied_however_their_name_is_spelled() {
        for name in ["betaIps", "betaips", "beta_ips", "Beta-IPs"] {
            let guards = publish(&format!("{name}=127.0.0.7&beta=true&CAS_MD5=AB\u{a0}"));
            assert_eq!(guards, Ok((GrayRule::beta("127.0.0.7"), Some("ab".into()))), "{name}");
        }
        for query in ["dryRun=true", "dry-run=1", "dryrun=YES&dryRun=on"] {
            assert_eq!(read(query).unwrap().for_import(), Ok(true), "{query}");
        }
    }

    #[test]
    fn ambiguous_guards_reject_a_publish() {
        let unsupported = |field| GuardError::Unsupported { field, operation: "a publish" };
        for (query, error) in [
            ("betaIps=,", GuardError::NoAddress),
            ("betaIps=127.0.0.7&betaIps=127.0.0.8", GuardError::Repeated("betaIps")),
            ("betaIps=127.0.0.7&tag=a", GuardError::Ambiguous("betaIps", "tag")),
            ("tag=a&beta=true", GuardError::Ambiguous("tag", "beta")),
            ("beta=true", GuardError::NoRule("beta")),
            ("grayName=tag_a", GuardError::NoRule("grayName")),
            ("vipserver-tag=a", GuardError::NoRule("Vipserver-Tag")),
            ("grayLabels=eu", GuardError::Labels),
            ("casMd5=\u{ff10}", GuardError::Md5),
            ("dryRun=perhaps", GuardError::Boolean("dryRun")),
            ("dryRun=true", unsupported("dryRun")),
            ("grayRuleExp=a", unsupported("grayRuleExp")),
        ] {
            assert_eq!(publish(query), Err(error), "{query}");
        }
        assert_eq!(
            WriteGuards::read([("betaIps", &b"127.0.0.7\xA3\xAC"[..])]).unwrap_err(),
            GuardError::Encoding("betaIps")
        );
    }

    #[test]
    fn a_narrowed_deletion_never_selects_the_formal_version() {
        let delete = |query| read(query)?.for_delete();
        assert_eq!(delete("tag=&beta=false"), Ok(None));
        for (query, name) in [
            ("beta=1", "beta"),
            ("betaIps=127.0.0.7", "beta"),
            ("tag=a", "tag_a"),
            ("tag=tag_a&grayName=tag_a", "tag_a"),
            ("grayLabels=a=1", "labels_a=1"),
        ] {
            assert_eq!(delete(query), Ok(Some(name.into())), "{query}");
        }
        for query in ["casMd5=0", "dryRun=true", "beta=perhaps", "tag=a&grayName=beta"] {
            assert!(delete(query).is_err(), "{query}");
        }
    }
}
