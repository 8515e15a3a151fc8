//! The namespaces of a node, and the rule by which a command-line argument selects one.

use crate::node_api::NodeClient;
use crate::{Failure, eprint_line};
use muster_api::namespaces::{ListNamespaces, Namespace};
use muster_base::escape;
use muster_core::config::canonical_namespace;
use muster_core::ids::PUBLIC;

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
            eprint_line(&format!(
                "muster: using the namespace with the ID {id}, which is also the name of {}",
                ids()
            ));
            Ok(Some(by_id))
        }
        (None, [by_name]) => Ok(Some(*by_name)),
        (None, _) => Err(Failure::failed(format!(
            "several namespaces are named {argument:?}; pass one of their IDs: {}",
            ids()
        ))),
    }
}

/// Returns the ID of the namespace that `argument` selects. A namespace need not be created before it is used, so
/// an unknown argument is an ID.
///
/// # Errors
/// See [`select`].
pub async fn resolve(server: &NodeClient, argument: &str) -> Result<String, Failure> {
    if canonical_namespace(argument) == PUBLIC {
        return Ok(argument.to_owned());
    }
    // An ID must work for a caller who cannot list namespaces. The command's own request reports other errors.
    let Ok(namespaces) = server.call(&ListNamespaces {}).await else {
        eprint_line(&format!("muster: cannot list the namespaces, so {argument:?} is taken as an ID"));
        return Ok(argument.to_owned());
    };
    let by_name = select(&namespaces.data, argument)?.filter(|one| one.id != canonical_namespace(argument));
    Ok(by_name.map_or(argument, |one| one.id.as_str()).to_owned())
}

/// Returns whether the namespace `id` is known not to exist.
pub async fn is_missing(server: &NodeClient, id: &str) -> bool {
    let id = canonical_namespace(id);
    id != PUBLIC
        && server.call(&ListNamespaces {}).await.is_ok_and(|all| all.data.iter().all(|one| one.id != id))
}

/// Warns before a write to the namespace `id` if it is known not to exist, and names the one that was probably meant.
pub async fn warn_if_missing(server: &NodeClient, id: &str) {
    let id = canonical_namespace(id);
    if id == PUBLIC {
        return;
    }
    // The command's own request reports errors.
    let Ok(all) = server.call(&ListNamespaces {}).await else { return };
    if all.data.iter().any(|one| one.id == id) {
        return;
    }
    let is_similar = |one: &&Namespace| one.name.eq_ignore_ascii_case(id) || one.id.eq_ignore_ascii_case(id);
    let advice = match all.data.iter().find(is_similar) {
        Some(one) => format!("did you mean the ID {}?", one.id),
        None => "see `muster namespace list`".to_owned(),
    };
    eprint_line(&escape::line(&format!(
        "muster: no namespace has the ID {id} yet, so it starts empty; {advice}"
    )));
}
