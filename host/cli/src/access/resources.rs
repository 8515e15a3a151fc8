//! The namespace in a permission's resource. Only its ID matches, but consoles show its name.

use crate::node_api::NodeClient;
use crate::{Failure, warn};
use muster_api::namespaces::Namespace;
use muster_command::namespaces::{self, describe_missing};
use muster_core::base::ids::PUBLIC;
use muster_core::config::canonical_namespace;

/// Returns the one namespace that `resource` names, with the text before and after it.
fn split(resource: &str) -> Option<[&str; 3]> {
    const GLOBAL: &str = "namespaces/";
    let resource = resource.trim();
    let parts = match resource.strip_prefix(GLOBAL) {
        Some(namespace) => [GLOBAL, namespace, ""],
        None => resource.find(':').map(|at| ["", &resource[..at], &resource[at..]])?,
    };
    (!parts[1].contains(['*', '/']) && canonical_namespace(parts[1]) != PUBLIC).then_some(parts)
}

/// Returns the namespaces unless one has the ID `id`, or the caller may not list them.
async fn namespaces_without(server: &NodeClient, id: &str) -> Result<Option<Vec<Namespace>>, Failure> {
    let all = namespaces::list(server, id).await?;
    if all.is_none() {
        warn(format!("you may not list the namespaces, so {id:?} is taken as an ID"));
    }
    Ok(all.filter(|all| all.iter().all(|one| one.id != id)))
}

fn replace_name([before, name, after]: [&str; 3], all: &[Namespace]) -> Vec<String> {
    all.iter().filter(|one| one.name == name).map(|one| format!("{before}{}{after}", one.id)).collect()
}

/// Returns what `resource` may mean, if it has the name of a namespace in place of an ID.
pub(super) async fn with_ids(server: &NodeClient, resource: &str) -> Result<Vec<String>, Failure> {
    let Some(parts) = split(resource) else { return Ok(Vec::new()) };
    Ok(replace_name(parts, &namespaces_without(server, parts[1]).await?.unwrap_or_default()))
}

/// Refuses a resource with a namespace's name. An unknown namespace may be created later, so it only warns.
pub(super) async fn check_namespace(server: &NodeClient, resource: &str) -> Result<(), Failure> {
    let Some(parts @ [_, namespace, _]) = split(resource) else { return Ok(()) };
    let Some(all) = namespaces_without(server, namespace).await? else { return Ok(()) };
    let meant = replace_name(parts, &all);
    if meant.is_empty() {
        warn(describe_missing(&all, namespace));
        return Ok(());
    }
    Err(Failure::failed(format!(
        "{resource} would grant nothing, because {namespace} is the name of a namespace; use its ID: {}",
        meant.join(" or ")
    )))
}
