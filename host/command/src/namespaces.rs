//! The namespaces of a node, and the rule by which a command-line argument selects one.

use crate::node_api::NodeClient;
use crate::node_error::NodeError;
use crate::{Failure, warn};
use muster_api::namespaces::{ListNamespaces, Namespace};
use muster_core::base::ids::PUBLIC;
use muster_core::config::canonical_namespace;
use muster_settings::nearest;

/// Returns the namespace with the ID `argument`, or else the one with that name.
///
/// # Errors
/// Fails if it is no ID, but the name of several namespaces.
pub fn select<'a>(namespaces: &'a [Namespace], argument: &str) -> Result<Option<&'a Namespace>, Failure> {
    let id = canonical_namespace(argument);
    let named: Vec<_> = namespaces.iter().filter(|one| one.name == argument && one.id != id).collect();
    let ids = || named.iter().map(|one| one.id.as_str()).collect::<Vec<_>>().join(", ");
    match (namespaces.iter().find(|one| one.id == id), &named[..]) {
        (by_id, []) => Ok(by_id),
        (Some(by_id), _) => {
            // An application that was given a name instead of an ID creates such a namespace.
            warn(format!("using the namespace with the ID {id}, which is also the name of {}", ids()));
            Ok(Some(by_id))
        }
        (None, [by_name]) => Ok(Some(*by_name)),
        (None, _) => Err(Failure::failed(format!(
            "several namespaces are named {argument:?}; pass one of their IDs: {}",
            ids()
        ))),
    }
}

/// Returns the namespaces in which to look up `argument`, or `None` if the caller may not list them.
///
/// # Errors
/// Fails if the request does for another reason.
pub async fn list(server: &NodeClient, argument: &str) -> Result<Option<Vec<Namespace>>, Failure> {
    match server.call(&ListNamespaces {}).await {
        Ok(namespaces) => Ok(Some(namespaces.data)),
        Err(failure) if failure.error.is_denied() || matches!(*failure.error, NodeError::Local(_)) => {
            Ok(None)
        }
        Err(mut failure) => {
            failure.hint +=
                &format!("\ncannot look up the namespace {argument:?}; try again once the node responds");
            Err(failure.into())
        }
    }
}

/// Returns the ID of the namespace that `argument` selects.
/// A namespace need not be created before it is used, so an unknown argument is an ID, with a warning.
///
/// # Errors
/// See [`list`] and [`select`]. If a name were taken as an ID, a write would create another namespace.
pub async fn resolve(server: &NodeClient, argument: &str) -> Result<String, Failure> {
    if canonical_namespace(argument) == PUBLIC {
        return Ok(argument.to_owned());
    }
    id_among(list(server, argument).await?, argument)
}

/// Like [`resolve`], but takes `argument` as an ID if the namespaces cannot be listed. This suits an undo and
/// a wait, which create nothing, and fail if their object is not there.
///
/// # Errors
/// See [`select`].
pub async fn resolve_or_assume_id(server: &NodeClient, argument: &str) -> Result<String, Failure> {
    if canonical_namespace(argument) == PUBLIC {
        return Ok(argument.to_owned());
    }
    id_among(list(server, argument).await.unwrap_or_default(), argument)
}

fn id_among(namespaces: Option<Vec<Namespace>>, argument: &str) -> Result<String, Failure> {
    // An ID must work for a caller who may not list namespaces.
    let Some(namespaces) = namespaces else {
        warn(format!("cannot list the namespaces, so {argument:?} is taken as an ID"));
        return Ok(argument.to_owned());
    };
    match select(&namespaces, argument)? {
        Some(found) => Ok(found.id.clone()),
        None => {
            warn(describe_missing(&namespaces, argument));
            Ok(argument.to_owned())
        }
    }
}

/// Returns [`describe_missing`] if the node lists no namespace `id`.
///
/// # Errors
/// See [`list`].
pub async fn missing(server: &NodeClient, id: &str) -> Result<Option<String>, Failure> {
    let id = canonical_namespace(id);
    if id == PUBLIC {
        return Ok(None);
    }
    let others = list(server, id).await?.filter(|all| all.iter().all(|one| one.id != id));
    Ok(others.map(|all| describe_missing(&all, id)))
}

/// Says that `id` is not among `namespaces`, and names the one that was probably meant.
pub fn describe_missing(namespaces: &[Namespace], id: &str) -> String {
    let spellings: Vec<_> = namespaces
        .iter()
        .flat_map(|one| [&one.id, &one.name].map(|text| (text.to_lowercase(), &one.id)))
        .collect();
    let similar = nearest(id, &spellings.iter().map(|(text, _)| text.as_str()).collect::<Vec<_>>());
    let advice = match spellings.iter().find(|(text, _)| Some(text.as_str()) == similar) {
        Some((_, meant)) => format!("did you mean the ID {meant}?"),
        None => "see `muster namespace list`".to_owned(),
    };
    format!("no namespace that you may see has the ID {id}; {advice}")
}
