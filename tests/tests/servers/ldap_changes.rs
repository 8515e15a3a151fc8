//! Changes in OpenLDAP reach open logins. The nodes' date is moved on, in place of waiting five minutes.

use muster_tests::clock::FakeClock;
use muster_tests::grpc::SETUP;
use muster_tests::ldap::{Slapd, password};
use muster_tests::login::{UserSession, bootstrap_admin, cli, log_in, start_with_auth, token_of};
use muster_tests::ports::free_port;
use muster_tests::process::Process;
use muster_tests::wait::ensure;
use muster_tests::{Cluster, Config, Grpc, Node, eventually, never};
use serde_json::json;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
const CHECK_SECONDS: i64 = 300;

fn token(node: &Node, name: &str) -> String {
    token_of(&log_in(node, name, &password(name)))
}

/// Returns the namespaces that the token may read.
fn readable(node: &Node, token: &str) -> String {
    let session = UserSession { node, token: token.into() };
    let may_read = |namespace: &&str| {
        session.send("GET", &format!("/nacos/v1/cs/configs?dataId=a&group=G&tenant={namespace}")).status
            == 404
    };
    ["dev", "ops", "sales"].into_iter().filter(may_read).collect::<Vec<_>>().join(" ")
}

#[track_caller]
fn wait_for_access(node: &Node, token: &str, expected: &str) {
    eventually(DEADLINE, || {
        let seen = readable(node, token);
        ensure(seen == expected, || format!("{seen:?}, not {expected:?}"))
    });
}

/// The command has the node's clock, because its signature has a date.
#[track_caller]
fn wait_for_output(node: &Node, clock: &FakeClock, arguments: &[&str], text: &str) {
    eventually(DEADLINE, || {
        let (_, output) =
            Process::start(cli(node, arguments).envs(clock.environment()), None).finish(DEADLINE);
        ensure(output.contains(text), || output)
    });
}

fn grant(node: &Node, group: &str) {
    let resource = format!("{group}:*:*");
    UserSession::admin(node).grant(group, &format!("ldap-group:{group}"), &[(&resource, "r")]);
}

fn change(rdn: &str, change: &str) -> String {
    format!("dn: {rdn},dc=example\nchangetype: {change}\n\n")
}

fn add_value(name: &str, attribute: &str, value: &str) -> String {
    let class = "add: objectClass\nobjectClass: extensibleObject";
    change(&format!("uid={name}"), &format!("modify\n{class}\n-\nadd: {attribute}\n{attribute}: {value}"))
}

fn member(operation: &str, group: &str, name: &str) -> String {
    change(&format!("cn={group}"), &format!("modify\n{operation}: member\nmember: uid={name},dc=example"))
}

#[test]
fn open_logins_and_connections_follow_the_directory_at_every_member() {
    let expected = [
        ("deleted", ""),
        ("replaced", ""),
        ("ad", ""),
        ("ppolicy", ""),
        ("ds", ""),
        ("filtered", ""),
        ("left", ""),
        ("demoted", "dev"),
        ("promoted", "dev ops"),
        ("guessed", "dev"),
        ("renamed", "dev"),
    ];
    let people = expected.map(|(name, _)| name);
    let groups: [(_, &[_]); 3] = [("dev", &people), ("ops", &["demoted", "nobody"]), ("sales", &["guessed"])];
    let directory = Slapd::start(&people, &groups);
    let clock = FakeClock::new();
    let settings = |config| {
        let config = clock.apply(directory.configure(config)).text("access", "clients", "login");
        config.text("access.ldap", "user-filter", "(&(uid={name})(!(description=former)))")
    };
    let cluster = Cluster::start_with(2, settings);
    let node = cluster.node(0);
    bootstrap_admin(node);
    ["dev", "ops"].into_iter().for_each(|group| grant(node, group));
    let tokens = people.map(|name| token(node, name));
    let token_for = |name| &tokens[people.iter().position(|one| *one == name).expect("a person")];
    let listeners = [("promoted", "dev"), ("deleted", "dev"), ("demoted", "ops")].map(|(name, tenant)| {
        wait_for_access(cluster.node(1), token_for(name), &readable(node, token_for(name)));
        let context = json!({"dataId": "b", "group": "G", "tenant": tenant, "md5": ""});
        let listen = json!({"listen": true, "configListenContexts": [context]}).to_string();
        let grpc = Grpc::connect(cluster.node(1).grpc()).set_up(SETUP);
        let response = grpc.call_with_token(token_for(name), "ConfigBatchListenRequest", &listen);
        response.ok("ConfigChangeBatchListenResponse");
        grpc
    });

    let changes = [
        change("uid=deleted", "delete"),
        change("uid=replaced", "delete"),
        change("uid=replaced", "add\nobjectClass: account\nuid: replaced"),
        add_value("ad", "userAccountControl", "514"),
        add_value("ppolicy", "pwdAccountLockedTime", "000001010000Z"),
        add_value("ds", "nsAccountLock", "true"),
        add_value("filtered", "description", "former"),
        member("delete", "dev", "left"),
        member("delete", "ops", "demoted"),
        member("add", "ops", "promoted"),
        add_value("guessed", "pwdAccountLockedTime", "20270105120000Z"),
        change("uid=renamed", "modrdn\nnewrdn: uid=married\ndeleteoldrdn: 1"),
        member("add", "dev", "married"),
    ];
    directory.modify(&changes.concat());
    clock.set_offset(CHECK_SECONDS);
    for node in cluster.all() {
        expected.iter().for_each(|(name, access)| wait_for_access(node, token_for(name), access));
    }
    let me = UserSession { node, token: token_for("demoted").clone() };
    assert_eq!(me.data("/nacos/v3/admin/muster/access/me")["groups"], json!(["ldap-group:dev"]));
    assert_eq!(log_in(node, "ds", &password("ds")).status, 403);
    wait_for_output(node, &clock, &["audit"], "logged out ldap:ds, who is disabled in the directory");

    for tenant in ["ops", "dev"] {
        let publish = format!("/nacos/v1/cs/configs?dataId=b&group=G&tenant={tenant}&content=x");
        UserSession::admin(node).send("POST", &publish).is(200, "true");
    }
    listeners[0].wait_for(DEADLINE, |message| message.kind == "ConfigChangeNotifyRequest");
    never(Duration::from_millis(500), || {
        let pushed: Vec<_> =
            listeners[1..].iter().flat_map(|grpc| grpc.received_of("ConfigChangeNotifyRequest")).collect();
        ensure(pushed.is_empty(), || format!("{pushed:?}"))
    });

    // A group's first role starts another round of checks, which revives neither a dismissal nor a logout.
    directory.modify(&member("add", "dev", "left"));
    wait_for_output(node, &clock, &["access", "logout", "ldap:promoted"], "ldap:promoted (");
    grant(node, "sales");
    for node in cluster.all() {
        wait_for_access(node, token_for("guessed"), "dev sales");
        let ended_and_renamed = ["left", "promoted", "renamed"].map(|name| readable(node, token_for(name)));
        assert_eq!(ended_and_renamed, ["", "", "dev"]);
    }
    assert_eq!(readable(node, &token(node, "left")), "dev");
}

#[test]
fn an_unclear_answer_keeps_the_last_result_also_after_a_restart() {
    let account = |rdn: &str, name: &str| {
        let classes = "objectClass: account\nobjectClass: simpleSecurityObject";
        format!("dn: {rdn},dc=example\n{classes}\nuid: {name}\nuserPassword: {}\n", password(name))
    };
    let group = |name: &str| {
        let members = "member: uid=dana,ou=people,dc=example\nmember: uid=lee,ou=people,dc=example";
        format!("dn: cn={name},ou=groups,dc=example\nobjectClass: groupOfNames\ncn: {name}\n{members}\n")
    };
    let unit =
        |name: &str| format!("dn: ou={name},dc=example\nobjectClass: organizationalUnit\nou: {name}\n");
    let entries = [
        unit("people"),
        unit("groups"),
        account("uid=dana,ou=people", "dana"),
        account("uid=lee,ou=people", "lee"),
        group("dev"),
        group("ops"),
    ];
    let directory = Slapd::start_with(&[], &[], &entries.join("\n"));
    let clock = FakeClock::new();
    let settings = || {
        let config = clock.apply(directory.configure(Config::new())).text("access", "clients", "login");
        let config = config.text("access.ldap", "base", "ou=people,dc=example");
        config.text("access.ldap", "group-base", "ou=groups,dc=example")
    };
    let mut node = start_with_auth(settings());
    ["dev", "ops"].into_iter().for_each(|group| grant(&node, group));
    let [dana, lee] = ["dana", "lee"].map(|name| token(&node, name));
    let mut offset = 0;
    let mut check_after = |changes: &[String]| {
        directory.modify(&changes.concat());
        offset += CHECK_SECONDS;
        clock.set_offset(offset);
    };
    let hide = |rdn: &str| change(rdn, "modify\nadd: description\ndescription: hidden");
    let show = |rdn: &str| change(rdn, "modify\ndelete: description");

    check_after(&[
        member("delete", "ops,ou=groups", "dana,ou=people"),
        change("uid=lee,ou=people", "delete"),
    ]);
    wait_for_access(&node, &dana, "dev");
    wait_for_output(&node, &clock, &["audit"], "logged out ldap:lee, who is no longer in the directory");

    let people = ["ou=people", "uid=dana,ou=people"];
    let groups = ["ou=groups", "cn=dev,ou=groups"];
    let referral =
        "add\nobjectClass: referral\nobjectClass: extensibleObject\nou: people\nref: ldap://127.0.0.1:1";
    let refer = [change(people[1], "delete"), change(people[0], "delete"), change(people[0], referral)];
    for (changes, cause) in [
        (groups.map(hide).to_vec(), "ou=groups,dc=example is not readable"),
        ([groups.map(show), people.map(hide)].concat(), "ou=people,dc=example is not readable"),
        (refer.to_vec(), "rc=10"),
    ] {
        check_after(&changes);
        wait_for_output(&node, &clock, &["status"], cause);
        assert_eq!(readable(&node, &dana), "dev", "{cause}");
    }

    node.stop();
    node.start_again_with(settings().set(
        "access.ldap",
        "urls",
        &format!("['ldaps://127.0.0.1:{}']", free_port()),
    ));
    wait_for_output(&node, &clock, &["status"], "the LDAP directory is unavailable");
    assert_eq!([&dana, &lee].map(|token| readable(&node, token)), ["dev", ""]);
}
