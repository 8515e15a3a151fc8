//! `list`: the query of a service, against a bare server that returns constant bytes of the same size.

use crate::Context;
use crate::load::{self, Client, request};
use crate::node::{self, Site};
use crate::process::Server;
use crate::report::Goal;
use bytes::Bytes;
use std::ffi::OsStr;
use std::sync::Arc;

/// As `--only` names it.
pub(crate) const NAME: &str = "list";
/// Instances of the services that are queried, and the goal.
const SIZES: [(usize, f64); 3] = [(10, 0.85), (100, 0.9), (1_000, 0.9)];
/// Clients of this benchmark send no beats.
pub(crate) const METADATA: &str = r#"{"version":"1.4.2","zone":"az-1","preserved.heart.beat.timeout":"3600000","preserved.ip.delete.timeout":"7200000"}"#;

/// Runs it.
///
/// # Errors
/// A server does not start, or answers what it should not.
pub(crate) fn run(context: &mut Context) -> anyhow::Result<()> {
    let runtime = load::runtime()?;
    let site = Site::new(&context.binary)?;
    let node = site.start()?;
    let folder = tempfile::tempdir()?;
    let subscriber = std::net::UdpSocket::bind("127.0.0.1:0")?;
    for (size, goal) in SIZES {
        let service = node::service(size);
        let register: Arc<[Bytes]> = (0..size).map(|i| node::register(&service, i, 1, METADATA)).collect();
        runtime.block_on(async {
            Client::connect(node.id(), node.address, register, 4).await?.each_once().await
        })?;
        let newer = |api| request("GET", &format!("/nacos/{api}/ns/instance/list?serviceName=orders-{size}"));
        let mut questions = vec![
            ("", node::list(&service)),
            (", one cluster", node::list_of(&service, "DEFAULT", false, 0)),
            (", healthy only", node::list_of(&service, "", true, 0)),
        ];
        if size == 100 {
            let subscribing = node::list_of(&service, "", false, subscriber.local_addr()?.port());
            questions.extend([
                (", subscribing", subscribing),
                (", v2", newer("v2")),
                (", v3", newer("v3/client")),
            ]);
        }
        for (asked, query) in questions {
            let body = runtime.block_on(load::fetch(node.address, &query))?;
            let found = String::from_utf8_lossy(&body).matches("\"instanceId\"").count();
            anyhow::ensure!(found == size, "{found} of {size} instances in the list{asked}");
            let file = folder.path().join(size.to_string());
            std::fs::write(&file, &body)?;
            let bare = Server::ourselves(&[OsStr::new("serve-baseline"), file.as_os_str()])?;
            let connections = context.shape.connections;
            let requests: Arc<[Bytes]> = [query].into();
            let connect = |server: &Server| {
                runtime.block_on(Client::connect(server.id(), server.address, requests.clone(), connections))
            };
            let paired = load::paired(&runtime, context.shape, &mut connect(&bare)?, &mut connect(&node)?)?;
            let name = format!("list of {size}{asked} ({} bytes) / bare hyper", body.len());
            context.report.add_rate(NAME, name, &paired, Goal::AtLeast(goal))?;
        }
    }
    Ok(())
}
