//! The setting `compat.relaxed-names`: accepts the names and the metadata of Nacos 2.2.
//!
//! It governs writes. Reads, listeners and deletions always use [`NameRules::Relaxed`], so that stored data
//! stay usable when it is turned off.

use crate::model::instance::Metadata;
use crate::model::validate::{self, InvalidParam, RELAXED_METADATA_LEN};

/// Which names a request may use. The limits on their lengths are the same.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NameRules {
    /// The rules of Nacos 2.3 and later.
    #[default]
    Strict,
    /// Also the letters and digits of any script. Source: Nacos 2.2.3 `ParamUtils.isValid`.
    Relaxed,
}

impl NameRules {
    /// Returns the rules for a value of the setting.
    pub const fn new(is_relaxed: bool) -> Self {
        if is_relaxed { Self::Relaxed } else { Self::Strict }
    }

    /// Validates a name with `strict`, which is a function of [`validate`].
    ///
    /// # Errors
    /// Returns the error of `strict`. It names the setting if that would accept the name.
    pub fn check(self, strict: fn(&str) -> Result<(), InvalidParam>, text: &str) -> Result<(), InvalidParam> {
        let error = match strict(text) {
            Err(error @ InvalidParam::Characters { .. }) => error,
            result => return result,
        };
        // Every rule accepts ASCII letters.
        let ascii: String = text.chars().map(|c| if c.is_alphanumeric() { 'a' } else { c }).collect();
        strict(&ascii)?;
        match self {
            Self::Strict => Err(InvalidParam::NeedsRelaxedNames(Box::new(error))),
            Self::Relaxed => Ok(()),
        }
    }

    /// Validates the group and the data id of a configuration.
    ///
    /// # Errors
    /// See [`NameRules::check`].
    pub fn config(self, group: &str, data_id: &str) -> Result<(), InvalidParam> {
        self.check(validate::data_id, data_id)?;
        self.check(validate::group, group)
    }

    /// Returns the effective limit on metadata, given the setting `naming.metadata-limit`.
    pub fn metadata_limit(self, configured: usize) -> usize {
        match self {
            Self::Strict => configured,
            Self::Relaxed => configured.max(RELAXED_METADATA_LEN),
        }
    }

    /// Validates the size of metadata, given the setting `naming.metadata-limit`.
    ///
    /// # Errors
    /// Fails if it is too large. The error names the setting if that would accept it.
    pub fn metadata(self, metadata: &Metadata, configured: usize) -> Result<(), InvalidParam> {
        validate::metadata(metadata, self.metadata_limit(configured)).map_err(
            |error| match validate::metadata(metadata, RELAXED_METADATA_LEN) {
                Ok(()) => InvalidParam::NeedsRelaxedNames(Box::new(error)),
                Err(_) => error,
            },
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_letters_are_added_and_only_their_refusal_names_the_setting() {
        assert_eq!(NameRules::Relaxed.config("订单组", "订单服务.yaml"), Ok(()));
        let refusal = NameRules::Strict.config("G", "订单.yaml").unwrap_err().to_string();
        assert!(refusal.starts_with("Param 'dataId' is illegal") && refusal.contains("compat.relaxed-names"));
        for rules in [NameRules::Strict, NameRules::Relaxed] {
            for bad in ["订 单", "订/单", "订%单", "订\u{2}单"] {
                assert_eq!(rules.config("G", bad), Err(InvalidParam::Characters { label: "dataId" }));
            }
            assert!(matches!(rules.config("G", &"订".repeat(257)), Err(InvalidParam::TooLong { .. })));
        }
    }
}
