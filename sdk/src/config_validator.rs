//! API for validator plugins, which check a configuration before it is stored.
//!
//! Implement [`ConfigValidator`] and export it with
//! [`export_config_validator!`](crate::export_config_validator).

use crate::bindings::{about, validator};
use std::marker::PhantomData;

pub use crate::bindings::about::muster::plugin::types::{Descriptor, Fault, Kind, Problem, Setting};
pub use crate::bindings::validator::exports::muster::plugin::validator::{Change, Finding};
pub use crate::log;
pub use crate::settings::Settings;

/// A validator plugin. The type is never instantiated: a validator keeps no state between calls.
pub trait ConfigValidator {
    /// Returns the plugin's name, version and settings.
    fn describe() -> Descriptor;

    /// Returns problems that the descriptor cannot express. The host has already validated each value against
    /// the descriptor.
    fn validate(settings: &Settings) -> Vec<Problem> {
        let _ = settings;
        Vec::new()
    }

    /// Returns the problems in the new content. The content is empty only if the host is testing new rules.
    ///
    /// # Errors
    /// Returns a [`Fault`] if the validator could not decide, for example because its rules are invalid.
    /// Report content that cannot be parsed as a [`Finding`] instead.
    fn inspect(change: &Change, settings: &Settings) -> Result<Vec<Finding>, Fault>;
}

impl Change {
    /// Creates a new configuration in the default namespace and group, for tests.
    /// The extension of `data_id` is its format.
    pub fn new(data_id: &str, content: impl Into<String>) -> Self {
        Self {
            namespace: "public".to_owned(),
            group: "DEFAULT_GROUP".to_owned(),
            data_id: data_id.to_owned(),
            format: data_id.rsplit_once('.').map_or("text", |(_, extension)| extension).to_owned(),
            content: content.into(),
            previous: None,
            rules: None,
        }
    }

    /// Sets the content that is being replaced.
    #[must_use]
    pub fn replacing(self, previous: impl Into<String>) -> Self {
        Self { previous: Some(previous.into()), ..self }
    }

    /// Sets the rules.
    #[must_use]
    pub fn with_rules(self, rules: impl Into<String>) -> Self {
        Self { rules: Some(rules.into()), ..self }
    }
}

impl Finding {
    /// Creates an error for the key `path`, which is empty for the whole content.
    pub fn error(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self { is_error: true, path: path.into(), line: None, message: message.into() }
    }

    /// Creates a warning, which never refuses a publish.
    pub fn warning(path: impl Into<String>, message: impl Into<String>) -> Self {
        Self { is_error: false, ..Self::error(path, message) }
    }

    /// Sets the line, counted from 1.
    #[must_use]
    pub fn at_line(self, line: usize) -> Self {
        Self { line: u32::try_from(line).ok(), ..self }
    }
}

/// Adapts a [`ConfigValidator`] to the component's exports.
#[doc(hidden)]
#[derive(Debug)]
pub struct Plugin<T>(PhantomData<T>);

impl<T: ConfigValidator> about::exports::muster::plugin::about::Guest for Plugin<T> {
    fn describe() -> Descriptor {
        T::describe()
    }

    fn validate(settings: Vec<(String, String)>) -> Vec<Problem> {
        T::validate(&settings.into())
    }
}

impl<T: ConfigValidator> validator::exports::muster::plugin::validator::Guest for Plugin<T> {
    fn inspect(change: Change, settings: Vec<(String, String)>) -> Result<Vec<Finding>, Fault> {
        T::inspect(&change, &settings.into())
    }
}

/// Exports a [`ConfigValidator`] type as the crate's component. In a native build, only checks that the type
/// implements the trait.
#[macro_export]
macro_rules! export_config_validator {
    ($validator:ty) => {
        const _: () = {
            #[allow(dead_code, reason = "native builds export nothing")]
            type Exported = $crate::config_validator::Plugin<$validator>;
            $crate::export_part!(about, Exported);
            $crate::export_part!(validator, Exported);
        };
    };
}
