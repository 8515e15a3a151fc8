//! `--clients`: lists who still uses the source.

use super::arguments::ImportArgs;
use super::namespaces;
use crate::source::{Record, Selection, Server, ServerOptions, ServiceName, Source};
use muster_api::naming::format_address;
use muster_command::Failure;
use muster_command::columns::with_header;
use serde_json::{Value, json};

const COLUMNS: [&str; 3] = ["kind", "address", "name"];
const NOTE: &str =
    "Clients that only read over HTTP, such as 1.x consumers, are not listed: see Nacos's access log.";

/// Prints the providers of the source, and the connections of each of its servers. Fails if one cannot be read.
pub(super) async fn list(arguments: &ImportArgs) -> Result<(), Failure> {
    let options = arguments.server_options()?;
    let source = Source::Server(Server::connect(options.clone()).await?);
    let selection = arguments.selection(namespaces::resolve(&source, &arguments.namespace).await?);
    let mut records = source.read(Selection { configs: false, access: false, ..selection });
    let (mut rows, mut unread) = (Vec::new(), Vec::new());
    while let Some(record) = records.next().await? {
        if let Record::Instance(instance) = record {
            let ServiceName { namespace, group, name } = instance.service;
            let kind = if instance.ephemeral { "provider" } else { "persistent instance" };
            rows.push([
                kind.into(),
                format_address(&instance.ip, instance.port),
                format!("{namespace}/{group}/{name}"),
            ]);
        }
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
