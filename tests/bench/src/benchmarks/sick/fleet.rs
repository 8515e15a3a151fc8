//! Providers that fail and are replaced throughout, their subscribers, and the providers of one large outage.

use super::ledger::{Event, FIRST_TRANSIENT, Ledger, SUBSCRIBERS};
use crate::check_target::Endpoint;
use crate::grpc::{Session, payload};
use crate::wait::with_timeout;
use bytes::Bytes;
use serde_json::json;
use std::convert::Infallible;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use tokio::task::JoinSet;
use tokio::time::{Duration, Instant, sleep, sleep_until, timeout_at};

/// One of them is steady, so that a failing instance always has a replacement.
const SERVICE_SIZE: usize = 10;
/// The services in which each process of the outage registers.
const INTERFACES: usize = 10;
/// The processes of the outage that have the same services.
const APPLICATION_SIZE: usize = 30;
const START_INTERVAL: Duration = Duration::from_millis(20);

#[derive(Clone, Copy, Debug)]
pub(super) struct Layout {
    /// The instances that run throughout, or are replaced.
    pub(super) instances: usize,
    /// The time after which a provider is replaced.
    pub(super) lifetime: Duration,
    /// The instances that [`Fleet::prepare_outage`] starts.
    pub(super) outage: usize,
}

impl Layout {
    fn services(self) -> impl Iterator<Item = String> {
        (0..self.instances / SERVICE_SIZE).map(|index| format!("replaced-{index}"))
    }

    /// Returns the services of each application of the outage.
    fn applications(self) -> impl Iterator<Item = Vec<String>> {
        (0..self.outage.div_ceil(INTERFACES * APPLICATION_SIZE))
            .map(|application| (0..INTERFACES).map(|index| format!("outage-{application}-{index}")).collect())
    }
}

/// A process with a gRPC connection and a health endpoint. Dropping it is a kill.
struct Provider {
    ip: Ipv4Addr,
    services: Vec<String>,
    endpoint: Endpoint,
    _session: JoinSet<anyhow::Result<Infallible>>,
}

#[derive(Debug)]
pub(super) struct Fleet {
    pub(super) ledger: Ledger,
    layout: Layout,
    members: Vec<SocketAddr>,
    next_address: AtomicU32,
}

impl Fleet {
    pub(super) fn new(layout: Layout, members: Vec<SocketAddr>) -> Arc<Self> {
        let ledger = Ledger::new(layout.services().chain(layout.applications().flatten()));
        Arc::new(Self { ledger, layout, members, next_address: AtomicU32::new(FIRST_TRANSIENT.to_bits()) })
    }

    /// Starts the clients, and returns their tasks once providers are being replaced at the full rate.
    pub(super) async fn start(self: &Arc<Self>) -> anyhow::Result<JoinSet<anyhow::Result<Infallible>>> {
        let mut tasks = JoinSet::new();
        for subscriber in 0..SUBSCRIBERS {
            let subscriptions = self.ledger.services().map(payload::subscribe).collect();
            let session = self.session(Ipv4Addr::LOCALHOST, subscriber, subscriptions);
            let fleet = self.clone();
            tasks.spawn(session.run(None, move |push| fleet.ledger.receive(subscriber, push)));
        }
        let mut steady = Vec::new();
        let all = self.layout.services().map(|service| vec![service]).chain(self.layout.applications());
        for (address, services) in (Ipv4Addr::LOCALHOST.to_bits()..).zip(all) {
            steady.push(self.start_provider(address.into(), services).await?);
        }
        self.until_all(&steady, true).await?;
        tasks.spawn(async move {
            let _running = steady;
            std::future::pending().await
        });

        let places: Vec<_> = (1..SERVICE_SIZE).flat_map(|_| self.layout.services()).collect();
        let interval = self.layout.lifetime / u32::try_from(places.len())?;
        for (index, service) in places.into_iter().enumerate() {
            tasks.spawn(self.clone().keep_replacing(service, index % 2 == 0));
            sleep(interval).await;
        }
        Ok(tasks)
    }

    /// Replaces one provider after each lifetime. By turns, the old one is killed at once, or fails first.
    async fn keep_replacing(self: Arc<Self>, service: String, mut fails: bool) -> anyhow::Result<Infallible> {
        let mut leaving = JoinSet::new();
        loop {
            let provider = self.start_provider(self.new_address(), vec![service.clone()]).await?;
            let ip = provider.ip;
            let end = Instant::now() + self.layout.lifetime;
            // A provider that is never listed counts with its lifetime.
            let arrival =
                async { timeout_at(end, self.ledger.until(&service, ip, true)).await.unwrap_or(Ok(())) };
            self.ledger.time(Event::Start, arrival).await?;
            sleep_until(end).await;
            let fleet = self.clone();
            if fails && self.ledger.is_listed(&service, ip)? {
                leaving.spawn(async move {
                    provider.endpoint.fail();
                    fleet.ledger.time(Event::Failure, fleet.until_all(&[provider], false)).await
                });
            } else {
                drop(provider);
                let service = service.clone();
                leaving.spawn(async move {
                    let removal = fleet.ledger.until(&service, ip, false);
                    fleet.ledger.time(Event::Kill, with_timeout("a killed provider to leave", removal)).await
                });
            }
            fails = !fails;
            while let Some(ended) = leaving.try_join_next() {
                ended??;
            }
        }
    }

    /// Starts the providers of the outage, and waits until they are listed. The returned future fails them
    /// all, and kills them once no subscriber has any of them.
    pub(super) async fn prepare_outage(&self) -> anyhow::Result<impl Future<Output = anyhow::Result<()>>> {
        let processes = self.layout.applications().flat_map(|services| vec![services; APPLICATION_SIZE]);
        let mut providers = Vec::new();
        for services in processes.take(self.layout.outage / INTERFACES) {
            providers.push(self.start_provider(self.new_address(), services).await?);
            sleep(START_INTERVAL).await;
        }
        self.until_all(&providers, true).await?;
        Ok(async move {
            providers.iter().for_each(|provider| provider.endpoint.fail());
            self.until_all(&providers, false).await
        })
    }

    async fn until_all(&self, providers: &[Provider], is_listed: bool) -> anyhow::Result<()> {
        let goal = if is_listed { "providers to be listed" } else { "failing providers to leave the lists" };
        with_timeout(goal, async {
            for provider in providers {
                for service in &provider.services {
                    self.ledger.until(service, provider.ip, is_listed).await?;
                }
            }
            Ok(())
        })
        .await
    }

    /// Returns the addresses that replaceable providers have had so far.
    pub(super) fn used_addresses(&self) -> Range<Ipv4Addr> {
        FIRST_TRANSIENT..self.next_address.load(Ordering::Relaxed).into()
    }

    fn new_address(&self) -> Ipv4Addr {
        self.next_address.fetch_add(1, Ordering::Relaxed).into()
    }

    async fn start_provider(&self, ip: Ipv4Addr, services: Vec<String>) -> anyhow::Result<Provider> {
        let endpoint = Endpoint::start(ip).await?;
        let register =
            |service: &String| payload::register_with(service, &ip.to_string(), endpoint.port, &json!({}));
        let session =
            self.session(ip, usize::try_from(ip.to_bits())?, services.iter().map(register).collect());
        let mut task = JoinSet::new();
        task.spawn(session.run(None, |_| Ok(())));
        Ok(Provider { ip, services, endpoint, _session: task })
    }

    /// Returns a session that tries the members in turn, beginning with the one that `index` selects.
    fn session(&self, source: Ipv4Addr, index: usize, requests: Vec<Bytes>) -> Session {
        let mut members = self.members.clone();
        members.rotate_left(index % self.members.len());
        Session { source, members, requests }
    }
}
