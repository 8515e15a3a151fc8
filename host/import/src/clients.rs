//! `--clients`: lists who still uses the source.

use super::arguments::ImportArgs;
use super::entry::Kind;
use super::namespaces;
use super::services::{self, PartId};
use crate::source::{Record, Selection, Server, ServerOptions, ServiceName, Source};
use muster_api::naming::format_address;
use muster_base::escape;
use muster_command::columns::with_header;
use muster_command::node_api::NodeClient;
use muster_command::{Failure, eprint_line};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const COLUMNS: [&str; 3] = ["kind", "address", "name"];
const NOTE: &str =
    "Clients that only read over HTTP, such as 1.x consumers, are not listed: see Nacos's access log.";

fn row(kind: &str, address: String, service: &ServiceName) -> [String; 3] {
    [kind.into(), address, format!("{}/{}/{}", service.namespace, service.group, service.name)]
}

/// Removes the persistent instances that Muster has: they are stored data, and nothing is left to move.
async fn omit_imported(
    server: &NodeClient,
    persistent: &mut BTreeMap<ServiceName, BTreeSet<PartId>>,
) -> Result<(), Failure> {
    for (service, ids) in persistent {
        let imported = services::existing(server, service, ids).await?;
        ids.retain(|id| !imported.contains(id));
    }
    Ok(())
}

/// Prints the providers of the source, and the connections of each of its servers.
/// Fails if one cannot be read.
pub(super) async fn list(arguments: &ImportArgs) -> Result<(), Failure> {
    let options = arguments.server_options()?;
    let source = Source::Server(Server::connect(options.clone()).await?);
    let selection = arguments.selection(namespaces::resolve(&source, &arguments.namespace).await?);
    let mut records = source.read(Selection { configs: false, access: false, ..selection });
    let mut rows = Vec::new();
    let mut unread = Vec::new();
    let mut persistent = BTreeMap::<_, BTreeSet<_>>::new();
    while let Some(record) = records.next().await? {
        let Record::Instance(instance) = record else { continue };
        let address = format_address(&instance.ip, instance.port);
        if instance.ephemeral {
            rows.push(row("provider", address, &instance.service));
        } else {
            persistent.entry(instance.service).or_default().insert((Kind::Instance, address));
        }
    }
    if let Err(failure) = omit_imported(&arguments.server, &mut persistent).await {
        eprint_line(&escape::line(&format!(
            "muster: cannot tell which persistent instances Muster has: {failure}"
        )));
    }
    for (service, ids) in persistent {
        rows.extend(ids.into_iter().map(|(_, address)| row("persistent instance", address, &service)));
    }
    for url in &options.urls {
        let server = Server::connect(ServerOptions { urls: vec![url.clone()], ..options.clone() });
        match async { server.await?.connections().await }.await {
            Ok(connections) => rows.extend(connections.into_iter().map(|one| {
                [format!("{} connection", one.module), one.ip, format!("{} ({})", one.app, one.sdk)]
            })),
            Err(error) => unread.push(format!("the connections of {url} are not known: {error}")),
        }
    }
    rows.sort();
    let clients: Value =
        rows.iter().map(|row| Value::from_iter(COLUMNS.into_iter().zip(row.clone()))).collect();
    let text = format!("{}\n\n{NOTE}", with_header(&COLUMNS, rows.iter().map(|row| row.to_vec())));
    arguments.output.show(&json!({ "clients": clients, "unread": unread }), &text)?;
    if unread.is_empty() { Ok(()) } else { Err(Failure::Failed(unread.join("\n"))) }
}
