//! Results of configuration validators.

use std::fmt;

types! {
    /// A problem that a validator found, or the reason why it failed.
    pub struct ConfigFinding {
        pub plugin: String,
        pub severity: FindingSeverity,
        /// The key, such as `db.pool-size`. Empty for the content as a whole.
        pub path: String,
        /// From 1.
        pub line: Option<u32>,
        pub message: String,
        /// Whether the stored content has the same error. Such an error never refuses a publish.
        pub existing: bool,
        /// Whether a publish is refused because of this finding.
        pub refuses: bool,
        /// Whether the node has replaced the message, because it may quote a secret. Not sent.
        #[serde(skip)]
        pub is_hidden: bool,
    }

    pub struct SkippedValidator {
        pub plugin: String,
        pub reason: SkipReason,
        pub message: String,
    }
}

codes! {
    pub enum FindingSeverity {
        Error,
        #[serde(other)]
        Warning,
    }

    pub enum SkipReason {
        /// The configuration with the validator's rules does not exist.
        NoRules,
        /// An operator has quarantined the plugin.
        Quarantined,
        /// The caller may neither write the configuration nor read the validator's rules.
        NotPermitted,
        #[serde(other)]
        Unknown,
    }
}

impl fmt::Display for ConfigFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(line) = self.line {
            write!(f, "line {line}: ")?;
        }
        if !self.path.is_empty() {
            write!(f, "{}: ", self.path)?;
        }
        write!(f, "{} ({})", self.message, self.plugin)
    }
}
