use super::*;
use muster_core::Millis;
use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use tokio::time::Instant;

type ScriptedResponses = Arc<Mutex<VecDeque<Result<LookupResponse, String>>>>;

/// Returns scripted responses and records the cookies it receives.
#[derive(Clone, Default)]
struct ScriptedSource {
    responses: ScriptedResponses,
    cookies: Arc<Mutex<Vec<Option<Vec<u8>>>>>,
}

impl MemberSource for ScriptedSource {
    async fn find(&self, cookie: Option<Vec<u8>>) -> Result<LookupResponse, String> {
        self.cookies.lock().unwrap().push(cookie);
        self.responses.lock().unwrap().pop_front().unwrap_or_else(|| Err("no more".into()))
    }
}

fn list(addresses: &[&str], next: u64) -> Result<LookupResponse, String> {
    let member = |address: &&str| FoundMember { address: (*address).into(), port: None, metadata: vec![] };
    let members = addresses.iter().map(member).collect();
    let cookie = addresses.concat().into();
    Ok(LookupResponse::Changed { members, cookie, next: Millis(next), lacks_ipv6: false })
}

/// Returns a list from a name server that answers only for IPv4.
fn ipv4_only(addresses: &[&str]) -> Result<LookupResponse, String> {
    list(addresses, 50).map(|response| match response {
        LookupResponse::Changed { members, cookie, next, .. } => {
            LookupResponse::Changed { members, cookie, next, lacks_ipv6: true }
        }
        unchanged @ LookupResponse::Unchanged(_) => unchanged,
    })
}

/// Provides sources by name and records whether they were used.
#[derive(Clone, Default)]
struct ScriptedFactory {
    sources: Arc<Mutex<VecDeque<(String, ScriptedSource)>>>,
    used: Arc<Mutex<Vec<bool>>>,
}

impl SourceFactory for ScriptedFactory {
    type Source = ScriptedSource;

    async fn create(&mut self, kind: &str) -> Result<NewSource<ScriptedSource>, SwitchError> {
        let (name, source) = self.sources.lock().unwrap().pop_front().ok_or(SwitchError::NoFile)?;
        assert_eq!(name, kind);
        Ok(NewSource { source, schedule: schedule(kind) })
    }

    async fn finish_switch(&mut self, used: bool) {
        self.used.lock().unwrap().push(used);
    }
}

fn schedule(name: &str) -> LookupSchedule {
    LookupSchedule {
        name: name.into(),
        min_interval: Duration::from_millis(10),
        max_interval: Duration::from_millis(100),
    }
}

fn script(responses: impl IntoIterator<Item = Result<LookupResponse, String>>) -> ScriptedSource {
    let script = ScriptedSource::default();
    script.responses.lock().unwrap().extend(responses);
    script
}

struct LookupFixture {
    script: ScriptedSource,
    factory: ScriptedFactory,
    clustered: bool,
    members: MemberList,
    directory: tempfile::TempDir,
}

impl LookupFixture {
    fn new(responses: impl IntoIterator<Item = Result<LookupResponse, String>>) -> Self {
        let (members, directory) = (MemberList::new("n1", 8848), tempfile::tempdir().unwrap());
        Self {
            script: script(responses),
            factory: ScriptedFactory::default(),
            clustered: true,
            members,
            directory,
        }
    }

    /// Queues a source in the factory.
    fn add_source(&self, name: &str, responses: impl IntoIterator<Item = Result<LookupResponse, String>>) {
        self.factory.sources.lock().unwrap().push_back((name.into(), script(responses)));
    }

    fn lookup(&self) -> LookupTask<ScriptedFactory> {
        let cache_path = self.directory.path().join("members.json");
        let options = LookupOptions {
            schedule: schedule("file"),
            cache_path,
            clustered: self.clustered,
            plugin_failures: PluginFailures::default(),
            clock: Clock::system(),
        };
        LookupTask::new(self.script.clone(), self.factory.clone(), options, self.members.clone())
    }

    fn addresses(&self) -> Vec<String> {
        self.members.list().load().iter().map(|member| member.ip.clone()).collect()
    }
}

#[tokio::test]
async fn requested_interval_is_clamped() {
    let setup = LookupFixture::new([
        list(&["n1", "n2"], 50),
        list(&["n1"], 1),
        Ok(LookupResponse::Unchanged(Millis(3_600_000))),
    ]);
    let mut lookup = setup.lookup();
    let waits =
        [lookup.initial_lookup().await.unwrap(), lookup.poll().await.unwrap(), lookup.poll().await.unwrap()];
    assert_eq!(waits.map(|wait| wait.as_millis()), [50, 10, 100]);
    assert_eq!(setup.addresses(), ["n1"]);
    let cookies = setup.script.cookies.lock().unwrap().clone();
    assert_eq!(cookies, [None, Some(b"n1n2".to_vec()), Some(b"n1".to_vec())]);
}

#[tokio::test]
async fn startup_without_source_uses_cached_list() {
    let setup = LookupFixture::new([list(&["n1", "n2"], 50)]);
    setup.lookup().initial_lookup().await.unwrap();
    let restarted = LookupFixture { members: MemberList::new("n1", 8848), ..setup };
    let mut lookup = restarted.lookup();
    lookup.initial_lookup().await.unwrap();
    assert_eq!(restarted.addresses(), ["n1", "n2"]);
    assert!(lookup.progress.is_from_cache() && lookup.progress.failures() == 1);
    restarted.script.responses.lock().unwrap().extend([list(&[], 50), list(&["n1", "n3"], 50)]);
    assert!(lookup.poll().await.is_err() && restarted.addresses() == ["n1", "n2"], "an empty list");
    lookup.poll().await.unwrap();
    assert!(!lookup.progress.is_from_cache() && restarted.addresses() == ["n1", "n3"]);
}

#[tokio::test]
async fn empty_result_is_a_failure_that_neither_stops_a_start_nor_replaces_the_cache() {
    for empty in [|| list(&[], 50), || Ok(LookupResponse::Unchanged(Millis(50)))] {
        let mut setup = LookupFixture::new([empty(), list(&["n1", "n2"], 50), empty(), empty()]);
        for expected in [(1, 1), (2, 0), (2, 1), (2, 1)] {
            setup.members = MemberList::new("n1", 8848);
            let mut lookup = setup.lookup();
            assert_eq!(lookup.initial_lookup().await.unwrap(), Duration::from_millis(50));
            assert_eq!((setup.addresses().len(), lookup.progress.failures()), expected);
        }
    }
}

#[tokio::test]
async fn startup_without_source_or_cache_fails() {
    let setup = LookupFixture::new([]);
    let error = setup.lookup().initial_lookup().await.unwrap_err().to_string();
    assert!(error.starts_with("lookup file: no more; no cached member list at "), "{error}");
    assert_eq!(setup.script.cookies.lock().unwrap().len(), 5);
}

#[tokio::test]
async fn later_failures_keep_the_list_until_recovery() {
    let failed = || Err("away".to_owned());
    let emptied = list(&[], 10);
    let setup =
        LookupFixture::new([list(&["n1", "n2"], 10), failed(), emptied, failed(), list(&["n1", "n3"], 10)]);
    let mut lookup = setup.lookup();
    let next = lookup.initial_lookup().await.unwrap();
    let tasks = Tasks::new();
    lookup.start(&tasks, next);
    let deadline = Instant::now() + Duration::from_secs(60);
    while setup.addresses() != ["n1", "n3"] {
        assert!(Instant::now() < deadline && setup.addresses() == ["n1", "n2"]);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    tasks.drain(deadline).await.unwrap();
}

#[tokio::test]
async fn missing_ipv6_response_removes_no_members() {
    let setup = LookupFixture::new([
        list(&["127.0.0.2", "127.0.0.3", "fd00::1"], 50),
        ipv4_only(&["127.0.0.3"]),
        ipv4_only(&["127.0.0.3", "127.0.0.4"]),
        list(&["127.0.0.4"], 50),
    ]);
    let mut lookup = setup.lookup();
    lookup.initial_lookup().await.unwrap();
    let others = || setup.addresses().split_off(1);
    for expected in [&["127.0.0.3", "fd00::1"][..], &["127.0.0.3", "127.0.0.4", "fd00::1"], &["127.0.0.4"]] {
        lookup.poll().await.unwrap();
        assert_eq!(others(), expected);
    }
}

#[tokio::test]
async fn startup_restores_ipv6_members_from_cache() {
    let setup = LookupFixture::new([list(&["127.0.0.2", "fd00::1"], 50)]);
    setup.lookup().initial_lookup().await.unwrap();
    let restarted = LookupFixture { members: MemberList::new("n1", 8848), ..setup };
    restarted.script.responses.lock().unwrap().push_back(ipv4_only(&["127.0.0.3"]));
    restarted.lookup().initial_lookup().await.unwrap();
    assert_eq!(restarted.addresses(), ["n1", "127.0.0.3", "fd00::1"]);
}

#[tokio::test]
async fn first_startup_accepts_partial_list_on_last_attempt() {
    let setup = LookupFixture::new((0..5).map(|_| ipv4_only(&["127.0.0.2"])));
    setup.lookup().initial_lookup().await.unwrap();
    assert_eq!(setup.addresses(), ["n1", "127.0.0.2"]);
    assert!(setup.script.responses.lock().unwrap().is_empty(), "a partial list is retried like a failure");
    let recovering = LookupFixture::new([ipv4_only(&["127.0.0.2"]), list(&["127.0.0.2", "fd00::1"], 50)]);
    recovering.lookup().initial_lookup().await.unwrap();
    assert_eq!(recovering.addresses(), ["n1", "127.0.0.2", "fd00::1"]);
}

#[tokio::test]
async fn source_is_unhealthy_after_twelve_consecutive_failures() {
    let failures = (0..12).map(|_| Err("away".to_owned()));
    let setup = LookupFixture::new([list(&["n1", "n2"], 10)].into_iter().chain(failures));
    let mut lookup = setup.lookup();
    lookup.initial_lookup().await.unwrap();
    for failed in 1..=12 {
        assert!(lookup.progress.is_healthy());
        lookup.poll().await.unwrap_err();
        assert_eq!(lookup.progress.consecutive_failures(), failed);
    }
    assert!(!lookup.progress.is_healthy() && setup.addresses() == ["n1", "n2"]);
    setup.script.responses.lock().unwrap().push_back(list(&["n1"], 10));
    lookup.poll().await.unwrap();
    assert!(lookup.progress.is_healthy() && lookup.progress.failures() == 12);
}

#[tokio::test]
async fn switch_succeeds_when_new_source_responds() {
    let setup = LookupFixture::new([list(&["n1", "n2"], 50)]);
    setup.add_source("dns", [list(&["n1", "n3"], 50), list(&["n1", "n4"], 50)]);
    let mut lookup = setup.lookup();
    let next = lookup.initial_lookup().await.unwrap();
    let tasks = Tasks::new();
    let handle = lookup.start(&tasks, next);
    handle.switch("dns").await.unwrap();
    assert_eq!(*handle.progress().kind(), "dns");
    assert_eq!(setup.members.list().load()[0].extend_info["lookup"], "dns");
    let deadline = Instant::now() + Duration::from_secs(60);
    while setup.addresses() != ["n1", "n4"] {
        assert!(Instant::now() < deadline && setup.addresses() == ["n1", "n3"]);
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    assert_eq!(*setup.factory.used.lock().unwrap(), [true]);
    tasks.drain(deadline).await.unwrap();
    assert!(matches!(handle.switch("dns").await, Err(SwitchError::Stopping)));
}

#[tokio::test]
async fn failed_switch_keeps_current_source() {
    let setup =
        LookupFixture { clustered: false, ..LookupFixture::new([list(&["n1"], 50), list(&["n1"], 50)]) };
    setup.add_source("dns", [Err("away".into())]);
    setup.add_source("dns", [list(&[], 50)]);
    setup.add_source("dns", [Ok(LookupResponse::Unchanged(Millis(50)))]);
    setup.add_source("dns", [list(&["n1", "n3"], 50)]);
    let mut lookup = setup.lookup();
    lookup.initial_lookup().await.unwrap();
    let mut errors = Vec::new();
    for _ in 0..5 {
        errors.push(lookup.switch("dns").await.unwrap_err().to_string());
    }
    assert_eq!(
        errors,
        [
            "lookup dns: away; keeping the members found by file",
            "lookup dns returned no members",
            "lookup dns returned no members",
            "lookup dns returned other members, but this node was started standalone; set cluster.secret and restart it",
            "this node was not started from a settings file",
        ]
    );
    assert_eq!(*setup.factory.used.lock().unwrap(), [false; 5]);
    assert_eq!((setup.addresses(), lookup.schedule.name.as_str()), (vec!["n1".to_owned()], "file"));
    lookup.poll().await.unwrap();
    let cookies = setup.script.cookies.lock().unwrap().clone();
    assert_eq!(cookies, [None, Some(b"n1".to_vec())]);
}

#[tokio::test]
async fn standalone_node_stays_standalone() {
    let setup = LookupFixture {
        clustered: false,
        ..LookupFixture::new([list(&["n1"], 10), list(&["n1", "n2"], 10)])
    };
    let mut lookup = setup.lookup();
    lookup.initial_lookup().await.unwrap();
    lookup.serving = true;
    let error = lookup.poll().await.unwrap_err().to_string();
    assert!(error.contains("cluster.secret") && setup.addresses() == ["n1"], "{error}");
}
