//! Plugin distribution: bundles, and a real OCI registry (Debian's `docker-registry`).

use super::trust::PluginAuthor;
use muster_tests::http::{Http, Request};
use muster_tests::ports::free_port;
use muster_tests::process::Process;
use muster_tests::tls::TlsFiles;
use muster_tests::wait::{ensure, eventually};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);

/// Reads a plugin's component, manifest and signature from a directory.
fn files(author: &PluginAuthor, dir: &str, name: &str) -> Vec<Vec<u8>> {
    ["wasm", "toml", "sig"].map(|extension| author.read(&format!("{dir}/{name}.{extension}"))).to_vec()
}

/// Unpacked files are named after the plugin, not after the original file.
fn assert_same_files(author: &PluginAuthor, dir: &str) {
    assert_eq!(files(author, dir, "TCP"), files(author, "plugins", "tcp"), "byte for byte");
}

#[test]
fn bundle_transfers_a_plugin_offline() {
    let author = PluginAuthor::new();
    author.run_ok(&["pack", "plugins/tcp.wasm", "--out", "a.tar"]);
    author.run_ok(&["pack", "plugins/tcp.wasm", "--out", "b.tar"]);
    let bundle = author.read("a.tar");
    assert_eq!(bundle, author.read("b.tar"), "the same plugins make the same bundle");
    let listed = Command::new("tar").arg("-tf").arg(author.path("a.tar")).output().expect("tar");
    let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
    assert!(listed.starts_with("oci-layout\nindex.json\nblobs/sha256/"), "{listed}");
    let output = author.run_ok(&["unpack", "a.tar", "--directory", "got", "--key", "team.key.pub"]);
    assert!(output.contains("signed by ed25519:") && output.contains("package sha256:"), "{output}");
    assert_same_files(&author, "got");
    author.run_ok(&["unpack", "a.tar", "--directory", "got", "--key", "team.key.pub"]);
    // Flip one bit of the component inside the archive.
    let component = author.read("plugins/tcp.wasm");
    let offset = bundle
        .windows(component.len())
        .position(|part| part == component)
        .expect("the bundle contains the component");
    let mut changed = bundle.clone();
    changed[offset + component.len() / 2] ^= 1;
    author.write("changed.tar", changed);
    author.assert_rejected(&["unpack", "changed.tar", "--directory", "no"], &["digest mismatch"]);
    author.assert_rejected(&["unpack", "plugins/tcp.wasm", "--directory", "no"], &["plugins/tcp.wasm: "]);
    author.run_ok(&["keygen", "other.key"]);
    author.assert_rejected(
        &["unpack", "a.tar", "--directory", "no", "--key", "other.key.pub"],
        &["TCP: it is signed by", "not in plugins.trust-keys"],
    );
    assert!(!author.path("no").exists(), "a rejected plugin left files behind");
}

#[test]
fn unpack_overwrites_another_version_only_with_replace() {
    let author = PluginAuthor::new();
    author.run_ok(&["pack", "plugins/tcp.wasm", "--out", "old.tar"]);
    author.run_ok(&["unpack", "old.tar", "-d", "got"]);
    let manifest = author.text("plugins/tcp.toml") + "[limits]\nmemory = \"32MiB\"\n";
    author.write("plugins/tcp.toml", manifest);
    author
        .assert_rejected(&["pack", "plugins/tcp.wasm", "--out", "new.tar"], &["does not match these files"]);
    std::fs::remove_file(author.path("plugins/tcp.sig")).expect("removed");
    author.run_ok(&["pack", "plugins/tcp.wasm", "--out", "new.tar"]);
    author.assert_rejected(
        &["unpack", "new.tar", "-d", "got"],
        &["a different version", "muster plugin diff", "--replace"],
    );
    author.assert_rejected(
        &["unpack", "new.tar", "-d", "got", "--replace", "--key", "team.key.pub"],
        &["not signed"],
    );
    let output = author.run_ok(&["unpack", "new.tar", "-d", "got", "--replace"]);
    assert!(output.contains("not signed") && !author.path("got/TCP.sig").exists(), "{output}");
    author.write("node.toml", format!("[plugins]\ntrust-keys = [{:?}]\n", author.key()));
    author
        .assert_rejected(&["unpack", "new.tar", "-d", "got", "--config", "node.toml"], &["it is not signed"]);
}

/// A registry process for one test.
struct OciRegistry {
    _process: Process,
    http: Http,
    repository: String,
}

impl OciRegistry {
    fn start(author: &PluginAuthor) -> Self {
        Self::with(author, "", "")
    }

    /// Starts a registry with extra YAML settings: keys of the `http` section, and further sections.
    fn with(author: &PluginAuthor, http: &str, extra: &str) -> Self {
        let port = free_port();
        author.write(
            "registry.yml",
            format!(
                "version: 0.1\nlog: {{level: error}}\nstorage: {{filesystem: {{rootdirectory: {:?}}}}}\n\
                 http: {{addr: \"127.0.0.1:{port}\"{http}}}\n{extra}",
                author.path("registry")
            ),
        );
        let candidates = ["/usr/bin/docker-registry", "/usr/local/bin/docker-registry"];
        let program = candidates.into_iter().find(|path| std::path::Path::new(path).exists());
        let program = program.expect("install the package docker-registry (tests/run does)");
        let mut command = Command::new(program);
        command.arg("serve").arg(author.path("registry.yml"));
        let process = Process::start(&mut command, None);
        let http = Http { addr: ([127, 0, 0, 1], port).into() };
        let log = process.log.clone();
        eventually(DEADLINE, || {
            let open = std::net::TcpStream::connect(http.addr).is_ok();
            ensure(open, || format!("no registry: {}", log.text()))
        });
        Self { _process: process, http, repository: format!("127.0.0.1:{port}/team/tcp") }
    }
}

#[test]
fn plugin_is_pushed_and_pulled_by_digest() {
    let author = PluginAuthor::new();
    let registry = OciRegistry::start(&author);
    let tagged = format!("{}:1.0", registry.repository);
    let push = |reference: &str| {
        author.run_ok(&["push", "plugins/tcp.wasm", reference, "--plain-http"]).trim().to_owned()
    };
    let pinned = push(&tagged);
    let (named, digest) = pinned.split_once('@').expect("pinned");
    assert!(named == tagged && digest.starts_with("sha256:"), "{pinned}");
    assert_eq!(
        push(&registry.repository),
        format!("{}@{digest}", registry.repository),
        "the same plugin, again"
    );
    // Check the manifest as any other OCI client sees it.
    let request = Request::new("GET", format!("/v2/team/tcp/manifests/{digest}"));
    let request = request.header("Accept", "application/vnd.oci.image.manifest.v1+json");
    let manifest = registry.http.send(&request).json();
    assert_eq!(manifest["config"]["mediaType"], "application/vnd.wasm.config.v0+json");
    let layers = manifest["layers"].as_array().expect("layers");
    assert!(layers.len() == 1 && layers[0]["mediaType"] == "application/wasm", "{manifest}");
    assert_eq!(registry.http.get("/v2/team/tcp/tags/list").json()["tags"][0], "1.0");
    // The bundle contains the same artifact.
    assert!(author.run_ok(&["pack", "plugins/tcp.wasm", "-o", "b.tar"]).contains(digest));
    author.run_ok(&["pull", &pinned, "--plain-http", "-d", "got", "--key", "team.key.pub"]);
    assert_same_files(&author, "got");
    author.assert_rejected(&["pull", &tagged, "--plain-http", "-d", "no"], &["is not pinned", "@sha256:"]);
    let other = format!("{}@sha256:{}", registry.repository, "0".repeat(64));
    author.assert_rejected(&["pull", &other, "--plain-http", "-d", "no"], &["404"]);
    author.assert_rejected(&["pull", &pinned, "-d", "no"], &["127.0.0.1: "]);
    // Corrupt the registry's data: the component blob, then the image manifest.
    let component = layers[0]["digest"].as_str().expect("a digest").to_owned();
    for (digest, expected_text) in [(component.as_str(), "digest mismatch"), (digest, "muster: ")] {
        let hex = digest.strip_prefix("sha256:").expect("a digest");
        let blob = format!("registry/docker/registry/v2/blobs/sha256/{}/{hex}/data", &hex[..2]);
        let original = author.read(&blob);
        let mut changed = original.clone();
        let middle = changed.len() / 2;
        changed[middle] ^= 1;
        author.write(&blob, changed);
        author.assert_rejected(&["pull", &pinned, "--plain-http", "-d", "no"], &[expected_text]);
        author.write(&blob, original);
    }
    author.run_ok(&["pull", &pinned, "--plain-http", "-d", "got"]);
    assert!(!author.path("no").exists(), "a rejected plugin left files behind");
}

#[test]
fn credentials_are_sent_only_to_the_tls_registry() {
    let author = PluginAuthor::new();
    let tls = TlsFiles::new();
    // bcrypt of "open sesame"
    author.write("htpasswd", "me:$2b$04$.FPnSG7j7kzaGvgXbJyiKOoCOUhAIS9oMgCvgKo9J6AyKDAY5je6e\n");
    let http =
        format!(", tls: {{certificate: {:?}, key: {:?}}}", tls.path("server.pem"), tls.path("server.key"));
    let auth = format!("auth: {{htpasswd: {{realm: muster, path: {:?}}}}}\n", author.path("htpasswd"));
    let registry = OciRegistry::with(&author, &http, &auth);
    author.write("password", "open sesame\n");
    author.write("wrong", "open barley\n");
    let ca = tls.path("ca.pem");
    let repository = registry.repository.as_str();
    let push = ["push", "plugins/tcp.wasm", repository];
    author.assert_rejected(&push, &["127.0.0.1: ", "certificate"]);
    let push = [&push[..], &["--ca", &ca]].concat();
    author.assert_rejected(&push, &["requires authentication: pass --user NAME --password-file FILE"]);
    let credentials = |file| ["--user", "me", "--password-file", file];
    let (code, output) = author.muster(&[&push[..], &credentials("wrong")].concat());
    assert!(code == Some(1) && output.contains("401") && !output.contains("barley"), "{output}");
    let pinned = author.run_ok(&[&push[..], &credentials("password")].concat()).trim().to_owned();
    let pull = ["pull", &pinned, "--ca", &ca, "-d", "got", "--key", "team.key.pub"];
    author.run_ok(&[&pull[..], &credentials("password")].concat());
    assert_same_files(&author, "got");
    author.assert_rejected(&["pull", &pinned, "--plain-http", "-d", "no"], &["400"]);
}

/// Received requests: the request line and the `Authorization` header.
type RequestLog = Arc<Mutex<Vec<(String, Option<String>)>>>;

/// Starts a server that responds with the callback's result: the head after the HTTP version, and the body.
fn spawn_scripted_server(
    respond: impl Fn(&str, Option<&str>) -> (String, Vec<u8>) + Send + 'static,
) -> (u16, RequestLog) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("bound").port();
    let requests = RequestLog::default();
    let request_log = requests.clone();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let mut head = Vec::new();
            let reader = BufReader::new(stream.try_clone().expect("a second handle"));
            head.extend(reader.lines().map_while(Result::ok).take_while(|line| !line.is_empty()));
            let line = head.first().cloned().unwrap_or_default();
            let is_authorization = |line: &&String| line.to_ascii_lowercase().starts_with("authorization: ");
            let credentials = head
                .iter()
                .find(is_authorization)
                .and_then(|line| line.split_once(": "))
                .map(|(_, credentials)| credentials.to_owned());
            request_log.lock().expect("lock is not poisoned").push((line.clone(), credentials.clone()));
            let (status, body) = respond(&line, credentials.as_deref());
            let length = body.len();
            // The client may have disconnected.
            let _ =
                write!(stream, "HTTP/1.1 {status}\r\ncontent-length: {length}\r\nconnection: close\r\n\r\n");
            let _ = stream.write_all(&body);
        }
    });
    (port, requests)
}

/// Like public registries, this one issues bearer tokens and redirects blob requests to another host.
#[test]
fn bearer_token_is_not_forwarded_on_redirect() {
    let author = PluginAuthor::new();
    let output = author.run_ok(&["pack", "plugins/tcp.wasm", "-o", "b.tar"]);
    let digest = output.split_whitespace().nth(1).expect("a digest").to_owned();
    let hex = digest.strip_prefix("sha256:").expect("a digest");
    let unpacked =
        Command::new("tar").arg("-xf").arg(author.path("b.tar")).arg("-C").arg(author.path("")).status();
    assert!(unpacked.is_ok_and(|status| status.success()));
    let manifest = author.read(&format!("blobs/sha256/{hex}"));
    let component = author.read("plugins/tcp.wasm");
    let (store, store_requests) = spawn_scripted_server(move |_, _| ("200 OK".into(), component.clone()));
    let (realm, token_requests) =
        spawn_scripted_server(|_, _| ("200 OK".into(), br#"{"token":"t0ken"}"#.to_vec()));
    let (port, requests) = spawn_scripted_server(move |line, credentials| {
        if !line.contains("/v2/") || credentials != Some("Bearer t0ken") {
            let challenge = format!(
                "401 Unauthorized\r\nwww-authenticate: Bearer realm=\"http://127.0.0.1:{realm}/token\",\
                 service=\"registry\",scope=\"repository:team/tcp:pull\""
            );
            return (challenge, Vec::new());
        }
        if line.contains("/manifests/") {
            return ("200 OK".into(), manifest.clone());
        }
        (format!("307 Temporary Redirect\r\nlocation: http://127.0.0.1:{store}/elsewhere?x=y"), Vec::new())
    });
    author.write("password", "open sesame\n");
    let reference = format!("127.0.0.1:{port}/team/tcp@{digest}");
    let credentials = ["--user", "me", "--password-file", "password"];
    author.run_ok(&[&["pull", &reference, "--plain-http", "-d", "got"][..], &credentials].concat());
    assert_same_files(&author, "got");
    let token_requests = token_requests.lock().expect("lock is not poisoned").clone();
    assert_eq!(
        token_requests,
        [(
            "GET /token?service=registry&scope=repository%3Ateam%2Ftcp%3Apull HTTP/1.1".to_owned(),
            Some("Basic bWU6b3BlbiBzZXNhbWU=".to_owned())
        )]
    );
    let requests = requests.lock().expect("lock is not poisoned").clone();
    assert_eq!(requests.len(), 3, "{requests:?}");
    assert!(requests[0].1.is_none(), "credentials were sent before a challenge: {requests:?}");
    let requests = store_requests.lock().expect("lock is not poisoned").clone();
    assert_eq!(requests, [("GET /elsewhere?x=y HTTP/1.1".to_owned(), None)]);
}
