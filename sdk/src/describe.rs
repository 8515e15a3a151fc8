//! Builders for descriptors, settings and errors.

use crate::bindings::about::muster::plugin::types::{Descriptor, Fault, Kind, Problem, Setting};

impl Descriptor {
    /// Creates a descriptor without settings. `name` selects the plugin; `version` is its semantic version.
    pub fn new(name: &str, version: &str, summary: &str) -> Self {
        Self {
            name: name.to_owned(),
            version: version.to_owned(),
            summary: summary.to_owned(),
            settings: Vec::new(),
        }
    }

    /// Adds a setting.
    #[must_use]
    pub fn setting(mut self, setting: Setting) -> Self {
        self.settings.push(setting);
        self
    }
}

impl Setting {
    fn with_kind(key: &str, kind: Kind, summary: &str) -> Self {
        Self { key: key.to_owned(), kind, required: false, default: None, summary: summary.to_owned() }
    }

    /// Declares a text setting.
    pub fn text(key: &str, summary: &str) -> Self {
        Self::with_kind(key, Kind::Text, summary)
    }

    /// Declares an integer setting with inclusive bounds.
    pub fn integer(key: &str, min: i32, max: i32, summary: &str) -> Self {
        Self::with_kind(key, Kind::Integer((min, max)), summary)
    }

    /// Declares a setting that is `true` or `false`.
    pub fn boolean(key: &str, summary: &str) -> Self {
        Self::with_kind(key, Kind::Boolean, summary)
    }

    /// Declares a setting whose value is one of `choices`.
    pub fn choice(key: &str, choices: &[&str], summary: &str) -> Self {
        Self::with_kind(key, Kind::Choice(choices.iter().map(|&choice| choice.to_owned()).collect()), summary)
    }

    /// Declares a secret: text that the host never logs or returns.
    pub fn secret(key: &str, summary: &str) -> Self {
        Self::with_kind(key, Kind::Secret, summary)
    }

    /// Marks the setting as required.
    #[must_use]
    pub fn required(mut self) -> Self {
        self.required = true;
        self
    }

    /// Sets the value that the host passes if the setting is omitted.
    #[must_use]
    pub fn default(mut self, text: &str) -> Self {
        self.default = Some(text.to_owned());
        self
    }
}

impl Problem {
    /// Creates a validation error for the setting `key`. The message should say what is wrong and what is
    /// expected.
    pub fn new(key: &str, message: impl Into<String>) -> Self {
        Self { key: key.to_owned(), message: message.into() }
    }
}

impl From<Problem> for Fault {
    fn from(problem: Problem) -> Self {
        Self::BadSettings(problem)
    }
}

impl Fault {
    /// Creates a fault for an unexpected error in the plugin.
    pub fn internal(message: impl Into<String>) -> Self {
        Self::Internal(message.into())
    }
}
