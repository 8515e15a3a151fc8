//! Polls the lists of healthy instances until they are right.

use super::layout::{Fate, Layout};
use crate::http1::Connection;
use crate::peers::CONSUL;
use crate::process::Server;
use crate::requests::request;
use crate::wait::{TIMEOUT, with_timeout};
use bytes::Bytes;
use memchr::{memchr, memmem};
use std::collections::{HashSet, VecDeque};
use std::net::{Ipv4Addr, SocketAddr};
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep};

/// Pause after a list that is not right yet. Constant polling would take the CPU from the checks.
const PAUSE: Duration = Duration::from_millis(50);

/// The faults seen while lists were polled.
#[derive(Debug, Default)]
pub(super) struct Anomalies {
    /// Instances that always answered, but were missing from a list.
    pub(super) wrongly_unhealthy: HashSet<Ipv4Addr>,
    pub(super) failed_lists: usize,
}

/// Waits until each list at each server has been as `expected`.
pub(super) async fn until_right(
    layout: Layout,
    servers: &[&Server],
    expected: Expected,
    anomalies: &mut Anomalies,
) -> anyhow::Result<()> {
    let mut pollers = JoinSet::new();
    for (index, server) in servers.iter().enumerate() {
        let mut pending: VecDeque<_> = (0..layout.services)
            .map(|service| (service, list_request(server, &layout.name(service))))
            .collect();
        // Each begins at another service, so that together they see every service more often.
        pending.rotate_left(index * layout.services / servers.len());
        pollers.spawn(poll(layout, server.http, pending, expected));
    }
    for seen in pollers.join_all().await {
        let seen = seen?;
        anomalies.wrongly_unhealthy.extend(seen.wrongly_unhealthy);
        anomalies.failed_lists += seen.failed_lists;
    }
    Ok(())
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Expected {
    AllHealthy,
    NoneHealthyOf(&'static [Fate]),
}

impl Expected {
    fn is_met(self, healthy: &HashSet<Ipv4Addr>, mut all: impl Iterator<Item = Ipv4Addr>) -> bool {
        match self {
            Self::AllHealthy => all.all(|ip| healthy.contains(&ip)),
            Self::NoneHealthyOf(fates) => {
                let shows_failed =
                    healthy.iter().filter_map(|&ip| Fate::of(ip)).any(|fate| fates.contains(&fate));
                // A server that has lost the whole service has not noticed anything.
                !shows_failed && !healthy.is_empty()
            }
        }
    }
}

fn list_request(server: &Server, service: &str) -> Bytes {
    if server.name == CONSUL {
        request("GET", &format!("/v1/health/service/{service}?passing"))
    } else {
        request("GET", &format!("/nacos/v1/ns/instance/list?serviceName={service}&healthyOnly=true"))
    }
}

async fn poll(
    layout: Layout,
    server: SocketAddr,
    mut pending: VecDeque<(usize, Bytes)>,
    expected: Expected,
) -> anyhow::Result<Anomalies> {
    let start = Instant::now();
    let mut anomalies = Anomalies::default();
    let mut connection = None;
    while let Some((service, request)) = pending.pop_front() {
        let state = match with_timeout("a list", read(server, &mut connection, &request)).await {
            Ok(healthy) => {
                let survivors = layout.addresses(service).filter(|&ip| Fate::of(ip) == Some(Fate::Survives));
                anomalies.wrongly_unhealthy.extend(survivors.filter(|ip| !healthy.contains(ip)));
                if expected.is_met(&healthy, layout.addresses(service)) {
                    continue;
                }
                format!("has {} healthy instances", healthy.len())
            }
            Err(error) => {
                anomalies.failed_lists += 1;
                format!("cannot be read: {error:#}")
            }
        };
        anyhow::ensure!(start.elapsed() < TIMEOUT, "after {TIMEOUT:?}, {} {state}", layout.name(service));
        pending.push_back((service, request));
        sleep(PAUSE).await;
    }
    Ok(anomalies)
}

async fn read(
    server: SocketAddr,
    kept: &mut Option<Connection>,
    request: &[u8],
) -> anyhow::Result<HashSet<Ipv4Addr>> {
    // A server may close a kept connection, as Nacos does after 100 requests.
    let mut connection = match kept.take().filter(Connection::is_reusable) {
        Some(connection) => connection,
        None => Connection::open(server).await?,
    };
    let healthy = instances_in(connection.send(request, usize::MAX).await?);
    *kept = Some(connection);
    Ok(healthy)
}

/// Returns the strings of a JSON text that are addresses of instances.
fn instances_in(list: &[u8]) -> HashSet<Ipv4Addr> {
    let address = |quote: usize| {
        let rest = &list[quote + 1..];
        std::str::from_utf8(&rest[..memchr(b'"', rest)?]).ok()?.parse().ok()
    };
    memmem::find_iter(list, b"\"127.").filter_map(address).filter(|&ip| Fate::of(ip).is_some()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn is_met(expected: Expected, list: &str) -> bool {
        expected.is_met(&instances_in(list.as_bytes()), Layout::new("orders", 3).addresses(0))
    }

    #[test]
    fn an_outage_is_noticed_when_only_other_instances_are_listed() {
        let noticed = Expected::NoneHealthyOf(&[Fate::GoesDark]);
        assert!(is_met(noticed, r#"[{"ip":"127.16.0.3"}]"#));
        assert!(!is_met(noticed, r#"[{"ip":"127.16.0.3"},{"Address": "127.32.0.2"}]"#));
        assert!(!is_met(noticed, r#"{"node":"127.0.0.1","hosts":[]}"#));
    }

    #[test]
    fn a_recovery_needs_every_instance() {
        assert!(is_met(Expected::AllHealthy, r#"["127.48.0.1","127.32.0.2","127.16.0.3"]"#));
        assert!(!is_met(Expected::AllHealthy, r#"["127.48.0.1","127.16.0.3","127.16.0.3"]"#));
    }
}
