//! Pushes and checks on a node whose hook never gets a response, against a node without a hook.

use super::guest::{Lateness, health_settings, register_checked};
use super::notify::{Audience, Topic};
use crate::check_target::{self, Protocol};
use crate::context::Context;
use crate::http1::fetch;
use crate::node::temp_dir;
use crate::report::Series;
use crate::requests;
use crate::stats::alternate;
use crate::wait::{eventually, with_timeout};
use tokio::net::TcpListener;
use tokio::task::JoinSet;

const INSTANCES_PER_SERVICE: usize = 100;

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let (services, subscribers, changes_per_round) = context.size((10, 100, 4), (1, 10, 1));
    let mut tasks = JoinSet::new();
    let port = check_target::listen(Protocol::Tcp, &mut tasks).await?.address.port();
    let endpoint = TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}/", endpoint.local_addr()?);
    let hook =
        format!("[[hook]]\nplugin = \"webhook\"\nbatch-delay = \"10ms\"\nsettings = {{ url = {url:?} }}\n");

    let dirs = [temp_dir()?, temp_dir()?];
    let mut nodes = Vec::new();
    for (dir, hook) in dirs.iter().zip([hook.as_str(), ""]) {
        let node = context.nodes.start(dir, &format!("{}{hook}", health_settings(1)))?;
        register_checked(&node, r#"{"type":"TCP"}"#, services, INSTANCES_PER_SERVICE, port).await?;
        nodes.push(node);
    }
    // This delivery is never answered. Later ones wait in the listen queue.
    let event = |number: usize| requests::publish("event", &number.to_string());
    fetch(nodes[0].http, &event(0)).await?;
    let _delivery = with_timeout("a delivery", async { Ok(endpoint.accept().await?) }).await?;

    let (mut audiences, mut before) = (Vec::new(), Vec::new());
    for node in &nodes {
        audiences.push((
            node,
            with_timeout("subscribers", Audience::connect(node, Topic::Service, subscribers)).await?,
        ));
        before.push(Lateness::scrape(node).await?);
    }
    let events = std::cell::Cell::new(0);
    let times = alternate(&mut audiences, context.rounds * changes_per_round, async |(node, audience)| {
        events.set(events.get() + 1);
        fetch(node.http, &event(events.get())).await?;
        with_timeout("pushes", audience.change()).await
    })
    .await?;
    let [slow, none] = [0, 1].map(|side| Series::new(times[side].clone(), "ms"));
    let name = format!("one change to {subscribers} subscribers, with a hook that hangs");
    context.report.compare(&name, &slow, &[("no hook", none)])?;
    for ((node, before), name) in nodes.iter().zip(&before).zip(["a hook that hangs", "no hook"]) {
        eventually("a check", async || Ok(Lateness::scrape(node).await?.checks() > before.checks())).await?;
        let on_time = Lateness::scrape(node).await?.since(before).percent_on_time();
        context.report.add(&format!("checks started within 100 ms, with {name}"), on_time, "%")?;
    }
    Ok(())
}
