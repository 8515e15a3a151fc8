use super::unused::{KNOWN, REPLACED};
use super::*;
use crate::{AccessMode, Settings};
use std::path::Path;
use std::time::Duration;

const SECRET: &str = "MUSTER_CLUSTER__SECRET=shared-by-the-members";

/// Splits `NAME=value;NAME=value`.
fn variables(text: &str) -> Vec<(String, String)> {
    let pairs = text.split(';').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn in_image(file: &str, environment: &str) -> Result<Settings, String> {
    let environment = variables(&format!("{SWITCH}=true;{environment}"));
    Settings::parse("f", file, environment).map_err(|problems| problems.to_string())
}

/// A machine without addresses and files.
const BARE: Machine<'_> =
    Machine { addresses: &Vec::new, read_file: &|_| Err(io::ErrorKind::NotFound.into()), exists: &|_| false };

#[test]
fn variables_are_read_only_in_the_image() {
    let environment = variables("MODE=production;NACOS_SERVER_IP=10.0.0.1;JAVA_OPT=-Dx");
    assert_eq!(Settings::parse("f", "", environment).unwrap(), Settings::parse("f", "", []).unwrap());
}

#[test]
fn variable_that_turns_on_logins_stops_an_open_node_outside_the_image_too() {
    for variable in ["NACOS_AUTH_ENABLE=true", "NACOS_CORE_AUTH_ENABLED=true"] {
        let error = Settings::parse("f", "", variables(variable)).unwrap_err().to_string();
        assert!(error.contains("turns on logins in Nacos, but they are off here"), "{error}");
        let hints = |mode| {
            Settings::parse("f", &format!("[access]\nclients = \"{mode}\""), variables(variable))
                .unwrap()
                .hints
                .len()
        };
        assert_eq!((hints("open"), hints("login")), (1, 0));
    }
}

#[test]
fn image_is_standalone_and_reachable_by_default() {
    let injected = "NACOS_SERVER_PORT=tcp://10.96.0.7:8848;NACOS_CONSOLE_PORT=tcp://10.96.0.8:80;\
                    MUSTER_PORT=tcp://10.96.0.9:8848;MUSTER_SERVICE_HOST=10.96.0.9;MYSQL_SERVICE_HOST=10.96.0.3";
    let settings = in_image("", &format!("{injected};SERVICE_NAME=registry;MODE=;JVM_XMX=2g")).unwrap();
    assert!(settings.http.bind.ip().is_unspecified() && settings.http.bind.port() == 8848);
    assert_eq!(settings.node.data_dir, Path::new("/var/lib/muster"));
    assert_eq!((settings.is_clustered(), settings.hints), (false, Vec::new()));
}

#[test]
fn variables_fill_unset_settings() {
    let environment = "NACOS_APPLICATION_PORT=18848;NACOS_SERVER_PORT=1;SERVER_SERVLET_CONTEXTPATH=/;\
                       NACOS_AUTH_ENABLE=TRUE;NACOS_AUTH_TOKEN_EXPIRE_SECONDS=600;NACOS_SERVER_IP=10.0.0.1;\
                       NACOS_CONSOLE_UI_ENABLED=false;NACOS_AUTH_SYSTEM_TYPE=nacos";
    let Settings { http, access, node, hints, .. } = in_image("", environment).unwrap();
    assert_eq!((http.bind.port(), http.context_path.as_str(), http.console), (18848, "", false));
    assert_eq!((access.clients, access.token_ttl), (AccessMode::Login, Duration::from_secs(600)));
    assert_eq!((node.address.as_deref(), hints), (Some("10.0.0.1"), Vec::new()));

    let file = "[http]\nbind = \"127.0.0.1:7000\"";
    let own = in_image(file, &format!("{environment};MUSTER_ACCESS__CLIENTS=open")).unwrap();
    assert_eq!((own.http.bind.port(), own.access.clients), (7000, AccessMode::Open));
    assert_eq!(own.hints[0], "ignoring NACOS_APPLICATION_PORT: the setting http.bind takes precedence");
    assert_eq!(own.hints[1], "ignoring NACOS_AUTH_ENABLE: the setting access.clients takes precedence");
}

#[test]
fn token_secret_applies_only_if_it_is_valid_and_logins_are_on() {
    let own = "TWFya2VkLVNlY3JldCBvZiBhIE5hY29zIHRoYXQgaXMgbWlncmF0ZWQ=";
    let samples =
        ["VGhpc0lzTXlDdXN0b21TZWNyZXRLZXkwMTIzNDU2Nzg=", "SecretKey0123456789012345678901234567890123456789"];
    for secret in [own, "your_auth_token", "b3du", samples[0], samples[1]] {
        for has_logins in [false, true] {
            let Settings { access, hints, .. } =
                in_image("", &format!("NACOS_AUTH_TOKEN={secret};NACOS_AUTH_ENABLE={has_logins}")).unwrap();
            let applies = has_logins && secret == own;
            assert_eq!(access.nacos_token_secret.as_ref().map(|one| one.reveal()), applies.then_some(own));
            assert_eq!(hints.concat().starts_with("ignoring NACOS_AUTH_TOKEN: "), !applies, "{hints:?}");
            assert!(!hints.concat().contains(secret), "{hints:?}");
        }
    }
}

#[test]
fn volume_of_nacos_stops_a_first_start_in_the_default_directory() {
    let start = |file: &str, paths: &[&str]| {
        let machine = Machine { exists: &|path| paths.contains(&path), ..BARE };
        let mut table = tree::parse(file).unwrap();
        let (problems, hints) = apply(&mut table, &variables(&format!("{SWITCH}=1")), &machine);
        (problems.len(), hints.len())
    };
    assert_eq!(start("", &[NACOS_DATA_DIR]), (1, 0));
    assert_eq!(start("", &[NACOS_DATA_DIR, DATA_FILE]), (0, 1));
    assert_eq!(start("[node]\ndata-dir = \"/var/lib/muster\"", &[NACOS_DATA_DIR]), (0, 0));
}

#[test]
fn hint_for_a_switch_covers_both_of_its_values() {
    let hints = in_image("", "NACOS_CORE_AUTH_ENABLED=false").unwrap().hints;
    assert!(hints[0].contains("\"open\" for false"), "{hints:?}");
}

#[test]
fn listed_members_form_a_cluster() {
    for list in
        ["NACOS_SERVERS= n-0.hs:8848  n-1.hs:8848\n", "MEMBER_LIST=n-0.hs:8848?raft_port=1, n-1.hs:8848"]
    {
        let environment = format!("{SECRET};{list};PREFER_HOST_MODE=hostname;HOSTNAME=n-1");
        let settings = in_image("", &environment).unwrap();
        assert!(settings.is_clustered());
        assert_eq!(settings.lookup.settings["members"], "n-0.hs:8848,n-1.hs:8848");
        assert_eq!(settings.node.address.as_deref(), Some("n-1.hs"));
        assert!(!in_image("", &format!("{environment};MODE=standalone")).unwrap().is_clustered());
        assert!(in_image("[lookup]\ntype = \"dns\"", &environment).unwrap().lookup.settings.is_empty());
    }
}

#[test]
fn peer_finder_becomes_the_dns_lookup() {
    let environment = "MODE=cluster;SERVICE_NAME=hs;POD_NAMESPACE=infra;NACOS_REPLICAS=3;HOSTNAME=n-2";
    let settings = in_image("", &format!("{SECRET};{environment};PREFER_HOST_MODE=hostname")).unwrap();
    let lookup: Vec<_> =
        settings.lookup.settings.iter().map(|(key, value)| format!("{key}={value}")).collect();
    assert_eq!(lookup, ["members=targets", "name=hs.infra.svc.cluster.local", "port=8848"]);
    assert_eq!(settings.node.address.as_deref(), Some("n-2.hs.infra.svc.cluster.local"));
    assert_eq!(settings.cluster.bootstrap_expect.unwrap().get(), 3);
    let by_address = in_image("", &format!("{SECRET};{environment}")).unwrap();
    assert_eq!((&*by_address.lookup.settings["records"], by_address.node.address), ("address", None));
}

#[test]
fn preferred_network_selects_an_interface() {
    let select = |networks: &str| {
        let interfaces = || ["127.0.0.1", "172.17.0.2", "10.1.2.3"].map(|ip| ip.parse().unwrap()).to_vec();
        let mut table = SettingTable::new();
        let environment = variables(&format!("{SWITCH}=1;PREFERRED_NETWORKS={networks}"));
        let (problems, _) = apply(&mut table, &environment, &Machine { addresses: &interfaces, ..BARE });
        let address = tree::get(&table, "node.address").map(|address| address.flattened());
        address.unwrap_or_else(|| problems[0].message.clone())
    };
    for networks in ["10.1.", "192.168, 10.0.0.0/8", r"10\.\d+\..*", "10.,172."] {
        assert_eq!(select(networks), "10.1.2.3", "{networks}");
    }
    assert!(select("192.168.").starts_with("matches none of 127.0.0.1, 172.17.0.2, 10.1.2.3"));
}

#[test]
fn unsafe_and_invalid_values_are_refused_with_the_fix() {
    for (environment, expected) in [
        ("MODE=cluster", "set NACOS_SERVERS"),
        ("MODE=single", "must be cluster or standalone"),
        ("NACOS_SERVERS=a:8848 b:8848;NACOS_AUTH_IDENTITY_VALUE=security", "set MUSTER_CLUSTER__SECRET"),
        ("NACOS_SERVERS=http://a:8848", "contains \"http://a:8848\""),
        ("SERVICE_NAME=hs;MODE=cluster", "needs POD_NAMESPACE"),
        ("PREFER_HOST_MODE=hostname", "HOSTNAME is not set"),
        ("NACOS_APPLICATION_PORT=88480", "must be a port"),
        ("NACOS_SERVER_IP=127.0.0.1:8848", "without a port"),
        ("SERVER_SERVLET_CONTEXTPATH=nacos", "http.context-path"),
        ("NACOS_AUTH_ENABLE=ture", "must be true or false"),
        ("NACOS_AUTH_TOKEN_EXPIRE_SECONDS=5", "access.token-ttl: must be from"),
        ("NACOS_AUTH_SYSTEM_TYPE=ldap", "needs [access.ldap]"),
        ("NACOS_AUTH_SYSTEM_TYPE=custom", "must be nacos, ldap or oidc"),
        ("NACOS_AUTH_USER_AGENT_AUTH_WHITE_ENABLE=true", "Remove it"),
        ("NACOS_SECURITY_IGNORE_URLS=/**", "Remove it"),
    ] {
        let error = in_image("", environment).unwrap_err();
        let name = environment.split('=').next().unwrap();
        assert!(error.contains(&format!("variable {name}: ")) && error.contains(expected), "{error}");
    }
}

#[test]
fn replaced_variables_get_one_hint_without_their_value_and_are_documented() {
    let page = include_str!("../../../docs/reference/nacos-variables.md");
    for name in REPLACED.iter().flat_map(|(names, _)| *names) {
        let hints = in_image("", &format!("{name}=hunter2")).unwrap().hints;
        assert!(
            matches!(&hints[..], [hint] if hint.contains(name) && !hint.contains("hunter2")),
            "{hints:?}"
        );
        assert!(page.contains(&format!("`{name}`")), "{name}");
    }
}

#[test]
fn ports_accept_ipv6_where_the_machine_has_it() {
    for (address, expected) in [("10.1.2.3", "0.0.0.0:8848"), ("fd00::7", "[::]:8848")] {
        let (mut table, addresses) = (SettingTable::new(), || vec![address.parse().unwrap()]);
        apply(&mut table, &variables(&format!("{SWITCH}=1")), &Machine { addresses: &addresses, ..BARE });
        assert_eq!(tree::get(&table, "http.bind").unwrap().text(), Some(expected));
    }
}

#[test]
fn a_variable_that_turns_on_logins_in_nacos_never_leaves_the_node_open_unasked() {
    for variable in [
        "NACOS_CORE_AUTH_ENABLED=true",
        "nacos.core.auth.enabled=ON",
        "Nacos_Core_Auth_Enabled=ture",
        "NACOS_AUTH_ENABLED=true",
        "nacos_auth_enable=1",
        "RNACOS_ENABLE_OPEN_API_AUTH=true",
        "JAVA_OPT=-Xmx1g -Dnacos.core.auth.enabled=true",
        "JAVA_OPT_EXT=\"--nacos.core.auth.enabled=true\"",
        r#"SPRING_APPLICATION_JSON={"nacos":{"core.auth":{"enabled":true}}}"#,
    ] {
        let expected = format!("variable {}: turns on logins", variable.split('=').next().unwrap());
        for other in ["", "NACOS_AUTH_ENABLE=false"] {
            let error = in_image("", &format!("{variable};{other}")).unwrap_err();
            assert!(error.contains(&expected) && error.contains("MUSTER_ACCESS__CLIENTS=login"), "{error}");
        }
        for login in ["NACOS_AUTH_ENABLE=true", "MUSTER_ACCESS__CLIENTS=login"] {
            assert_eq!(
                in_image("", &format!("{variable};{login}")).unwrap().access.clients,
                AccessMode::Login
            );
        }
        let open = in_image("", &format!("{variable};MUSTER_ACCESS__CLIENTS=open")).unwrap();
        assert!(
            open.access.clients == AccessMode::Open && open.hints[0].contains(&expected),
            "{:?}",
            open.hints
        );
    }
    in_image("", "NACOS_CORE_AUTH_ENABLED=false;NACOS_AUTH_ENABLED=;JAVA_OPT=-Dnacos.core.auth.enabled=no")
        .unwrap();
}

#[test]
fn a_mounted_file_is_named_and_stops_the_start_if_it_may_turn_on_logins() {
    for (content, is_refused) in [
        (Some("server.port=8848\r\nnacos.core.auth.enabled=true\r\n"), true),
        (Some("  nacos.core.auth.enabled : true"), true),
        (Some("nacos.core.auth.enabled=${UNSET:true}"), true),
        (Some("nacos.core.auth.enabled=${AUTH:false}"), true),
        (None, true),
        (Some("nacos.core.auth.enabled=${NACOS_AUTH_ENABLE:false}"), false),
        (Some("#nacos.core.auth.enabled=true\nnacos.core.auth.enabled = false"), false),
    ] {
        for file in logins::FILES {
            let read_file = |path: &str| match content {
                _ if path != file => Err(io::ErrorKind::NotFound.into()),
                Some(content) => Ok(content.into()),
                None => Err(io::ErrorKind::PermissionDenied.into()),
            };
            let environment = variables(&format!("{SWITCH}=1;AUTH=true"));
            let (problems, hints) =
                apply(&mut SettingTable::new(), &environment, &Machine { read_file: &read_file, ..BARE });
            assert_eq!(
                problems.iter().any(|problem| problem.message.contains(file)),
                is_refused,
                "{content:?}"
            );
            assert!(matches!(&hints[..], [hint] if hint.contains(file)), "{hints:?}");
        }
    }
}

#[test]
fn unknown_variables_are_named_without_their_value() {
    let links = "NACOS_CS_SERVICE_HOST=10.96.0.7;NACOS_CS_SERVICE_PORT_HTTP=8848;NACOS_CS_PORT=tcp://10.96.0.7:8848;\
                 NACOS_CS_PORT_8848_TCP_PROTO=tcp";
    let unknown = "SERVER_PORT=hunter2;NACOS_ODD=hunter2;nacos.odd=hunter2;RNACOS_HTTP_PORT=hunter2";
    let file = "[secrets]\nadmin = { env = \"NACOS_PASSWORD\" }";
    let hints = in_image(file, &format!("{links};NACOS_PASSWORD=x;NACOS_EMPTY=;{unknown}")).unwrap().hints;
    assert!(hints[0].starts_with("ignoring SERVER_PORT: ") && hints[0].contains("http.bind"), "{hints:?}");
    assert!(hints[1].starts_with("ignoring NACOS_ODD, nacos.odd, RNACOS_HTTP_PORT: "), "{hints:?}");
    assert!(hints.len() == 2 && !hints.concat().contains("hunter2"), "{hints:?}");

    let page = include_str!("../../../docs/reference/nacos-variables.md");
    for name in KNOWN {
        assert!(page.contains(&format!("`{name}")), "{name}");
    }
}
