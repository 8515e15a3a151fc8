//! Behaviour that packages rely on: running without a settings file, the image's variables, `init`, `health`, systemd's
//! notifications, completions and man pages.

use muster_tests::encryption::is_stored;
use muster_tests::node::{START_DEADLINE, binary};
use muster_tests::ports::free_port;
use muster_tests::process::{Process, cache_dir, run, wait_for_line};
use muster_tests::tls::TlsFiles;
use muster_tests::wait::ensure;
use muster_tests::{Config, Http, Node, eventually};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;
use tempfile::TempDir;

const DEADLINE: Duration = Duration::from_secs(120);

type Environment<'a> = [(&'a str, &'a str)];

/// Returns a command that inherits no variable, and has no usable temporary directory.
fn muster(environment: &Environment<'_>, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.env_clear().env("TMPDIR", "/nonexistent").current_dir("/");
    command.env("MUSTER_PLUGINS__CACHE_DIR", cache_dir().join("plugin-cache"));
    command.envs(environment.iter().copied()).args(arguments);
    command
}

fn outcome(environment: &Environment<'_>, arguments: &[&str]) -> (Option<i32>, String) {
    let (status, output) = Process::start(&mut muster(environment, arguments), None).finish(START_DEADLINE);
    (status.code(), output)
}

#[track_caller]
fn assert_outcome(environment: &Environment<'_>, arguments: &[&str], code: i32, expected: &str) {
    let (actual, output) = outcome(environment, arguments);
    assert!(actual == Some(code) && output.contains(expected), "{arguments:?}: {actual:?}: {output}");
}

#[track_caller]
fn wait_for_success(environment: &Environment<'_>, arguments: &[&str]) {
    eventually(DEADLINE, || {
        let (code, output) = outcome(environment, arguments);
        ensure(code == Some(0), || output)
    });
}

fn serve(environment: &Environment<'_>) -> Process {
    let process = Process::start(&mut muster(environment, &["serve"]), None);
    wait_for_line(&process.log, "muster ready ", START_DEADLINE);
    process
}

fn directory() -> (TempDir, String) {
    let directory = TempDir::with_prefix("muster-cli-").expect("a temporary directory");
    let path = directory.path().display().to_string();
    (directory, path)
}

/// The socket on which systemd receives notifications.
struct Systemd(mpsc::Receiver<String>);

impl Systemd {
    /// Listens on a path, or on an abstract name that starts with `@`.
    fn listen(name: &str) -> Self {
        let address = name
            .strip_prefix('@')
            .map_or_else(|| SocketAddr::from_pathname(name), SocketAddr::from_abstract_name);
        let socket = UnixDatagram::bind_addr(&address.expect("an address")).expect("bound");
        let (sender, messages) = mpsc::channel();
        // The socket's queue is short.
        std::thread::spawn(move || {
            let mut message = [0; 1024];
            while let Ok(size) = socket.recv(&mut message)
                && sender.send(String::from_utf8_lossy(&message[..size]).into_owned()).is_ok()
            {}
        });
        Self(messages)
    }

    /// Skips messages until one contains `text`, and returns it.
    #[track_caller]
    fn wait_for(&self, text: &str) -> String {
        eventually(START_DEADLINE, || {
            self.0.try_iter().find(|message| message.contains(text)).ok_or(format!("no {text}"))
        })
    }
}

#[test]
fn node_runs_without_a_settings_file_and_notifies_systemd() {
    let (_home, home) = directory();
    let socket = format!("@{home}");
    let systemd = Systemd::listen(&socket);
    let local = [("HOME", home.as_str()), ("MUSTER_HTTP__BIND", "127.0.0.1:0")];
    let unit = [&local[..], &[("NOTIFY_SOCKET", &socket), ("WATCHDOG_USEC", "600000")]].concat();
    let mut node = Process::start(&mut muster(&unit, &["serve"]), None);
    assert!(systemd.wait_for("READY=1").contains("\nSTATUS=serving"));
    systemd.wait_for("WATCHDOG=1");
    systemd.wait_for("WATCHDOG=1");
    node.signal("HUP");
    assert!(systemd.wait_for("RELOADING=1").contains("\nMONOTONIC_USEC="));
    systemd.wait_for("READY=1");
    assert_outcome(&local, &["health", "--timeout", "60s", "-o", "json"], 0, "\"ok\": true");
    // Outside the image, the node's settings do not redirect other commands.
    assert_outcome(&local, &["status", "--help"], 0, "[default: http://127.0.0.1:8848/nacos]");
    node.terminate();
    systemd.wait_for("STOPPING=1");
    let (status, log) = node.finish(DEADLINE);
    assert!(status.success() && !log.contains("failed to reload"), "{log}");
    assert!(log.contains(&format!("{home}/.local/share/muster")), "{log}");
    assert!(Path::new(&home).join(".local/share/muster/muster.redb").exists());
    assert_outcome(&local, &["health", "--live"], 1, "not live: ");
}

#[test]
fn init_writes_a_cluster_whose_first_member_starts_alone() {
    let (_root, root) = directory();
    let ports = [(); 3].map(|()| free_port());
    let members = ports.map(|port| format!("127.0.0.1:{port}"));
    let init = ["init", &root, "--member", &members.join(",")];
    let files = ports.map(|port| format!("{root}/127.0.0.1-{port}/muster.toml"));
    assert_outcome(&[], &init, 0, &format!("muster serve --config {}", files[2]));
    let secret = Path::new(&files[0]).with_file_name("cluster.secret");
    assert_eq!(secret.metadata().expect("a secret").permissions().mode() & 0o777, 0o600);
    let generated = std::fs::read(&secret).expect("a secret");
    assert_outcome(&[], &init, 1, "exists");
    assert_eq!(std::fs::read(&secret).expect("a secret"), generated);
    assert_outcome(&[], &["check-config", &files[0]], 0, ": valid");

    let socket = format!("{root}/notify");
    let systemd = Systemd::listen(&socket);
    let [first, second, third] = files.each_ref().map(|file| [("MUSTER_CONFIG", file.as_str())]);
    let _first = Process::start(&mut muster(&[first[0], ("NOTIFY_SOCKET", &socket)], &["serve"]), None);
    assert!(systemd.wait_for("READY=1").contains("STATUS=not ready for clients: "));
    assert_outcome(&first, &["health", "--timeout", "60s"], 1, "belongs to no group yet");
    assert_outcome(&first, &["health", "--timeout", "60s", "--live"], 0, "live");
    let (_second, mut last) = (serve(&second), serve(&third));
    systemd.wait_for("STATUS=serving");
    let server = format!("http://{}", members[0]);
    let client = [("MUSTER_SERVER", server.as_str())];
    wait_for_success(&client, &["status"]);
    wait_for_success(&third, &["health"]);

    // The address that `muster status` shows names a member too.
    last.terminate();
    last.wait(DEADLINE);
    wait_for_success(&client, &["config", "set", "written-by-two", &files[0]]);
    assert_outcome(&client, &["raft", "remove", &members[2]], 0, "2 voters remain");
}

#[test]
fn init_writes_a_single_node() {
    let (_root, root) = directory();
    let file = format!("{root}/new/muster.toml");
    let bind = format!("127.0.0.1:{}", free_port());
    assert_outcome(
        &[],
        &["init", &format!("{root}/new"), "--bind", &bind],
        0,
        &format!(
            "--config {file}\n\nThen, in another shell, create the administrator:\n  export MUSTER_SERVER='http://{bind}'"
        ),
    );
    let node = serve(&[("MUSTER_CONFIG", &file)]);
    assert!(node.log.text().contains(&format!("http={bind}")));
    assert!(Path::new(&root).join("new/data/muster.redb").exists());
    std::fs::write(format!("{root}/new/plugins/own.wasm"), "").expect("a plugin directory");
    muster_tests::eventually(DEADLINE, || {
        let log = node.log.text();
        muster_tests::wait::ensure(log.contains("own.wasm: not a WebAssembly component"), || log.clone())
    });
    assert_outcome(&[], &["init", "--reference"], 0, "[http.tls]");
}

#[test]
fn node_beyond_loopback_starts_only_with_a_choice_of_access() {
    let (_root, root) = directory();
    let file = format!("{root}/muster.toml");
    // No machine has this address, so a node that skips the check fails to bind it.
    std::fs::write(&file, "[http]\nbind = '192.0.2.1:8848'\n").expect("written");
    for command in ["check-config", "serve"] {
        let (code, output) = outcome(&[("MUSTER_CONFIG", &file)], &[command]);
        let names_both = output.contains("clients = \"login\"") && output.contains("clients = \"open\"");
        assert!(code == Some(2) && names_both, "{output}");
    }
    assert!(!Path::new(&root).join("data").exists());
    assert_outcome(&[("MUSTER_ACCESS__CLIENTS", "open")], &["check-config", &file], 0, ": valid");
}

#[test]
fn init_beyond_loopback_protects_secrets_also_after_a_restore() {
    const CONFIG: &str = "/nacos/v1/cs/configs?group=DEFAULT_GROUP&dataId=cipher-db";
    let (_root, root) = directory();
    let init = |name: &str, options: &[&str]| {
        let directory = format!("{root}/{name}");
        let (code, steps) =
            outcome(&[], &[&["init", &directory, "--bind", "0.0.0.0:8848"], options].concat());
        assert_eq!(code, Some(0), "{steps}");
        (format!("{directory}/muster.toml"), steps)
    };
    let bind = format!("127.0.0.1:{}", free_port());
    let start = |file: &str| serve(&[("MUSTER_CONFIG", file), ("MUSTER_HTTP__BIND", &bind)]);
    let server = format!("http://{bind}");
    let client = [("MUSTER_SERVER", server.as_str())];
    let http = Http { addr: bind.parse().expect("an address") };
    let assert_protected = || {
        assert_eq!(http.get(CONFIG).status, 403);
        let login = http.post("/nacos/v1/auth/login?username=app&password=a-long-password").json();
        let token = login["accessToken"].as_str().expect("a token");
        http.get(format!("{CONFIG}&accessToken={token}")).is(200, "Plain-Text");
    };

    let (first, steps) = init("first", &[]);
    let mut node = start(&first);
    // The printed commands for the key and the accounts, as the reader types them.
    let is_step = |line: &&str| line.starts_with("  install ") || line.starts_with("  muster access ");
    let script: String =
        steps.lines().filter(is_step).map(|line| format!("{line} <<< a-long-password\n")).collect();
    let script = script
        + "printf Plain-Text | muster config set cipher-db\nmuster backup --out ~/backup\n\
                           cmp ~/muster-*.key ~/first/config.key";
    let path = format!("{}:/usr/bin:/bin", binary().parent().expect("a directory").display());
    let mut shell = Command::new("bash");
    run(
        shell.env_clear().envs(client).envs([("HOME", &root), ("PATH", &path)]).args(["-ec", &script]),
        DEADLINE,
    );
    assert_protected();
    let login = http.post("/nacos/v1/auth/login?username=app&password=a-long-password").json();
    node.terminate();
    node.wait(DEADLINE);
    let backup = format!("{root}/backup");
    assert!(!is_stored(backup.as_ref(), "Plain-Text"));
    let key = Path::new(&first).with_file_name("config.key");
    assert_eq!(key.metadata().expect("a key").permissions().mode() & 0o777, 0o600);

    let (other, _) = init("other", &[]);
    assert_outcome(
        &[],
        &["restore", &backup, "--config", &other],
        1,
        "lacks keys that the backup's secrets need",
    );
    assert!(!Path::new(&other).with_file_name("data").join("muster.redb").exists());
    let (second, _) = init("second", &["--from", &first]);
    std::fs::remove_file(key).expect("removed");
    let [saved, new] = [&first, &second].map(|file| Path::new(file).with_file_name("cluster.secret"));
    std::fs::copy(saved, new).expect("copied");
    assert_outcome(&[], &["restore", &backup, "--config", &second, "--keep-logins"], 0, "stay logged in");
    let _node = start(&second);
    wait_for_success(&client, &["status"]);
    assert_protected();
    let token = login["accessToken"].as_str().expect("a token");
    http.get(format!("{CONFIG}&accessToken={token}")).is(200, "Plain-Text");
}

#[test]
fn node_with_logins_and_no_cluster_secret_says_what_a_restore_loses() {
    const WARNING: &str = "ends all logins";
    let (_root, root) = directory();
    let bind = format!("127.0.0.1:{}", free_port());
    let server = format!("http://{bind}");
    let backup = format!("{root}/backup");
    for (clients, secret, warns) in
        [("login", None, true), ("open", None, false), ("login", Some("a-random-value-0123456789"), false)]
    {
        let mut settings =
            vec![("HOME", root.as_str()), ("MUSTER_HTTP__BIND", &bind), ("MUSTER_ACCESS__CLIENTS", clients)];
        settings.extend(secret.map(|secret| ("MUSTER_CLUSTER__SECRET", secret)));
        let mut node = serve(&settings);
        for command in [&["status", "--wait"][..], &["backup", "--out", &backup]] {
            let (code, output) = outcome(&[("MUSTER_SERVER", &server)], command);
            let says = [WARNING, "`secret = \"VALUE\"`"].map(|text| output.contains(text));
            assert_eq!((code, says), (Some(0), [warns; 2]), "{clients} {command:?}: {output}");
        }
        node.terminate();
        node.wait(DEADLINE);
    }
}

#[test]
fn nacos_variables_start_a_cluster_that_local_commands_find() {
    let (_root, root) = directory();
    let addresses = [(); 2].map(|()| format!("127.0.0.1:{}", free_port()));
    let (servers, data) = (addresses.join(" "), [0, 1].map(|index| format!("{root}/{index}")));
    let [first, second] = [0, 1].map(|index| {
        [
            ("MUSTER_CONTAINER", "true"),
            ("MUSTER_HTTP__BIND", &addresses[index]),
            ("MUSTER_NODE__DATA_DIR", &data[index]),
            ("MODE", "cluster"),
            ("NACOS_SERVERS", &servers),
            ("NACOS_SERVER_PORT", "tcp://127.0.0.9:8848"),
            ("SERVER_SERVLET_CONTEXTPATH", "/"),
            ("NACOS_AUTH_ENABLE", "true"),
            ("JAVA_OPT", "-Dnacos.x=1"),
            ("MUSTER_CLUSTER__SECRET", "shared by both members"),
        ]
    });
    for (command, code) in [("serve", 2), ("check-config", 2), ("health", 1)] {
        assert_outcome(&first[..first.len() - 1], &[command], code, "set MUSTER_CLUSTER__SECRET");
    }
    let nodes = [serve(&first), serve(&second)];
    wait_for_success(&second, &["health"]);
    assert_outcome(&second, &["raft", "status"], 0, "leader");
    assert!(nodes[0].log.text().contains("ignoring JAVA_OPT: write settings as"));
    let http = Http { addr: addresses[1].parse().expect("an address") };
    assert_eq!(http.get("/v1/ns/instance/list?serviceName=orders").status, 403);
    assert_outcome(&first, &["raft", "doctor"], 2, "a node is running on this data directory");
}

#[test]
fn a_login_switch_of_nacos_stops_the_start_and_other_variables_are_named() {
    let (_root, root) = directory();
    let environment = [
        ("MUSTER_CONTAINER", "true"),
        ("MUSTER_NODE__DATA_DIR", root.as_str()),
        ("MUSTER_HTTP__BIND", "127.0.0.1:0"),
        ("NACOS_CORE_AUTH_ENABLED", "true"),
        ("NACOS_SERVER_MAIN_PORT", "8850"),
        ("MUSTER_ACCESS__CLIENTS", "open"),
    ];
    for command in ["check-config", "serve"] {
        assert_outcome(&environment[..5], &[command], 2, "NACOS_CORE_AUTH_ENABLED: turns on logins in Nacos");
    }
    assert_outcome(&environment, &["check-config"], 0, "hint: ignoring NACOS_SERVER_MAIN_PORT");
}

#[test]
fn health_and_local_commands_do_not_depend_on_newer_settings() {
    let (_root, root) = directory();
    let file = format!("{root}/muster.toml");
    let write = |http: &str| {
        let text = format!("[node]\ndata-dir = 'state'\n[http]\nbind = '127.0.0.1:0'\n{http}\n");
        std::fs::write(&file, text).expect("written");
    };
    write("context-path = '/first'");
    let environment = [("MUSTER_CONTAINER", "true"), ("MUSTER_CONFIG", file.as_str())];
    let mut node = serve(&environment);
    wait_for_success(&environment, &["health"]);
    for newer in ["context-path = '/second'", "[log]\nlevl = 'debug'", "[log]\nlevel = [\n'debug"] {
        write(newer);
        assert_outcome(&environment, &["health", "--timeout", "60s"], 0, "ready");
        assert_outcome(&environment, &["raft", "status"], 0, "leader");
    }
    node.terminate();
    node.wait(DEADLINE);
    assert_outcome(&environment, &["health", "--live"], 1, "not valid TOML");
}

#[test]
fn local_commands_use_tls_where_the_node_requires_it() {
    let files = TlsFiles::new();
    let config = Config::new()
        .set("http.tls", "enabled", "true")
        .set("http.tls", "plaintext", "false")
        .set("http.tls", "mutual", "true")
        .text("http.tls", "certificate", &files.path("server.pem"))
        .text("http.tls", "key", &files.path("server.key"))
        .text("http.tls", "client-ca", &files.path("ca.pem"));
    let node = Node::with(config);
    let read = |name| std::fs::read_to_string(files.path(name)).expect("a file");
    files.write("both.pem", &(read("client.pem") + &read("client.key")));
    let settings = node.directory().join("muster.toml").display().to_string();
    let health = ["health", "--timeout", "60s", "--config", &settings];
    assert_outcome(&[], &health, 1, "pass a client certificate with --cert");
    let identity = files.path("both.pem");
    assert_outcome(&[("MUSTER_CERT", &identity)], &health, 0, "ready");

    // Only the container image follows a node to another port than the default.
    let local = [("MUSTER_CONTAINER", "true"), ("MUSTER_CONFIG", &settings), ("MUSTER_CERT", &identity)];
    assert_outcome(&local, &["raft", "status"], 0, "leader");
    files.write("server.pem", &muster_tests::tls::issue(&files.issuer).0.pem());
    assert_outcome(&local, &["raft", "status"], 0, "leader");

    // Without the node's record, the file decides, and it is not the certificate of the port.
    std::fs::remove_file(node.data().join("muster.endpoint")).expect("a record");
    assert_outcome(&local, &["raft", "status"], 1, "pass the CA certificate with --ca");
}

#[test]
fn completions_and_man_pages_cover_the_commands_and_name_no_file_of_the_repository() {
    let (_root, root) = directory();
    for shell in ["bash", "zsh", "fish"] {
        let script = muster(&[], &["completion", shell]).output().expect("muster starts");
        assert!(script.status.success() && String::from_utf8_lossy(&script.stdout).contains("check-config"));
        std::fs::write(format!("{root}/{shell}"), script.stdout).expect("written");
    }
    let complete =
        "source $0; COMP_WORDS=(muster heal); COMP_CWORD=1; _muster muster heal muster; echo $COMPREPLY";
    assert_eq!(
        run(Command::new("bash").args(["-c", complete, &format!("{root}/bash")]), DEADLINE).trim(),
        "health"
    );

    let pages = Path::new(&root).join("man1");
    assert_outcome(&[], &["man", &pages.display().to_string()], 0, "");
    assert!(pages.join("muster.1").exists() && pages.join("muster-raft-remove.1").exists());
    for page in pages.read_dir().expect("pages").map(|entry| entry.expect("an entry").path()) {
        let text = std::fs::read_to_string(&page).expect("a page");
        assert!(text.contains("\n.TH MUSTER"), "{page:?}");
        assert!(["host/", "examples/", "sdk/"].iter().all(|path| !text.contains(path)), "{page:?}");
    }
}
