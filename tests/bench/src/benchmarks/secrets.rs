//! CPU time of reads of an encrypted configuration, against those of a plain one on the same node.

use crate::context::Context;
use crate::http1::fetch;
use crate::load::{Load, Protocol};
use crate::node::temp_dir;
use crate::report::Series;
use crate::requests;
use crate::stats::alternate;
use std::time::Duration;

const SETTINGS: &str = "[config.encryption]\nkeys = [\"AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=\"]\n";
const PATTERN: &str = "0123456789abcdef";
const CONNECTIONS: usize = 32;
const SLICE: Duration = Duration::from_millis(100);

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let dir = temp_dir()?;
    let node = context.nodes.start(&dir, SETTINGS)?;
    let names = ["cipher-read", "simple-read"];
    for name in names {
        fetch(node.http, &requests::publish(name, &PATTERN.repeat(16))).await?;
    }
    let mut loads = names.map(|name| {
        Load::new(&node, Protocol::Http, CONNECTIONS, [requests::read_config(name)].into(), PATTERN)
    });
    let slices = context.rounds * context.size(10, 1);
    let rounds = alternate(&mut loads, slices, async |load| load.round(SLICE).await).await?;
    context.report.compare(
        "HTTP read of a secret",
        &Series::cpu(&rounds[0]),
        &[("plain", Series::cpu(&rounds[1]))],
    )
}
