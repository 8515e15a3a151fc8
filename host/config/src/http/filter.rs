//! The criteria by which people look for configurations.

use super::search::check_term;
use muster_api::configs::ConfigFilterParams;
use muster_core::config::{ConfigKey, ConfigType, ConfigVersion, WildcardPattern, canonical_namespace};
use muster_core::model::validate;
use muster_protocols::http::error::ApiError;

/// Maximum number of words in a search, each of which is looked for in every configuration.
const MAX_WORDS: usize = 64;

/// Exact criteria, and words to look for.
#[derive(Clone, Debug)]
pub(super) struct ConfigFilter {
    pub(super) namespace: Option<String>,
    group: Option<String>,
    app: Option<String>,
    tag: Option<String>,
    kind: Option<ConfigType>,
    /// The search text in lower case.
    pub(super) term: String,
    words: Vec<(String, WildcardPattern)>,
}

/// Validates a namespace ID and returns its canonical form.
pub(super) fn namespace(text: &str) -> Result<String, ApiError> {
    validate::namespace(text)?;
    Ok(canonical_namespace(text).to_owned())
}

impl ConfigFilter {
    pub(super) fn parse(params: ConfigFilterParams) -> Result<Self, ApiError> {
        let term = check_term(params.q.as_deref().unwrap_or_default(), &["q"])?.to_lowercase();
        let words = term.split_whitespace().map(|word| (word.to_owned(), WildcardPattern::wildcard(word)));
        let words: Vec<_> = words.collect();
        let kind = params.kind.map(|name| {
            let names = || ConfigType::ALL.iter().map(|kind| kind.as_str()).collect::<Vec<_>>().join(", ");
            ConfigType::from_name(&name.0)
                .ok_or_else(|| ApiError::illegal(format!("type must be one of {}", names())))
        });
        Ok(Self {
            namespace: params.namespace_id.as_deref().map(namespace).transpose()?,
            group: params.group_name,
            app: params.app_name,
            tag: params.tag,
            kind: kind.transpose()?,
            term,
            words,
        })
    }

    /// Returns whether there is no criterion but the namespace.
    pub(super) fn selects_whole_namespaces(&self) -> bool {
        let Self { namespace: _, group, app, tag, kind, term, words: _ } = self;
        group.is_none() && app.is_none() && tag.is_none() && kind.is_none() && term.is_empty()
    }

    /// Returns whether a configuration meets the exact criteria.
    pub(super) fn selects(&self, key: &ConfigKey, version: &ConfigVersion) -> bool {
        self.namespace.as_ref().is_none_or(|namespace| namespace == key.namespace())
            && self.group.as_ref().is_none_or(|group| group == key.group())
            && self.app.as_ref().is_none_or(|app| **app == *version.app)
            && self.tag.as_ref().is_none_or(|tag| version.tags().iter().any(|other| **other == **tag))
            && self.kind.is_none_or(|kind| kind == version.kind)
    }

    /// Returns whether every word is found in a name, the application, a tag or the description.
    /// A longer text than [`MAX_WORDS`] can only be part of a content.
    pub(super) fn is_named(&self, key: &ConfigKey, version: &ConfigVersion) -> bool {
        if self.words.is_empty() || self.words.len() > MAX_WORDS {
            return self.words.is_empty();
        }
        let labels = version.tags().iter().map(|tag| &**tag).chain(description(version));
        let texts = [key.data_id(), key.group(), &version.app].into_iter().chain(labels);
        let texts: Vec<_> = texts.map(str::to_lowercase).collect();
        let is_found = |(word, pattern): &(String, WildcardPattern)| {
            texts.iter().any(|text| text.contains(word) || pattern.matches(text))
        };
        self.words.iter().all(is_found)
    }
}

/// Returns the description of `version`, unless it is empty.
pub(super) fn description(version: &ConfigVersion) -> Option<&str> {
    version.annotations.as_ref()?.description.as_deref().filter(|text| !text.is_empty())
}
