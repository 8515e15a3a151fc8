//! Sends a publish or a deletion with its condition and comment.

use crate::node_api::{AdminRequest, NodeClient};
use crate::{Failure, warn};
use http::HeaderMap;
use muster_api::codes::ENCRYPTION_KEY_MISSING;
use muster_api::common::ConfigParams;
use muster_api::configs::{
    ConfigState, ConfigTerms, ConfigVersion, DeleteConfig, GetConfigState, PublishConfig, RemoveConfig,
    WriteConfig,
};

/// The expected MD5 of a configuration that must not exist.
pub(super) const ABSENT: &str = "none";

/// Explains a change in the history.
#[derive(Debug, clap::Args)]
pub(crate) struct CommentArgs {
    /// Reason for the change, shown in the history: one line of at most 500 characters
    #[arg(long, value_name = "TEXT")]
    comment: Option<String>,
}

impl CommentArgs {
    pub(super) fn terms(&self) -> ConfigTerms {
        let comment = self.comment.clone().filter(|comment| !comment.trim().is_empty());
        ConfigTerms { comment, ..ConfigTerms::default() }
    }
}

/// Selects between a publish and a proposal.
#[derive(Debug, clap::Args)]
pub(crate) struct PublishArgs {
    #[command(flatten)]
    comment: CommentArgs,
    /// Propose the change for approval, with this note, instead of publishing it
    #[arg(long, value_name = "NOTE", conflicts_with = "comment")]
    pub(super) propose: Option<String>,
}

impl PublishArgs {
    pub(super) fn terms(&self) -> ConfigTerms {
        let terms = self.comment.terms();
        ConfigTerms { comment: self.propose.clone().or(terms.comment), ..terms }
    }
}

/// Returns the state of a configuration after every acknowledged write, also through a member that lags. A
/// secret whose key is lost has no content.
pub(super) async fn read_state(
    server: &NodeClient,
    config: ConfigParams,
) -> Result<ConfigState<'static>, Failure> {
    let mut request = GetConfigState { config, version: None, consistency: Some("strong".into()) };
    match server.call(&request).await {
        // No version has this name, so the node reads no content.
        Err(failure) if failure.error.has_code(ENCRYPTION_KEY_MISSING) => {
            request.version = Some(ABSENT.into())
        }
        result => return Ok(result?.data),
    }
    Ok(server.call(&request).await?.data)
}

/// Describes the clients that a write of the version for all clients has reached.
pub(super) async fn reached_clients(server: &NodeClient, config: ConfigParams) -> String {
    // No version has this name, so the node reads no content.
    let request = GetConfigState { config, version: Some(ABSENT.into()), consistency: Some("strong".into()) };
    let versions = match server.call(&request).await {
        Ok(state) => state.data.versions,
        Err(reason) => {
            warn(format!("cannot check for beta releases: {reason}"));
            return "all clients outside beta releases".into();
        }
    };
    let betas: Vec<_> =
        versions.into_iter().map(|version| version.name).filter(|name| !name.is_empty()).collect();
    if betas.is_empty() {
        return "all clients".into();
    }
    let noun = if betas.len() == 1 { "release" } else { "releases" };
    format!("all clients except those of the beta {noun} {}", muster_base::escape::line(&betas.join(", ")))
}

/// Returns the version for all clients.
pub(super) fn formal<'s>(state: &'s ConfigState<'_>) -> Option<&'s ConfigVersion> {
    state.versions.iter().find(|version| version.name.is_empty())
}

/// Publishes, and returns the headers with the node's warnings.
pub(super) async fn publish(
    server: &NodeClient,
    mut publish: PublishConfig,
    terms: ConfigTerms,
) -> Result<HeaderMap, Failure> {
    publish.skip_identical = Some(true);
    if has_terms(&terms) {
        return Ok(server.call(&WriteConfig { publish, terms }).await?.headers);
    }
    // Nacos's route reads these from the headers.
    let headers = [("casMd5", publish.cas_md5.take()), ("betaIps", publish.beta_ips.take())];
    let headers = headers.into_iter().filter_map(|(name, text)| Some((name, text?)));
    let add_headers = |request| {
        headers.fold(request, |request: AdminRequest, (name, text)| request.with_header(name, text))
    };
    Ok(server.send(&publish, add_headers).await?.headers)
}

/// Deletes the version for all clients.
pub(super) async fn remove(
    server: &NodeClient,
    config: ConfigParams,
    terms: ConfigTerms,
) -> Result<(), Failure> {
    if has_terms(&terms) {
        server.call(&RemoveConfig { config, gray_name: None, terms }).await?;
    } else {
        server.call(&DeleteConfig { config, gray_name: None, must_exist: false, purge: false }).await?;
    }
    Ok(())
}

const fn has_terms(terms: &ConfigTerms) -> bool {
    terms.comment.is_some() || terms.expected_md5.is_some()
}
