//! Conditional changes, comments, and the promotion of a beta release.

use crate::common::node;
use muster_tests::{Reply, Request, name};
use serde_json::{Value, json};

const CONFIG: &str = "/nacos/v3/admin/muster/config";

/// A configuration of its own for a test.
struct Subject(String);

impl Subject {
    fn new() -> Self {
        Self(format!("groupName=G&dataId={}", name("terms")))
    }

    fn send(&self, method: &str, path: &str, form: &str) -> Reply {
        node().send(&Request::new(method, format!("{CONFIG}{path}?{}", self.0)).form(form))
    }

    fn get(&self, path: &str, query: &str) -> Value {
        node().get(format!("{CONFIG}{path}?{}&{query}", self.0)).data()
    }

    fn md5(&self, version: &str) -> String {
        let state = self.get("", "");
        let found = state["versions"].as_array().expect("versions").iter().find(|v| v["name"] == version);
        found.and_then(|version| version["md5"].as_str()).unwrap_or("none").to_owned()
    }

    fn conditions(&self) -> String {
        format!("grayName=beta&expectedMd5={}&expectedFormalMd5={}", self.md5("beta"), self.md5(""))
    }
}

#[track_caller]
fn assert_conflict(reply: Reply) {
    reply.failure(409, 60001, "version conflict");
}

#[test]
fn a_write_fails_unless_the_versions_are_as_the_author_saw_them() {
    let config = Subject::new();
    config.send("POST", "", "content=1&expectedMd5=none").data();
    assert_conflict(config.send("POST", "", "content=2&expectedMd5=none"));
    let formal = config.md5("");
    config.send("POST", "", "content=b&betaIps=127.0.0.7&expectedMd5=none").data();
    let seen = format!("expectedMd5={}&expectedRule=127.0.0.7", config.md5("beta"));
    config.send("POST", "", &format!("content=b&betaIps=127.0.0.8&{seen}")).data();
    assert_conflict(config.send("POST", "", &format!("content=c&betaIps=127.0.0.7&{seen}")));
    let stop = |terms: &str| node().delete(format!("{CONFIG}?{}&{terms}", config.0));
    assert_conflict(stop(&format!("grayName=beta&{seen}")));
    let seen = seen.replace("0.7", "0.8");
    assert_conflict(stop(&format!("grayName=beta&{seen}&expectedFormalMd5=none")));
    stop(&format!("grayName=beta&{seen}&expectedFormalMd5={formal}")).data();
    assert_conflict(config.send("POST", "", &format!("content=c&betaIps=127.0.0.8&{seen}")));
    stop(&format!("expectedMd5={formal}")).data();
    assert_conflict(config.send("POST", "", &format!("content=2&expectedMd5={formal}")));
    for invalid in ["expectedMd5=", "expectedMd5=0", "expectedRule=x", "comment=a%0Ab"] {
        assert_eq!(config.send("POST", "", &format!("content=2&{invalid}")).status, 400, "{invalid}");
    }
    assert_eq!(config.get("", "")["versions"], json!([]));
}

#[test]
fn a_promotion_replaces_only_what_the_user_saw() {
    let (config, large) = (Subject::new(), "x".repeat(200_000));
    config.send("POST", "", "content=old&desc=kept&type=properties").data();
    config.send("POST", "", "content=first&betaIps=127.0.0.7").data();
    assert_eq!(config.get("/promotion", "grayName=beta")["formal"], "unchanged");
    let seen = config.conditions();
    config.send("POST", "", "content=password&keepNotes=true").data();
    assert_conflict(config.send("POST", "/promotion", &seen));
    let seen = config.conditions();
    config.send("POST", "", &format!("content={large}&betaIps=127.0.0.7")).data();
    assert_conflict(config.send("POST", "/promotion", &seen));
    assert_eq!(config.send("POST", "/promotion", "grayName=beta").status, 400);

    let record = |id: &Value| {
        let target = format!("/nacos/v3/admin/cs/history?{}&nid={}", config.0, id.as_str().expect("an id"));
        node().get(target).data()["content"].take()
    };
    let promotion = config.get("/promotion", "grayName=beta");
    assert_eq!((&promotion["formal"], record(&promotion["baseRecord"])), (&json!("changed"), json!("old")));

    let seen = config.conditions();
    config.send("POST", "/promotion", &format!("{seen}&comment=tested")).data();
    assert_conflict(config.send("POST", "/promotion", &seen));
    let state = config.get("", "");
    let [version] = &state["versions"].as_array().expect("versions")[..] else { panic!("a beta is left") };
    assert_eq!((&version["description"], &version["type"]), (&json!("kept"), &json!("properties")));
    let changes = config.get("/history", "")["items"].take();
    let summary =
        |at: usize| json!([changes[at]["operation"], changes[at]["version"], changes[at]["comment"]]);
    assert_eq!(
        [summary(0), summary(1)],
        [json!(["update", "", "tested"]), json!(["delete", "beta", "tested"])]
    );
    assert!(state["content"] == large && record(&changes[1]["id"]) == large);
    assert_eq!(record(&changes[0]["id"]), "password");
}
