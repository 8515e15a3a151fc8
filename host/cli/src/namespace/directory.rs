//! The namespaces of a node, and the rule by which a command-line argument selects one.

use crate::eprint_line;
use crate::node_api::NodeClient;
use http::Method;
use hyper::body::Bytes;
use muster_core::config::canonical_namespace;
use muster_core::ids::PUBLIC;
use serde::Deserialize;
use serde_json::Value;

pub(super) const PATH: &str = "/v3/admin/core/namespace";

/// A namespace that was created or is in use.
#[derive(Debug, Default, Deserialize)]
pub(crate) struct ListedNamespace {
    #[serde(rename = "namespace")]
    pub id: String,
    #[serde(rename = "namespaceShowName")]
    pub name: String,
    #[serde(rename = "namespaceDesc")]
    pub description: Option<String>,
    #[serde(rename = "configCount")]
    pub config_count: u64,
}

/// Returns the namespaces that the caller may see, with the node's response.
pub(super) async fn fetch(server: &NodeClient) -> Result<(Vec<ListedNamespace>, Value), String> {
    let response = server.request(Method::GET, &format!("{PATH}/list"), Bytes::new()).await?;
    let namespaces = Vec::<ListedNamespace>::deserialize(&response)
        .map_err(|error| format!("{}: unexpected response: {error}", server.url))?;
    Ok((namespaces, response))
}

/// Returns the namespace with the ID `argument`, or else the one with that name.
///
/// # Errors
/// Fails if it is no ID, but the name of several namespaces.
pub(crate) fn select<'a>(
    namespaces: &'a [ListedNamespace],
    argument: &str,
) -> Result<Option<&'a ListedNamespace>, String> {
    let id = canonical_namespace(argument);
    let named: Vec<_> = namespaces.iter().filter(|one| one.name == argument && one.id != id).collect();
    let ids = || named.iter().map(|one| one.id.as_str()).collect::<Vec<_>>().join(", ");
    match (namespaces.iter().find(|one| one.id == id), &named[..]) {
        (by_id, []) => Ok(by_id),
        (Some(by_id), _) => {
            // An application that was given a name instead of an ID creates such a namespace.
            eprint_line(&format!(
                "muster: using the namespace with the ID {id}, which is also the name of {}",
                ids()
            ));
            Ok(Some(by_id))
        }
        (None, [by_name]) => Ok(Some(*by_name)),
        (None, _) => {
            Err(format!("several namespaces are named {argument:?}; pass one of their IDs: {}", ids()))
        }
    }
}

/// Returns the ID of the namespace that `argument` selects. A namespace need not be created before it is used, so
/// an unknown argument is an ID.
///
/// # Errors
/// See [`select`].
pub(crate) async fn resolve(server: &NodeClient, argument: &str) -> Result<String, String> {
    if canonical_namespace(argument) == PUBLIC {
        return Ok(argument.to_owned());
    }
    // An ID must work for a caller who cannot list namespaces. The command's own request reports other errors.
    let Ok((namespaces, _)) = fetch(server).await else {
        eprint_line(&format!("muster: cannot list the namespaces, so {argument:?} is taken as an ID"));
        return Ok(argument.to_owned());
    };
    let by_name = select(&namespaces, argument)?.filter(|one| one.id != canonical_namespace(argument));
    Ok(by_name.map_or(argument, |one| one.id.as_str()).to_owned())
}

/// Returns whether the namespace `id` is known not to exist.
pub(crate) async fn is_missing(server: &NodeClient, id: &str) -> bool {
    let id = canonical_namespace(id);
    id != PUBLIC && fetch(server).await.is_ok_and(|(namespaces, _)| namespaces.iter().all(|one| one.id != id))
}
