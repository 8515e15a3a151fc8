//! Backward compatibility for plugin authors: frozen interfaces do not change, and components built against
//! them keep working.

use crate::support::*;
use muster_wasm::{
    Candidate, CandidateColumn, Candidates, FilterCall, FilterSubscriber, LookupCall, LookupFiles,
    LookupNames, LookupResponse, ManifestGrants, Outcome, PluginKind, Selection, Settings, ThisNode,
};
use sha2::{Digest as _, Sha256};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::Arc,
};

const OLDEST_VERSION: &str = "0.1.0";

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn digest(path: &Path) -> String {
    let bytes = fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    hex::encode(Sha256::digest(bytes))
}

/// Parses `sha256sum` output into paths and digests.
fn digests(file: &Path) -> BTreeMap<String, String> {
    let text = fs::read_to_string(file).unwrap();
    let pair = |line: &str| line.split_once("  ").map(|(digest, path)| (path.to_owned(), digest.to_owned()));
    text.lines().filter_map(pair).collect()
}

fn names(dir: &Path) -> BTreeSet<String> {
    let entries = fs::read_dir(dir).unwrap().flatten();
    entries.map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
}

#[test]
fn frozen_interfaces_are_unchanged() {
    let frozen = digests(&root().join("wit/frozen.sha256"));
    for (path, expected) in &frozen {
        assert_eq!(
            digest(&root().join(path)),
            *expected,
            "{path} is frozen: create a new directory (wit/README.md)"
        );
    }
    let dirs = names(&root().join("wit")).into_iter().filter(|name| name.starts_with("since_"));
    for dir in dirs {
        for file in names(&root().join("wit").join(&dir)) {
            let path = format!("wit/{dir}/{file}");
            assert!(
                frozen.contains_key(&path),
                "{path} is not in wit/frozen.sha256: sha256sum {path} >> wit/frozen.sha256"
            );
        }
    }
}

#[test]
fn the_oldest_and_the_frozen_versions_have_unchanged_components() {
    let museum = root().join("tests/museum");
    let versions: BTreeSet<_> = names(&root().join("wit"))
        .iter()
        .filter_map(|name| name.strip_prefix("since_v"))
        .chain([OLDEST_VERSION])
        .map(str::to_owned)
        .collect();
    let present: BTreeSet<_> = names(&museum).into_iter().filter(|name| name != "README.md").collect();
    assert!(present.is_superset(&versions), "{present:?}");
    for version in present {
        let sums = digests(&museum.join(&version).join("SHA256SUMS"));
        let present = names(&museum.join(&version)).into_iter().filter(|name| name != "SHA256SUMS");
        assert!(present.eq(sums.keys().cloned()), "{version}: {sums:?}");
        for kind in ["health-check.wasm", "member-lookup.wasm", "push-filter.wasm"] {
            assert!(sums.contains_key(kind), "{version}: no {kind}");
        }
        for (file, expected) in sums {
            assert_eq!(digest(&museum.join(&version).join(&file)), expected, "{version}/{file}");
        }
    }
}

fn released_component(version: &str, name: &str) -> bytes::Bytes {
    let file = root().join("tests/museum").join(version).join(format!("{name}.wasm"));
    fs::read(file).unwrap().into()
}

async fn load(
    fixture: &HostFixture,
    version: &str,
    name: &str,
    kind: PluginKind,
    grant: impl Fn(&mut ManifestGrants),
) {
    let mut manifest = manifest_for(name, kind);
    grant(&mut manifest.grants);
    fixture.host.load(released_component(version, kind.world()), manifest).await.unwrap();
}

fn lookup_call(settings: Settings) -> LookupCall {
    LookupCall {
        node: ThisNode { address: "10.0.0.1".into(), port: 8848, standalone: false },
        settings: Arc::new(settings),
        cookie: None,
        files: LookupFiles::default(),
        endpoints: Vec::new(),
        names: LookupNames::default(),
        denial_hint: None,
        deadline: DEADLINE,
    }
}

async fn addresses(fixture: &HostFixture, name: &str, call: LookupCall) -> Vec<String> {
    let response =
        fixture.host.active(PluginKind::MemberLookup, name).unwrap().find_members(call).await.unwrap();
    let LookupResponse::Changed { members, .. } = response else { panic!("no list") };
    members.into_iter().map(|member| member.address).collect()
}

#[tokio::test]
async fn the_lookup_of_0_1_0_loads_and_reads_its_file() {
    let fixture = HostFixture::new().await;
    load(&fixture, "0.1.0", "file", PluginKind::MemberLookup, |grants| {
        grants.files = vec!["cluster.conf".into()];
    })
    .await;
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("cluster.conf"), "10.0.0.1:8848\n10.0.0.2:8848\n").unwrap();
    let files = LookupFiles { dir: dir.path().into(), names: vec!["cluster.conf".into()] };
    let call = LookupCall { files, ..lookup_call(Settings::default()) };
    assert_eq!(addresses(&fixture, "file", call).await, ["10.0.0.1", "10.0.0.2"]);
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn the_lookups_since_0_1_7_load_and_resolve_their_name() {
    for version in ["0.1.7", "0.1.8"] {
        Box::pin(assert_resolves_its_name(version)).await;
    }
}

async fn assert_resolves_its_name(version: &str) {
    let fixture = HostFixture::new().await;
    load(&fixture, version, "dns", PluginKind::MemberLookup, |grants| grants.names = vec!["name".into()])
        .await;
    let settings = [("name", "m.example"), ("records", "address")];
    let settings = settings.map(|(key, value)| (key.to_owned(), value.to_owned()));
    let server = Some(name_server().await);
    let names = LookupNames { keys: vec!["name".into()], server };
    let call = LookupCall { names, ..lookup_call(settings.into()) };
    assert_eq!(addresses(&fixture, "dns", call).await, ["127.0.0.1"]);
    // A setting that the caller does not name is not granted.
    let denied = LookupCall {
        names: LookupNames { keys: Vec::new(), server },
        ..lookup_call([("name".to_owned(), "m.example".to_owned())].into())
    };
    let error =
        fixture.host.active(PluginKind::MemberLookup, "dns").unwrap().find_members(denied).await.unwrap_err();
    assert!(error.to_string().contains("does not grant"), "{error}");
    fixture.assert_still_serves().await;
}

/// Starts a server that responds to A queries with 127.0.0.1, and to all others with no records.
async fn name_server() -> std::net::SocketAddr {
    use simple_dns::{CLASS, Packet, ResourceRecord, TYPE, rdata::A, rdata::RData};
    let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    #[allow(clippy::disallowed_methods, reason = "the task ends with the test")]
    tokio::spawn(async move {
        let mut bytes = [0; 512];
        while let Ok((length, from)) = socket.recv_from(&mut bytes).await {
            let query = Packet::parse(&bytes[..length]).unwrap();
            let mut response = Packet::new_reply(query.id());
            response.questions = query.questions;
            if response.questions[0].qtype == TYPE::A.into() {
                let data = RData::A(A { address: 0x7f00_0001 });
                let name = response.questions[0].qname.clone();
                response.answers.push(ResourceRecord::new(name, CLASS::IN, 5, data));
            }
            socket.send_to(&response.build_bytes_vec().unwrap(), from).await.unwrap();
        }
    });
    address
}

#[tokio::test]
async fn archived_checks_and_filters_load_and_work() {
    for version in [OLDEST_VERSION, "0.1.7", "0.1.8"] {
        let fixture = HostFixture::new().await;
        load(&fixture, version, "TCP", PluginKind::HealthCheck, |_| {}).await;
        let check = fixture.host.health_check("TCP").unwrap();
        assert_eq!(run(&check, fixture.silent, "").await.result.unwrap().outcome, Outcome::Passed);
        assert_eq!(run(&check, closed().await, "").await.result.unwrap().outcome, Outcome::FailedNow);

        load(&fixture, version, "same-cluster-first", PluginKind::PushFilter, |_| {}).await;
        let call = FilterCall {
            service: muster_core::ServiceKey::new("public", "DEFAULT_GROUP", "web"),
            subscriber: FilterSubscriber {
                labels: [("cluster".into(), "b".into())].into(),
                ..FilterSubscriber::default()
            },
            candidates: Arc::new(TwoClusters),
            settings: Arc::new(Settings::default()),
            deadline: DEADLINE,
        };
        let filter = fixture.host.push_filter("same-cluster-first").unwrap();
        let (selection, _) = filter.select(call).await.unwrap();
        assert_eq!(selection, Selection::Only(vec![1, 3]));
        fixture.assert_still_serves().await;
    }
}

#[tokio::test]
async fn the_hook_and_the_validator_of_0_1_7_load_and_work() {
    let fixture = HostFixture::new().await;
    let component = |name| released_component("0.1.7", name);
    crate::hooks::delivers_and_classifies_failures(&fixture, component("event-hook")).await;
    crate::validators::reports_findings_and_is_never_quarantined(&fixture, component("config-validator"))
        .await;
}

#[tokio::test]
async fn the_check_with_a_state_of_0_1_7_loads_and_works() {
    let component = released_component("0.1.7", "state-check");
    crate::state_and_ports::passes_its_state_on(&HostFixture::new().await, component).await;
}

/// Four healthy instances in the clusters a, b, a, b.
struct TwoClusters;

impl Candidates for TwoClusters {
    fn count(&self) -> u32 {
        4
    }
    fn metadata(&self, _: &str) -> Arc<CandidateColumn> {
        Arc::default()
    }
    fn clusters(&self) -> Arc<CandidateColumn> {
        Arc::new(CandidateColumn { values: vec!["a".into(), "b".into()], codes: vec![1, 2, 1, 2] })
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
        Arc::from([7, 7, 7, 7])
    }
    fn instance(&self, _: u32) -> Option<Candidate> {
        None
    }
}
