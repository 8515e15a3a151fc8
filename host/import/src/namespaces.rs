//! Resolves the arguments of `--namespace` among the namespaces of the source.

use crate::source::{Error, Record, Selection, Source};
use muster_api::namespaces::Namespace;
use muster_command::{Failure, namespaces::select};
use muster_core::base::ids::PUBLIC;
use muster_core::config::canonical_namespace;
use muster_core::model::validate;

/// Returns the IDs that `arguments` select.
pub(super) async fn resolve(source: &Source, arguments: &[String]) -> Result<Vec<String>, Failure> {
    if arguments.is_empty() {
        return Ok(Vec::new());
    }
    let known = read(source, Vec::new()).await?;
    let mut ids = Vec::new();
    for argument in arguments {
        let is_name =
            canonical_namespace(argument) != PUBLIC && known.iter().any(|one| one.name == *argument);
        let by_name =
            if is_name && !is_id(source, argument).await? { select(&known, argument)? } else { None };
        ids.push(by_name.map_or(argument, |one| &one.id).clone());
    }
    Ok(ids)
}

/// Returns whether the source has a namespace with this ID. Nacos does not list those that
/// were never created.
async fn is_id(source: &Source, text: &str) -> Result<bool, Error> {
    if validate::namespace(text).is_err() {
        return Ok(false);
    }
    match read(source, vec![text.to_owned()]).await {
        Err(Error::Options(_)) => Ok(false),
        result => Ok(!result?.is_empty()),
    }
}

/// Reads the namespaces with these IDs, or all, without their contents.
async fn read(source: &Source, namespaces: Vec<String>) -> Result<Vec<Namespace>, Error> {
    let selection =
        Selection { configs: false, naming: false, access: false, namespaces, ..Selection::default() };
    let mut records = source.read(selection);
    let mut found = Vec::new();
    while let Some(record) = records.next().await? {
        if let Record::Namespace(one) = record {
            found.push(Namespace { id: one.id, name: one.name, ..Namespace::default() });
        }
    }
    Ok(found)
}
