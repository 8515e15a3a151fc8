//! The outcome of a call to a provider.

use muster_api::access::ProviderTestStep;
use muster_base::escape;
use muster_core::access::Provider;
use muster_core::base::text::truncate_chars;
use ring::digest::{SHA256, digest};

/// Maximum length of a text from a provider that a message quotes.
const MAX_QUOTED_CHARS: usize = 300;

/// A person whom a provider has authenticated.
#[derive(Debug)]
pub(crate) struct Person {
    pub(crate) provider: Provider,
    /// The result of [`Provider::account`].
    pub(crate) account: String,
    /// The provider's identifier, which a rename does not change.
    pub(crate) id: String,
    /// Other names in the directory, in lower case.
    pub(crate) aliases: Vec<String>,
    /// As the provider names them, without a prefix.
    pub(crate) groups: Vec<String>,
    /// The `cn` of each LDAP group that has a role under it, if no other group has the same.
    pub(crate) short_names: Vec<String>,
    /// Names of the person's groups that another group has too.
    pub(crate) ambiguous: Vec<String>,
}

impl Person {
    /// Returns `None` if the name is invalid.
    /// Leaves out the groups that can have no role because of their names.
    pub(super) fn new(provider: Provider, name: &str, id: &str, mut groups: Vec<String>) -> Option<Self> {
        groups.retain(|group| provider.group(group).is_some());
        groups.sort();
        let id = identifier(provider, id);
        let (aliases, short_names, ambiguous) = Default::default();
        Some(Self { provider, account: provider.account(name)?, id, aliases, groups, short_names, ambiguous })
    }
}

/// Returns a provider's identifier in a form that a logout takes in place of a name.
pub(super) fn identifier(provider: Provider, id: &str) -> String {
    if provider.account(id).is_some() { id.into() } else { hex::encode(digest(&SHA256, id.as_bytes())) }
}

/// Why a provider authenticated nobody. The texts contain no secret.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ProviderError {
    /// The provider works, but this login is not valid.
    #[error("{0}")]
    Refused(String),
    /// The provider is down, or the settings do not fit it.
    #[error("{0}")]
    Unavailable(String),
}

/// Makes a provider's text fit for a message.
pub(crate) fn quote(text: &impl ToString) -> String {
    escape::line(truncate_chars(&text.to_string(), MAX_QUOTED_CHARS)).into_owned()
}

/// The progress of a call, for `muster access test`.
#[derive(Default)]
pub(crate) struct Steps {
    passed: Vec<ProviderTestStep>,
    current: &'static str,
}

impl Steps {
    pub(crate) const fn begin(&mut self, name: &'static str) {
        self.current = name;
    }

    pub(crate) fn pass(&mut self, detail: impl Into<String>) {
        self.passed.push(ProviderTestStep { name: self.current.into(), ok: true, detail: detail.into() });
    }

    /// Returns the steps, with `failure` as the result of the current one.
    pub(crate) fn finish(mut self, failure: Option<String>) -> Vec<ProviderTestStep> {
        self.passed.extend(failure.map(|detail| ProviderTestStep {
            name: self.current.into(),
            ok: false,
            detail,
        }));
        self.passed
    }
}
