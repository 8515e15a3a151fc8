use super::*;
use crate::lists::ListBuilder;
use crate::naming::PublishedServices;
use crate::wire;
use muster_core::base::scope::{Names, Scope};
use muster_core::naming::{InstanceQuery, Protection, ServiceSnapshot};
use muster_core::verdicts::plugin::PluginKind;
use muster_core::{Instance, ServiceKey};
use muster_rollout::plugins;
use muster_settings::FilterPolicy;
use muster_wasm::PluginHostOptions;
use std::collections::BTreeMap;
use std::time::Duration;

const PLUGIN: &str = "same-cluster-first";

async fn host() -> PluginHost {
    let host =
        PluginHost::new(PluginHostOptions { pool: 16, max_in_flight: 8, ..PluginHostOptions::default() })
            .unwrap();
    let bundled = plugins::bundled().unwrap();
    let filter = bundled.into_iter().filter(|item| item.manifest.plugin.name == PLUGIN).collect();
    plugins::load(&host, filter).await.unwrap();
    host
}

fn filter(service: Option<&str>, settings: &[(&str, &str)]) -> settings::FilterSettings {
    settings::FilterSettings {
        plugin: PLUGIN.into(),
        scope: Scope { service: Names::patterns(service), ..Scope::default() },
        on_fault: None,
        timeout: Duration::from_secs(5),
        settings: settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect(),
    }
}

fn network(cidr: &str, cluster: &str) -> settings::SubscriberSettings {
    let labels = BTreeMap::from([("cluster".to_owned(), cluster.to_owned())]);
    settings::SubscriberSettings { cidr: cidr.parse().unwrap(), labels }
}

fn snapshot(revision: u64, healthy: bool) -> Arc<ServiceSnapshot> {
    let instance = |(port, cluster): (u16, &str)| {
        let cluster = cluster.into();
        muster_core::Listed::from(Instance { cluster, healthy, ..Instance::new("10.0.0.5", port) })
    };
    let instances = [(1, "HZ"), (2, "SH"), (3, "HZ")].map(instance).to_vec();
    let key = ServiceKey::new("", "", "orders");
    Arc::new(ServiceSnapshot {
        key,
        ephemeral: true,
        revision,
        metadata: None,
        instances: instances.into(),
        checks: Default::default(),
    })
}

async fn filtered(filters: &PushFilters, snapshot: &Arc<ServiceSnapshot>, ip: &str) -> Option<Vec<u32>> {
    let query = InstanceQuery { enabled_only: true, ..InstanceQuery::default() };
    let client = SubscriberInfo { ip, ..SubscriberInfo::default() };
    let indices = filters.apply(snapshot, &query, &[("", client)]).await.remove(0);
    indices.map(|indices| indices.to_vec())
}

#[tokio::test]
async fn subscribers_get_their_cluster_or_all_when_it_is_unhealthy() {
    let host = host().await;
    let subscribers = [network("10.0.0.0/8", "SH"), network("10.1.0.0/16", "HZ")];
    let filters =
        PushFilters::load(&host, &SecretStore::default(), &[filter(Some("orders"), &[])], &subscribers)
            .await
            .unwrap();
    assert!(filters.applies_to(&ServiceKey::new("", "", "orders")));
    assert!(!filters.applies_to(&ServiceKey::new("", "", "other")));
    let healthy = snapshot(1, true);
    assert_eq!(filtered(&filters, &healthy, "10.1.2.3").await, Some(vec![0, 2]), "the narrowest network");
    assert_eq!(filtered(&filters, &healthy, "10.2.2.3").await, Some(vec![1]));
    assert_eq!(filtered(&filters, &healthy, "::ffff:10.2.2.3").await, Some(vec![1]));
    assert_eq!(filtered(&filters, &healthy, "192.168.0.1").await, None);
    assert_eq!(filtered(&filters, &snapshot(2, false), "10.1.2.3").await, None, "spill-over");
}

#[tokio::test]
async fn filter_is_called_once_for_equivalent_subscribers() {
    let host = host().await;
    let (bound, networks) = ([filter(None, &[])], [network("10.0.0.0/8", "HZ")]);
    let filters = PushFilters::load(&host, &SecretStore::default(), &bound, &networks).await.unwrap();
    let calls = || host.list().iter().map(|info| info.counters.calls).sum::<u64>();
    let before = calls();
    for nth in 0..50 {
        let ip = format!("10.0.0.{nth}");
        assert_eq!(filtered(&filters, &snapshot(1, true), &ip).await, Some(vec![0, 2]));
    }
    assert_eq!(calls() - before, 1);
    filtered(&filters, &snapshot(2, true), "10.0.0.1").await;
    assert_eq!(calls() - before, 2, "a new snapshot needs a new call");
}

#[tokio::test]
async fn invalid_filters_are_rejected_at_startup() {
    let host = host().await;
    let load = async |filter: settings::FilterSettings| {
        PushFilters::load(&host, &SecretStore::default(), &[filter], &[]).await.unwrap_err().to_string()
    };
    let unknown = settings::FilterSettings { plugin: "nearest".into(), ..filter(None, &[]) };
    assert_eq!(load(unknown).await, "filter \"nearest\": unknown push filter; available: same-cluster-first");
    let error = load(filter(None, &[("min-healthy", "many")])).await;
    assert!(
        error.starts_with("filter \"same-cluster-first\": setting 'min-healthy': must be a whole number"),
        "{error}"
    );
}

/// Deterministic pseudo-random numbers, so that failures are reproducible.
fn random_numbers(mut seed: u64) -> impl FnMut(u64) -> u64 {
    move |below| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) % below
    }
}

#[tokio::test]
async fn explanation_matches_the_sent_list() {
    let host = host().await;
    let subscribers =
        [network("10.1.0.0/16", "SH"), network("10.2.0.0/16", "HZ"), network("10.3.0.0/16", "XX")];
    let filters = PushFilters::load(
        &host,
        &SecretStore::default(),
        &[filter(None, &[("min-healthy", "2")])],
        &subscribers,
    )
    .await
    .unwrap();
    let published = Arc::<PublishedServices>::default();
    let lists = ListBuilder::new(published.clone(), filters, Protection::Nacos);
    let mut next = random_numbers(7);
    for revision in 0..300 {
        let mut instances = Vec::new();
        for port in 0..next(12) {
            let cluster = ["HZ", "SH", "BJ"][usize::try_from(next(3)).unwrap()].into();
            let (healthy, enabled) = (next(3) > 0, next(5) > 0);
            let address = Instance::new("10.0.0.5", u16::try_from(port).unwrap());
            instances.push(muster_core::Listed::from(Instance { cluster, healthy, enabled, ..address }));
        }
        let snapshot = Arc::new(ServiceSnapshot {
            key: ServiceKey::new("", "", "orders"),
            ephemeral: true,
            revision,
            metadata: (next(2) == 0).then(Arc::default),
            instances: instances.into(),
            checks: Default::default(),
        });
        let (clusters, healthy_only) = (["", "HZ", "SH,BJ"][usize::try_from(next(3)).unwrap()], next(2) == 0);
        let ip = format!("10.{}.0.9", next(5));
        let client = SubscriberInfo { ip: &ip, ..SubscriberInfo::default() };
        let query = lists.query(clusters, healthy_only);
        let explained = lists.explain(&snapshot, &query, &client).await;
        published.publish(snapshot.clone());
        let sent = lists.hosts(&snapshot.key, clusters, healthy_only, &client).await;
        let shown = wire::hosts(
            &snapshot.key,
            &explained.result.instances,
            explained.result.protected,
            wire::KeySet::AllVersions,
        );
        let shown = (shown, explained.result.protected);
        assert_eq!(sent, shown, "revision {revision}, {ip} asks for {query:?} of {snapshot:?}");
        if !healthy_only {
            let indices = lists.select_for(&snapshot, &[(clusters, client)]).await.remove(0);
            assert_eq!(lists.encode(&snapshot, clusters, &indices), shown, "as it is pushed");
        }
    }
}

#[tokio::test]
async fn failed_filter_applies_its_fault_policy() {
    let host = host().await;
    let plugin = host.active(PluginKind::PushFilter, PLUGIN).unwrap();
    let networks = [network("10.0.0.0/8", "HZ")];
    let load = async |on_fault| {
        plugin.set_disabled(false);
        let bound = [settings::FilterSettings { on_fault, ..filter(None, &[]) }];
        PushFilters::load(&host, &SecretStore::default(), &bound, &networks).await.unwrap()
    };
    for (policy, expected) in [
        (None, None), // The manifest's default.
        (Some(FilterPolicy::All), None),
        (Some(FilterPolicy::None), Some(vec![])),
        (Some(FilterPolicy::Last), Some(vec![0, 2])),
    ] {
        let filters = load(policy).await;
        assert_eq!(filtered(&filters, &snapshot(1, true), "10.0.0.1").await, Some(vec![0, 2]));
        plugin.set_disabled(true);
        assert_eq!(filtered(&filters, &snapshot(1, true), "10.0.0.2").await, Some(vec![0, 2]), "cached");
        assert_eq!(filtered(&filters, &snapshot(2, true), "10.0.0.2").await, expected, "{policy:?}");
    }
    let filters = load(Some(FilterPolicy::Last)).await;
    plugin.set_disabled(true);
    let (snapshot, query) =
        (snapshot(1, true), InstanceQuery { enabled_only: true, ..InstanceQuery::default() });
    let client = SubscriberInfo { ip: "10.0.0.1", ..SubscriberInfo::default() };
    let explained = filters.explain(&snapshot, &query, &client).await.unwrap();
    let code = "plugin.called-off";
    let outcome = FilterOutcome::Fault { code, policy: FilterPolicy::Last, used_last_result: false };
    assert_eq!(
        explained.result,
        FilterResult { indices: None, outcome },
        "without a last result all instances are selected"
    );
    assert_eq!(explained.labels["cluster"], "HZ");
}
