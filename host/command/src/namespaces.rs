//! The namespaces of a node, and the rule by which a command-line argument selects one.

use crate::node_api::NodeClient;
use crate::{Failure, warn};
use muster_api::namespaces::{ListNamespaces, Namespace};
use muster_core::config::canonical_namespace;
use muster_core::ids::PUBLIC;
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

/// Returns the ID of the namespace that `argument` selects.
/// A namespace need not be created before it is used, so an unknown argument is an ID, with a warning.
///
/// # Errors
/// See [`select`].
pub async fn resolve(server: &NodeClient, argument: &str) -> Result<String, Failure> {
    if canonical_namespace(argument) == PUBLIC {
        return Ok(argument.to_owned());
    }
    // An ID must work for a caller who cannot list namespaces.
    // The command's own request reports other errors.
    let Ok(namespaces) = server.call(&ListNamespaces {}).await else {
        warn(format!("cannot list the namespaces, so {argument:?} is taken as an ID"));
        return Ok(argument.to_owned());
    };
    match select(&namespaces.data, argument)? {
        Some(found) => Ok(found.id.clone()),
        None => {
            warn(describe_missing(&namespaces.data, argument));
            Ok(argument.to_owned())
        }
    }
}

/// Returns [`describe_missing`] if the node lists no namespace `id`.
/// The command's own request reports errors.
pub async fn missing(server: &NodeClient, id: &str) -> Option<String> {
    let id = Some(canonical_namespace(id)).filter(|id| *id != PUBLIC)?;
    let all = server.call(&ListNamespaces {}).await.ok()?.data;
    all.iter().all(|one| one.id != id).then(|| describe_missing(&all, id))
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
