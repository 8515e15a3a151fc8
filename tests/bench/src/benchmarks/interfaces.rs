//! The requests at the health endpoint of a provider that registers many services, as Dubbo does.

use crate::check_target::{self, Protocol};
use crate::context::Context;
use crate::http1::fetch;
use crate::node::temp_dir;
use crate::report::Series;
use crate::requests::{encode, lasting_metadata, request};
use crate::wait::eventually;
use tokio::task::JoinSet;
use tokio::time::{Duration, sleep};

const INTERFACES: usize = 40;
/// The intervals are the default ones.
const SETTINGS: &str = "[health]\ntimeout = '3s'\n[health.checks.bench]\ntype = 'HTTP'\n\
                        [[health.rule]]\nservice = 'interface-*'\ncheck = 'bench'\n";

pub(super) async fn run(context: &mut Context) -> anyhow::Result<()> {
    let dir = temp_dir()?;
    let node = context.nodes.start(&dir, SETTINGS)?;
    let mut tasks = JoinSet::new();
    let many = check_target::listen(Protocol::Http, &mut tasks).await?;
    let one = check_target::listen(Protocol::Http, &mut tasks).await?;
    let metadata = encode(&lasting_metadata("1"));
    for (provider, interfaces) in [(&many, INTERFACES), (&one, 1)] {
        let instance = format!("ip=127.0.0.1&port={}&metadata={metadata}", provider.address.port());
        for number in 0..interfaces {
            let path = format!("/nacos/v1/ns/instance?serviceName=interface-{number}&{instance}");
            fetch(node.http, &request("POST", &path)).await?;
        }
    }
    eventually("the first probes", async || Ok(many.accepted() > 0 && one.accepted() > 0)).await?;
    // The first probes are spread over 5 s.
    sleep(Duration::from_secs(context.size(5, 0))).await;

    let before = [&many, &one].map(|provider| (provider, provider.accepted()));
    let seconds = context.size(10, 1);
    sleep(Duration::from_secs(seconds)).await;
    let [many, one] =
        before.map(|(provider, before)| Series::new(vec![(provider.accepted() - before) as f64], "requests"));
    context.report.compare(
        &format!("{INTERFACES} interfaces, in {seconds} s"),
        &many,
        &[("one interface", one)],
    )
}
