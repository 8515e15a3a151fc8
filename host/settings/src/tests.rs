use super::*;
use std::time::Duration;

fn read(text: &str) -> Result<Settings, String> {
    read_with_env(text, &[])
}

fn read_with_env(text: &str, variables: &[(&str, &str)]) -> Result<Settings, String> {
    let variables = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    Settings::parse("m.toml", text, variables).map_err(|problems| problems.to_string())
}

fn reference() -> String {
    include_str!("../../server/reference.toml").to_owned()
}

/// Returns the reference file with its examples (lines that start with `#| `) uncommented.
fn reference_with_examples() -> String {
    reference().lines().map(|line| line.strip_prefix("#| ").unwrap_or(line).to_owned() + "\n").collect()
}

#[test]
fn empty_file_is_valid_and_binds_to_loopback() {
    let settings = read("").unwrap();
    assert!(settings.http.bind.ip().is_loopback() && settings.udp.bind.is_none());
}

#[test]
fn reference_file_matches_the_defaults() {
    assert_eq!(read(&reference()).unwrap(), Settings::default());
}

#[test]
fn the_reference_file_shows_every_key() {
    let diagnostics = ReadDiagnostics::default();
    Settings::read(&reference_with_examples(), [], &diagnostics);
    assert_eq!(diagnostics.problems.into_inner(), []);
    let mut table = tree::parse(&reference_with_examples()).unwrap();
    let shown = &mut std::collections::BTreeSet::new();
    collect_paths("", &mut table, shown);
    let missing: Vec<_> =
        diagnostics.known.into_inner().into_iter().filter(|key| !shown.contains(key)).collect();
    assert_eq!(missing, [""; 0], "keys that reference.toml does not show");
}

fn collect_paths(prefix: &str, table: &mut tree::SettingTable, all: &mut std::collections::BTreeSet<String>) {
    for (key, entry) in table {
        let path = if prefix.is_empty() { key.clone() } else { format!("{prefix}.{key}") };
        match &mut entry.node {
            tree::SettingValue::Table(inner) => collect_paths(&path, inner, all),
            tree::SettingValue::List(items) => {
                for item in items {
                    if let tree::SettingValue::Table(inner) = &mut item.node {
                        collect_paths(&path, inner, all);
                    }
                }
            }
            _ => {}
        }
        all.insert(path);
    }
}

#[test]
fn grants_are_keyed_by_plugin_name() {
    let settings =
        read("[plugins.grants.\"my check\"]\nhosts = [\"Auth.example:443\"]\nsecrets = [\"db\"]\n[plugins.grants.b]")
            .unwrap();
    let shown =
        |name: &str| settings.plugins.grants[name].hosts.iter().map(ToString::to_string).collect::<Vec<_>>();
    assert!(settings.plugins.grants["my check"].secrets.contains("db"));
    assert_eq!((shown("my check"), shown("b")), (vec!["auth.example:443".to_owned()], Vec::new()));
    let bounds =
        "[plugins.grants.a]\nmemory = \"8MiB\"\ncpu = \"20ms\"\nconnections = 4\ntraffic = \"512KiB\"";
    let bounds = read(bounds).unwrap().plugins.bounds()["a"];
    let ms = |count| Some(Duration::from_millis(count));
    assert_eq!((bounds.memory, bounds.cpu), (Some(8 << 20), ms(20)));
    assert_eq!((bounds.connections, bounds.traffic), (Some(4), Some(512 << 10)));
    for (text, expected) in [
        ("memory = \"1KiB\"", "plugins.grants.x.memory: must be from 64KiB to 128MiB, is 1KiB"),
        ("cpu = 20", "plugins.grants.x.cpu: must be a whole number with a unit"),
        (
            "hosts = [\"auth.example\"]",
            "plugins.grants.x.hosts: must be a list of hosts with ports, but \"auth.example\" is",
        ),
        ("hosts = \"a.example:1\"", "plugins.grants.x.hosts: must be a list of hosts with ports, such as"),
        ("secrets = \"db\"", "plugins.grants.x.secrets: must be a list of names, such as"),
        ("host = []", "plugins.grants.x.host: unknown key; did you mean plugins.grants.x.hosts?"),
    ] {
        let error = read(&format!("[plugins.grants.x]\n{text}")).unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn targets_parse_from_file_and_environment() {
    let allows = |settings: &Settings, ip: &str| settings.health.targets.check(ip.parse().unwrap()).is_ok();
    let file = read("[health]\ntargets = [\"private\", \"!10.1.0.0/16\"]").unwrap();
    let environment = read_with_env("", &[("MUSTER_HEALTH__TARGETS", "private, !10.1.0.0/16")]).unwrap();
    assert_eq!(file.health, environment.health);
    assert!(allows(&file, "10.2.0.1") && !allows(&file, "10.1.0.1") && !allows(&file, "127.0.0.1"));
    for (text, expected) in [
        (
            "\"any\"",
            "must be a list of networks, such as [\"any\", \"loopback\", \"!10.1.0.0/16\"], is the string",
        ),
        ("[\"10.1.2.3/16\"]", "\"10.1.2.3/16\" has bits set beyond the prefix length; write \"10.1.0.0/16\""),
        ("[\"db.example\"]", "but \"db.example\" is none of \"any\", \"private\", \"loopback\""),
        ("[\"!10.1.0.0/16\"]", "but it has only exclusions and allows nothing; add \"any\" and \"loopback\""),
    ] {
        let error = read(&format!("[health]\ntargets = {text}")).unwrap_err();
        assert!(
            error.starts_with("m.toml:2: health.targets: must be a list of networks")
                && error.contains(expected),
            "{error}"
        );
    }
}

#[test]
fn a_list_in_a_variable_is_an_array_or_has_commas() {
    for (key, one, other) in [
        ("config.encryption.keys", "secret:new", "secret:old"),
        ("dns.namespaces", "public", "dev"),
        ("health.targets", "private", "::1"),
        ("plugins.grants.ping.secrets", "a", "b"),
        ("plugins.grants.ping.hosts", "auth.example:443", "[::1]:443"),
    ] {
        let array = format!("[\"{one}\", '{other}']");
        let name = format!("MUSTER_{}", key.to_uppercase().replace('.', "__"));
        for text in [&array, &format!(" {array}\r\n"), &format!("{one}, {other},")] {
            assert_eq!(
                read_with_env("", &[(&name, text)]).unwrap(),
                read(&format!("{key} = {array}")).unwrap()
            );
        }
    }
}

#[test]
fn an_invalid_array_is_refused_without_its_text() {
    for text in ["[hunter2]", "[\"hunter2\"", "[\"hunter2\" \"b\"]", "[\"hunter2\"] x", "[\"hunter2\", 1]"] {
        let error = read_with_env("", &[("MUSTER_CONFIG__ENCRYPTION__KEYS", text)]).unwrap_err();
        assert!(error.contains("config.encryption.keys: ") && !error.contains("hunter2"), "{error}");
    }
}

#[test]
fn other_values_may_begin_with_a_bracket() {
    let variables = [
        ("MUSTER_HTTP__BIND", "[::1]:8848"),
        ("MUSTER_CLUSTER__SECRET", "[\"a\"]"),
        ("MUSTER_LOOKUP__SETTINGS__MEMBERS", "[::1]:8848,[::1]:8858"),
    ];
    let settings = read_with_env("", &variables).unwrap();
    assert_eq!(settings.http.bind.to_string(), variables[0].1);
    assert_eq!(settings.cluster.secret.unwrap().reveal(), variables[1].1);
    assert_eq!(settings.lookup.settings["members"], variables[2].1);
}

#[test]
fn errors_name_line_key_and_fix() {
    let table = [
        ("[http]\nbnd = \"x\"", "m.toml:2: http.bnd: unknown key; did you mean http.bind?"),
        ("[htpp]\nbind = \"x\"", "m.toml:1: htpp: unknown key; did you mean http?"),
        (
            "[raft]\nvoters = 3",
            "m.toml:2: raft.voters: unknown key; [raft] has: snapshot-after. Use one of these, or remove the key",
        ),
        (
            "[http]\n\nbind = \"localhost:8848\"",
            "m.toml:3: http.bind: must be an IP address with a port, such as \"127.0.0.1:8848\" or \"[::]:8848\", is the string \"localhost:8848\"",
        ),
        (
            "[naming]\npush-delay = 500",
            "m.toml:2: naming.push-delay: must be a whole number with a unit, such as \"500ms\", \"5s\", \"2m\" or \"1h\", is the number 500",
        ),
        ("[naming]\npush-delay = \"2h\"", "m.toml:2: naming.push-delay: must be from 0s to 1m, is 2h"),
        (
            "[http]\nmax-body = \"10MB\"",
            "m.toml:2: http.max-body: must be a whole number with a unit, such as \"64KiB\", \"16MiB\" or \"1GiB\", is the string \"10MB\"",
        ),
        (
            "[naming]\nprotection = \"maybe\"",
            "m.toml:2: naming.protection: must be one of \"nacos\", \"strict\", \"off\", is the string \"maybe\"",
        ),
        (
            "server.port = 8848",
            "m.toml:1: server: is the Nacos property server.port; in Muster write http.bind = \"IP:PORT\"",
        ),
        (
            "nacos.core.member.lookup.type = \"file\"",
            "m.toml:1: nacos: is the Nacos property nacos.core.member.lookup.type; in Muster write lookup.type",
        ),
        (
            "[spring.datasource]\nurl = \"jdbc\"",
            "m.toml:2: spring: is the Nacos property spring.datasource.url; in Muster there is no such setting; remove it",
        ),
        (
            "[http]\nserver.port = 8848",
            "m.toml:2: http.server: is the Nacos property server.port; in Muster write http.bind = \"IP:PORT\"",
        ),
        ("http = 5", "m.toml:1: http: must be a table, written [http], is the number 5"),
        ("filter = 5", "m.toml:1: filter: must be a list of tables, written [[filter]], is the number 5"),
        ("\n[[filter]]\nservice = \"s\"", "m.toml:2: filter.plugin: is required"),
        (
            "[[filter]]\nplugin = \"x\"\non-fault = \"keep\"",
            "m.toml:3: filter.on-fault: must be one of \"all\", \"none\", \"last\", is the string \"keep\"",
        ),
        (
            "[health]\nflap-suppress = 1.0\nflap-reuse = 2.0",
            "m.toml:3: health.flap-reuse: must be lower than flap-suppress",
        ),
        (
            "[[subscriber]]\ncidr = \"10.1.0.0/33\"",
            "m.toml:2: subscriber.cidr: must be a network such as \"10.1.0.0/16\" or \"fd00::/8\", is the string \"10.1.0.0/33\"",
        ),
        (
            "[[health.rule]]\nrise = 2",
            "m.toml:1: health.rule.service: one of namespace, group, service and cluster must be set; settings for all checks belong in [health]",
        ),
        ("[health]\nrise = 0", "m.toml:2: health.rise: must be from 1 to 1000, is 0"),
        (
            "[health]\nmin-interval = \"5s\"\nmax-interval = \"1s\"",
            "m.toml:2: health.min-interval: must not be longer than max-interval",
        ),
        (
            "[http]\ncontext-path = \"nacos\"",
            "m.toml:2: http.context-path: must be a path such as \"/nacos\", or \"\" for none",
        ),
        (
            "[http]\nbind = ",
            "m.toml:2: not valid TOML: string values must be quoted, expected literal string",
        ),
        (
            "[http]\nbind = 127.0.0.1:8848 # all",
            "m.toml:2: not valid TOML: strings need quotes, write bind = \"127.0.0.1:8848\"",
        ),
        (
            "[http]\nbind = [::]:8848",
            "m.toml:2: not valid TOML: strings need quotes, write bind = \"[::]:8848\"",
        ),
        (
            "[log]\nlevel = \u{201c}info\u{201d}\n[node]",
            "m.toml:2: not valid TOML: strings need quotes, write level = \"info\"",
        ),
        (
            "[http]\nbind = \"127.0.0.1:64536\"",
            "m.toml: http.bind: port 64536 plus 1000 is out of range; choose a lower port, or set grpc.bind",
        ),
        (
            "[log]\nlevel = \"hyper\"",
            "m.toml:2: log.level: must be a level (off, error, warn, info, debug, trace) or directives such as \"info,muster::http=debug\" (for the module hyper alone, write \"hyper=debug\"), is the string \"hyper\"",
        ),
        (
            "[node]\naddress = \"10.0.0.1:8848\"",
            "m.toml:2: node.address: must be an IP address or a host name, without a port",
        ),
    ];
    for (text, error) in table {
        assert_eq!(read(text).unwrap_err(), error, "for\n{text}");
    }
}

#[test]
fn all_errors_are_reported_in_file_order() {
    let error = read("[http]\nbind = 1\n[udp]\nack-timeout = \"x\"").unwrap_err();
    let lines: Vec<&str> = error.lines().map(|line| line.split(": ").nth(1).unwrap()).collect();
    assert_eq!(lines, ["http.bind", "udp.ack-timeout"]);
}

#[test]
fn variables_override_the_file_and_are_validated() {
    let set = |name, value| read_with_env("[http]\nbind = \"127.0.0.1:1\"", &[(name, value)]);
    let settings = set("MUSTER_HTTP__BIND", "0.0.0.0:8848").unwrap();
    assert_eq!(settings.http.bind, "0.0.0.0:8848".parse().unwrap());
    assert_eq!(set("MUSTER_NAMING__PUSH_DELAY", "1s").unwrap().naming.push_delay, Duration::from_secs(1));
    assert!(!set("MUSTER_COMPAT__CONSOLE", "false").unwrap().compat.console);
    assert_eq!(set("MUSTER_LOOKUP__SETTINGS__URL", "http://a").unwrap().lookup.settings["url"], "http://a");
    assert_eq!(
        set("MUSTER_PORT_8848_TCP", "tcp://1.2.3.4").unwrap().http.bind,
        "127.0.0.1:1".parse().unwrap()
    );
    assert_eq!(
        set("MUSTER_HTTP__BIND", "here").unwrap_err(),
        "environment variable MUSTER_HTTP__BIND: http.bind: must be an IP address with a port, such as \"127.0.0.1:8848\" or \"[::]:8848\", is the string \"here\""
    );
    assert_eq!(
        set("MUSTER_HTTP__BNID", "x").unwrap_err(),
        "environment variable MUSTER_HTTP__BNID: http.bnid: unknown key; did you mean http.bind?"
    );
    assert_eq!(
        set("MUSTER_HTTP__BIND__PORT", "x").unwrap_err(),
        "environment variable MUSTER_HTTP__BIND__PORT: http.bind.port: bind is not a section, so it has no keys that could be overridden"
    );
}

#[test]
fn log_variable_takes_precedence_unless_empty() {
    let level = |value| {
        let variables = [("MUSTER_LOG", value), ("MUSTER_LOG__LEVEL", "warn")];
        read_with_env("[log]\nlevel = \"info\"", &variables).map(|settings| settings.log.level)
    };
    assert_eq!((level("debug").as_deref(), level(" ").as_deref()), (Ok("debug"), Ok("warn")));
    let error = level("degub").unwrap_err();
    assert!(error.starts_with("environment variable MUSTER_LOG: log.level: must be a level"), "{error}");
}

#[test]
fn variable_with_missing_underscore_produces_a_hint() {
    let hints = |text, name| read_with_env(text, &[(name, "x")]).unwrap().hints;
    let hint = "the environment variable MUSTER_GRPC_TLS_MIN_VERSION has no effect; did you mean MUSTER_GRPC__TLS__MIN_VERSION?";
    assert_eq!(hints("", "MUSTER_GRPC_TLS_MIN_VERSION"), [hint]);
    for name in ["MUSTER_PORT", "MUSTER_HTTP", "MUSTER_HTTP_PORT_8848_TCP", "MUSTER_CONFIG"] {
        assert_eq!(hints("", name), [""; 0], "{name}");
    }
    let secret = "[secrets]\ncluster = { env = \"MUSTER_CLUSTER_SECRET\" }";
    assert_eq!(hints(secret, "MUSTER_CLUSTER_SECRET"), [""; 0]);
}

#[test]
fn secrets_have_three_sources_and_are_redacted() {
    let text = "[secrets]\na = \"hunter2\"\nb = { value = \"hunter2\" }\nc = { file = \"/run/c\" }\nd = { env = \"D\" }";
    let settings = read(text).unwrap();
    assert_eq!(settings.secrets.len(), 4);
    assert_eq!(settings.secrets["c"], SecretSource::File("/run/c".into()));
    assert!(!format!("{settings:?}").contains("hunter2"));
    for bad in [
        "e = 5",
        "e = { value = \"hunter2\", file = \"x\" }",
        "e = [\"hunter2\"]",
        "e = { pasword = \"hunter2\" }",
    ] {
        let error = read(&format!("[secrets]\n{bad}")).unwrap_err();
        assert!(error.starts_with("m.toml:2: secrets.e: must be a string, or one of"), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn rules_and_filters_are_read_in_order() {
    let settings = read(&reference_with_examples()).unwrap();
    assert!(settings.filters.len() == 1 && settings.subscribers.len() == 1);
    assert_eq!(settings.filters[0].on_fault, Some(FilterPolicy::Last));
    assert_eq!(settings.subscribers[0].labels["cluster"], "HZ");
    let key = muster_core::ServiceKey::new("", "", "mysql-orders");
    let (profile, origins) = settings.health.rules.explain(
        &muster_core::model::switches::Switches::default(),
        &key,
        "DEFAULT",
        "MYSQL",
    );
    assert_eq!(profile.timeout, muster_core::Millis(2_000), "{origins:?}");
}

#[test]
fn relative_paths_resolve_against_the_settings_directory() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("muster.toml");
    std::fs::write(&file, "[plugins]\ndirectory = \"/opt/plugins\"").unwrap();
    let settings = Settings::load(&file).unwrap();
    assert_eq!(settings.node.data_dir, directory.path().join("data"));
    assert_eq!(settings.plugin_cache(), directory.path().join("data/plugin-cache"));
    assert_eq!(settings.plugins.directory.as_deref(), Some(Path::new("/opt/plugins")));
}

#[test]
fn missing_file_error_names_the_path() {
    let error = Settings::load(Path::new("/nowhere/muster.toml")).unwrap_err().to_string();
    assert!(error.starts_with("cannot read /nowhere/muster.toml: "), "{error}");
}

#[test]
fn duplicate_key_is_named() {
    for (text, key) in [("[access]\n[access]", "access"), ("[log]\nlevel = 'a'\nlevel = 'b'", "level")] {
        let error = Settings::parse("m.toml", text, []).unwrap_err().to_string();
        assert!(error.contains(&format!("duplicate key `{key}`")), "{error}");
    }
}

#[test]
fn ignored_setting_of_a_named_check_gets_a_hint() {
    let text = "[health.checks.web]\ntype = 'HTTP'\nsettings.expectedResponseCode = 204";
    let hints = read_with_env(text, &[]).unwrap().hints;
    assert!(hints[0].starts_with("health.checks.web: HTTP ignores expectedResponseCode"), "{hints:?}");
}
