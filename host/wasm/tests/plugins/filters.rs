//! Push filters: invalid output, tracking of subscriber reads, and determinism.

use crate::support::*;
use muster_core::ServiceKey;
use muster_wasm::{
    Candidate, CandidateColumn, Candidates, FilterCall, FilterSubscriber, PluginError, PluginKind,
    PushFilter, Selection, SubscriberReads,
};
use std::sync::Arc;

/// Instances that cycle through three zones; every fourth has none.
struct ZonedCandidates {
    count: u32,
    zones: Arc<CandidateColumn>,
}

fn zones(count: u32) -> Arc<ZonedCandidates> {
    let values = ["a", "b", "c"].map(str::to_owned).to_vec();
    Arc::new(ZonedCandidates {
        count,
        zones: Arc::new(CandidateColumn { values, codes: (0..count).map(|n| n % 4).collect() }),
    })
}

impl Candidates for ZonedCandidates {
    fn count(&self) -> u32 {
        self.count
    }
    fn metadata(&self, key: &str) -> Arc<CandidateColumn> {
        if key == "zone" { Arc::clone(&self.zones) } else { Arc::default() }
    }
    fn clusters(&self) -> Arc<CandidateColumn> {
        Arc::default()
    }
    fn addresses(&self) -> Arc<[String]> {
        Arc::default()
    }
    fn ports(&self) -> Arc<[u16]> {
        Arc::default()
    }
    fn weights(&self) -> Arc<[f64]> {
        Arc::default()
    }
    fn states(&self) -> Arc<[u8]> {
        Arc::default()
    }
    fn instance(&self, _: u32) -> Option<Candidate> {
        None
    }
}

fn filter_call(zone: Option<&str>, count: u32, mode: &str) -> FilterCall {
    FilterCall {
        service: ServiceKey::new("public", "DEFAULT_GROUP", "web"),
        subscriber: FilterSubscriber {
            address: "10.0.0.9".into(),
            labels: zone.map(|zone| ("zone".to_owned(), zone.to_owned())).into_iter().collect(),
            ..FilterSubscriber::default()
        },
        candidates: zones(count),
        settings: settings(mode),
        deadline: DEADLINE,
    }
}

async fn filter(fixture: &HostFixture, guest: &str) -> PushFilter {
    fixture.load(guest, manifest_for("guest", PluginKind::PushFilter)).await.unwrap();
    fixture.host.push_filter("guest").unwrap()
}

pub async fn wrong_indices(fixture: &HostFixture) {
    let filter = filter(fixture, "wrong_indices").await;
    let select = async |mode: &str| filter.select(filter_call(None, 5, mode)).await;
    for mode in ["past the end", "twice", "descending"] {
        let error = select(mode).await.unwrap_err();
        assert!(matches!(error, PluginError::InvalidOutput { .. }), "{mode}: {error}");
    }
    assert_eq!(select("").await.unwrap(), (Selection::All, SubscriberReads::default()));
    let error = select("many").await.unwrap_err();
    let rejected = matches!(error, PluginError::InvalidOutput { .. } | PluginError::OutputTooLarge { .. });
    assert!(rejected, "{error}");
}

pub async fn zone_filter(fixture: &HostFixture) {
    let filter = filter(fixture, "zone_filter").await;
    let (selection, reads) = filter.select(filter_call(Some("b"), 10, "")).await.unwrap();
    assert_eq!(selection, Selection::Only(vec![2, 6]));
    assert_eq!(reads.labels, [("zone".to_owned(), Some("b".to_owned()))].into());
    assert_eq!((reads.address, reads.app, reads.agent), (None, None, None), "these were not read");
    let (selection, reads) = filter.select(filter_call(None, 10, "")).await.unwrap();
    assert_eq!(selection, Selection::All);
    assert!(reads.matches(&FilterSubscriber::default()));
    let (selection, _) = filter.select(filter_call(Some("d"), 10, "")).await.unwrap();
    assert_eq!(selection, Selection::Only(vec![]));
    let (selection, _) = filter.select(filter_call(Some("a"), 10_000, "")).await.unwrap();
    let Selection::Only(indices) = selection else { panic!("expected a subset") };
    assert_eq!(indices.len(), 2500);
}

pub async fn selection_is_deterministic(fixture: &HostFixture) {
    let filter = filter(fixture, "tells_time").await;
    let (first, _) = filter.select(filter_call(None, 64, "")).await.unwrap();
    assert_ne!(first, Selection::Only(vec![]), "the selection is empty");
    for _ in 0..5 {
        // A new version has new instances, so no state remains from the first call.
        let filter = self::filter(fixture, "tells_time").await;
        let (again, _) = filter.select(filter_call(None, 64, "")).await.unwrap();
        assert_eq!(again, first);
    }
}

/// A version reports which instances it would select before it is activated.
pub async fn selection_size_is_known_before_activation(fixture: &HostFixture) {
    let manifest = || manifest_for("guest", PluginKind::PushFilter);
    for (guest, expected) in [("chooses_nobody", Selection::Only(vec![])), ("zone_filter", Selection::All)] {
        let version = fixture.host.prepare(component(guest).await, manifest()).await.unwrap();
        let selected = version.select(filter_call(None, 5, ""));
        assert_eq!(selected.await.unwrap().0, expected, "{guest}");
    }
}

pub async fn inactive_version_selects_instances(fixture: &HostFixture) {
    let manifest = manifest_for("guest", PluginKind::PushFilter);
    let version = fixture.host.prepare(component("prefers_zone:no-fallback").await, manifest).await.unwrap();
    for (zone, expected) in [(None, Selection::All), (Some("nowhere"), Selection::Only(vec![]))] {
        let (selection, reads) = version.select(filter_call(zone, 5, "")).await.unwrap();
        assert_eq!((selection, reads.labels["zone"].as_deref()), (expected, zone));
    }
}
