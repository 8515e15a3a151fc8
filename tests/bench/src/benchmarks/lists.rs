//! CPU time of everyday lists and searches at ten times the usual amount of data, against the usual amount.

use crate::context::Context;
use crate::load::{Load, Protocol};
use crate::node::temp_dir;
use crate::process::Server;
use crate::report::{Series, grouped};
use crate::requests::{self, lasting_metadata, request};
use crate::stats::alternate;
use std::time::Duration;

const GROWTH: usize = 10;
const INSTANCES_PER_SERVICE: usize = 3;

/// Name, path below `/nacos`, and text at the start of the response.
type Operation = (&'static str, &'static str, &'static str);

#[rustfmt::skip]
const SERVICES: &[Operation] = &[
    ("catalog page", "/v1/ns/catalog/services?hasIpCount=true&pageNo=3&pageSize=20", "orders-"),
    ("page of names", "/v1/ns/service/list?pageNo=3&pageSize=20", "orders-"),
    ("v3 page with instances", "/v3/admin/ns/service/list?withInstances=true&pageNo=3&pageSize=20", "orders-"),
    ("page of an empty namespace", "/v1/ns/catalog/services?namespaceId=empty", r#""count":0"#),
    ("search by name", "/v1/ns/catalog/services?serviceNameParam=orders-7", "orders-7"),
    ("search by regular expression", "/v1/ns/catalog/services?serviceNameParam=s-7.*1", "orders-7"),
    ("whole catalog with instances", "/v1/ns/catalog/services?withInstances=true&pageSize=1000000", "orders-"),
];

#[rustfmt::skip]
const CONFIGURATIONS: &[Operation] = &[
    ("page", "/v1/cs/configs?search=blur&dataId=&group=&pageNo=2&pageSize=20", "config-"),
    ("v3 page", "/v3/admin/cs/config/list?search=blur&dataId=&groupName=&pageNo=2&pageSize=20", "config-"),
    ("console page", "/v3/admin/muster/configs?limit=20", "config-"),
    ("page of an empty namespace", "/v1/cs/configs?search=blur&dataId=&group=&tenant=empty&pageNo=1&pageSize=20", r#""totalCount":0"#),
    ("search by name", "/v1/cs/configs?search=blur&dataId=*fig-7*&group=&pageNo=1&pageSize=20", "config-7"),
    ("search in contents", "/v2/cs/config/searchDetail?search=blur&dataId=&group=&config_detail=*port:7*&pageNo=1&pageSize=20", "config-7"),
    ("whole namespace", "/v3/admin/cs/history/configs?namespaceId=public", "config-"),
    ("export", "/v1/cs/configs?exportV2=true&tenant=", "PK"),
];

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let (services, configurations) = context.size((1_000, 5_000), (100, 40));
    let dirs = [temp_dir()?, temp_dir()?];
    let nodes = [context.nodes.start(&dirs[0], "")?, context.nodes.start(&dirs[1], "")?];
    fill(&nodes[0], services * GROWTH, configurations * GROWTH).await?;
    fill(&nodes[1], services, configurations).await?;
    compare(context, &nodes, services, "services", SERVICES).await?;
    compare(context, &nodes, configurations, "configurations", CONFIGURATIONS).await
}

async fn fill(node: &Server, services: usize, configurations: usize) -> anyhow::Result<()> {
    let metadata = lasting_metadata("1.4.2");
    let register = |index| requests::register(&format!("orders-{}", index % services), index, 1, &metadata);
    let instances = (0..services * INSTANCES_PER_SERVICE).map(register);
    Load::new(node, Protocol::Http, 32, instances.collect(), "ok").send_all().await?;
    let publish = |index| requests::publish(&format!("config-{index}"), &format!("port:{index:<200}."));
    Load::new(node, Protocol::Http, 32, (0..configurations).map(publish).collect(), "true")
        .send_all()
        .await?;
    Ok(())
}

/// Compares the large node, which is the first, with the one that has the `usual` number of `items`.
async fn compare(
    context: &mut Context,
    nodes: &[Server; 2],
    usual: usize,
    items: &str,
    operations: &[Operation],
) -> anyhow::Result<()> {
    let slice = Duration::from_millis(context.size(300, 20));
    for &(name, path, expected) in operations {
        let request = request("GET", &format!("/nacos{path}"));
        let mut loads = nodes
            .each_ref()
            .map(|node| Load::new(node, Protocol::Http, 1, [request.clone()].into(), expected));
        let rounds = alternate(&mut loads, context.rounds, async |load| load.round(slice).await).await?;
        let name = format!("{} {items}: {name}", grouped(usual * GROWTH));
        let baseline = format!("{} {items}", grouped(usual));
        context.report.compare(&name, &Series::cpu(&rounds[0]), &[(&baseline, Series::cpu(&rounds[1]))])?;
    }
    Ok(())
}
