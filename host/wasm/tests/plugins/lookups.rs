//! Member lookups: oversized results, and files and endpoints that are not granted.

use crate::support::*;
use muster_wasm::{
    LookupCall, LookupFiles, LookupNames, LookupResponse, PluginKind, PluginVersion, Settings, ThisNode,
};
use std::{os::unix::fs::symlink, sync::Arc, time::Duration};

fn lookup_call(mode: &str) -> LookupCall {
    LookupCall {
        node: ThisNode { address: "127.0.0.1".into(), port: 8848, standalone: false },
        settings: settings(mode),
        cookie: None,
        files: LookupFiles::default(),
        endpoints: Vec::new(),
        names: LookupNames::default(),
        denial_hint: None,
        deadline: DEADLINE,
    }
}

async fn lookup(fixture: &HostFixture, guest: &str, fetch: &[&str], files: &[&str]) -> PluginVersion {
    let owned = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect();
    let mut manifest = manifest_for("guest", PluginKind::MemberLookup);
    manifest.grants.fetch = owned(fetch);
    manifest.grants.files = owned(files);
    fixture.load(guest, manifest).await.unwrap();
    fixture.host.active(PluginKind::MemberLookup, "guest").unwrap()
}

pub async fn huge_cookie(fixture: &HostFixture) {
    let lookup = lookup(fixture, "huge_cookie", &[], &[]).await;
    for (mode, code) in [
        ("", "plugin.output-too-large"),
        ("members", "plugin.output-too-large"),
        ("address", "plugin.wrong-answer"),
    ] {
        let error = lookup.find_members(lookup_call(mode)).await.unwrap_err();
        assert_eq!(error.code(), code, "{mode}: {error}");
    }
    let LookupResponse::Changed { members, cookie, next, .. } =
        lookup.find_members(lookup_call("fits")).await.unwrap()
    else {
        panic!("nothing changed");
    };
    assert_eq!((members.len(), cookie.len(), next.0), (1, 4096, 1000), "the minimum interval is one second");
    let with_cookie = LookupCall { cookie: Some(vec![0; 7200]), ..lookup_call("cookie") };
    let LookupResponse::Unchanged(next) = lookup.find_members(with_cookie).await.unwrap() else {
        panic!("changed")
    };
    assert_eq!(next.0, 3_600_000, "the maximum interval is one hour");
}

pub async fn names_members(fixture: &HostFixture) {
    let lookup = lookup(fixture, "names_members", &[], &[]).await;
    let prepared = |guest: &'static str| async move {
        let manifest = manifest_for("guest", PluginKind::MemberLookup);
        fixture.host.prepare(component(guest).await, manifest).await.unwrap()
    };
    let other = prepared("names_members:others").await;
    lookup.find_members(lookup_call("")).await.unwrap();
    for (version, expected) in [(other, &["127.0.0.77"][..]), (prepared("names_members:nobody").await, &[])] {
        let result = version.find_members(lookup_call("")).await.unwrap();
        let LookupResponse::Changed { members, .. } = result else { panic!("nothing changed") };
        assert_eq!(members.iter().map(|member| member.address.as_str()).collect::<Vec<_>>(), expected);
    }
}

pub async fn reads_around(fixture: &HostFixture) {
    let lookup = lookup(fixture, "reads_around", &["url"], &["list", "link", "absent", "../outside"]).await;
    let root = tempfile::tempdir().unwrap();
    let dir = root.path().join("conf");
    std::fs::create_dir(&dir).unwrap();
    std::fs::write(dir.join("list"), "10.0.0.1").unwrap();
    std::fs::write(dir.join("other"), "not granted").unwrap();
    std::fs::write(root.path().join("outside"), "secret").unwrap();
    symlink("../outside", dir.join("link")).unwrap();
    let page = b"HTTP/1.1 200 OK\r\ncontent-length: 5\r\n\r\nhello".to_vec();
    let url = format!("http://{}/nacos/serverlist", serve_response(page).await);
    let mut settings = Settings::clone(&settings("list other link absent ../outside /etc/passwd"));
    settings.insert("url".into(), url.clone());
    settings.insert("other".into(), url);
    let names = ["list", "other", "link", "absent", "../outside", "/etc/passwd"];
    let call = LookupCall {
        settings: Arc::new(settings),
        files: LookupFiles { dir, names: names.map(Into::into).into() },
        endpoints: vec!["url".into(), "other".into()],
        names: LookupNames::default(),
        ..lookup_call("")
    };
    let LookupResponse::Changed { members, next, .. } = lookup.find_members(call).await.unwrap() else {
        panic!("unchanged")
    };
    assert_eq!(next.0, 3_600_000);
    let actual: Vec<_> =
        members[0].metadata.iter().map(|(resource, actual)| (resource.as_str(), actual.as_str())).collect();
    assert_eq!(
        actual,
        [
            ("list", "10.0.0.1"),
            ("other", "denied"),
            ("link", "denied"),
            ("absent", "missing"),
            ("../outside", "denied"),
            ("/etc/passwd", "denied"),
            ("Some(\"url\")", "hello"),
            ("Some(\"other\")", "FetchError::Denied"),
            ("None", "FetchError::Denied"),
        ]
    );
}

#[tokio::test]
async fn endpoint_timeout_is_not_a_plugin_fault() {
    let fixture = HostFixture::new().await;
    let lookup = lookup(&fixture, "reads_around", &["url"], &["list"]).await;
    let settings = Settings::from([("url".into(), format!("http://{}/", fixture.silent))]);
    let call = LookupCall {
        settings: Arc::new(settings),
        endpoints: vec!["url".into()],
        names: LookupNames::default(),
        deadline: Duration::from_millis(300),
        ..lookup_call("")
    };
    assert_eq!(lookup.find_members(call).await.unwrap_err().code(), "plugin.endpoint-timed-out");
    fixture.assert_still_serves().await;
}

#[tokio::test]
async fn unavailable_source_does_not_quarantine_the_lookup() {
    let fixture = HostFixture::new().await;
    let component = include_bytes!("../../../../tests/museum/0.1.0/member-lookup.wasm");
    let mut manifest = manifest_for("file", PluginKind::MemberLookup);
    manifest.grants.files = vec!["cluster.conf".into()];
    fixture.host.load(bytes::Bytes::from_static(component), manifest).await.unwrap();
    let lookup = fixture.host.active(PluginKind::MemberLookup, "file").unwrap();
    let dir = tempfile::tempdir().unwrap();
    let call = || LookupCall {
        files: LookupFiles { dir: dir.path().into(), names: vec!["cluster.conf".into()] },
        settings: Arc::default(),
        ..lookup_call("")
    };
    for _ in 0..30 {
        assert_eq!(lookup.find_members(call()).await.unwrap_err().code(), "plugin.fault.internal");
    }
    std::fs::write(dir.path().join("cluster.conf"), "10.0.0.1").unwrap();
    assert!(matches!(lookup.find_members(call()).await.unwrap(), LookupResponse::Changed { .. }));
}

pub async fn inactive_version_needs_the_same_grants(fixture: &HostFixture) {
    let mut manifest = manifest_for("guest", PluginKind::MemberLookup);
    manifest.grants.fetch = vec!["url".into()];
    let version = fixture.host.prepare(component("fetches_members").await, manifest).await.unwrap();
    // The call has no URL.
    let error = version.find_members(lookup_call("")).await.unwrap_err();
    assert!(error.to_string().contains("the source is down"), "{error}");
}
