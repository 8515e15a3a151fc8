//! The manual's recipes for the `SCRIPT` check, read from their page.

use crate::fixture::{CheckedInstance, ConfiguredServer, with};
use muster_tests::ports::free_port;
use muster_tests::process::build_dir;
use muster_tests::{Http, Request, eventually, redis};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const PAGE: &str = include_str!("../../../host/docs/operations/script-recipes.md");
const JVM: [&str; 3] = ["-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"];

/// Returns the checker of the recipe whose first line names this file.
fn recipe(name: &str) -> Value {
    let scripts = PAGE.split("```rhai\n").filter_map(|rest| rest.split("```").next());
    let mut found = scripts.filter(|script| script.starts_with(&format!("// {name}.rhai\n")));
    json!({"type": "SCRIPT", "script": found.next().expect("the recipe")})
}

fn client(path: &str) -> String {
    build_dir().with_file_name("clients").join(path).display().to_string()
}

fn words(arguments: &str) -> Vec<&str> {
    arguments.split_whitespace().collect()
}

/// Waits until exactly one of the instances is the primary and the others are replicas. Returns its index.
#[track_caller]
fn primary(instances: &[CheckedInstance]) -> usize {
    eventually(Duration::from_secs(60), || {
        let roles: Vec<_> = instances.iter().map(|one| one.wait_for("passed", "")["role"].clone()).collect();
        let is_settled = roles.iter().filter(|role| *role == "replica").count() == roles.len() - 1;
        roles.iter().position(|role| role == "primary").filter(|_| is_settled).ok_or(format!("{roles:?}"))
    })
}

#[test]
fn zookeeper_recipe_follows_the_leader() {
    let peer = |id| format!("server.{id}=127.0.0.1:{}:{}\n", free_port(), free_port());
    let peers: String = (1..=3).map(peer).collect();
    let start = |id: u8| {
        let port = free_port();
        let config = format!(
            "tickTime=1000\ninitLimit=30\nsyncLimit=10\ndataDir=/proc/self/cwd\nadmin.enableServer=false\n\
             clientPortAddress=127.0.0.1\nclientPort={port}\n{peers}"
        );
        let main =
            "-cp /usr/share/java/zookeeper.jar org.apache.zookeeper.server.quorum.QuorumPeerMain ./zoo.cfg";
        let files = [("zoo.cfg", &*config), ("myid", &id.to_string())];
        let server = ConfiguredServer::start("java", &[&JVM[..], &words(main)].concat(), &files, port);
        (server, CheckedInstance::new(port, &recipe("zookeeper")))
    };
    let (mut servers, mut instances): (Vec<_>, Vec<_>) = (1..=3).map(start).unzip();
    for _ in 0..2 {
        let leader = primary(&instances);
        drop(servers.remove(leader));
        instances.remove(leader).wait_for("failed-now", "script.refused");
    }
    instances[0].wait_for("failed", "script.unhealthy");
}

#[test]
fn etcd_recipe_logs_in() {
    let (port, peer) = (free_port(), free_port());
    let arguments = format!(
        "--listen-client-urls http://127.0.0.1:{port} --advertise-client-urls http://127.0.0.1:{port} \
         --listen-peer-urls http://127.0.0.1:{peer} --bcrypt-cost 4"
    );
    let _etcd = ConfiguredServer::start("etcd", &words(&arguments), &[], port);
    let http = Http { addr: ([127, 0, 0, 1], port).into() };
    let key = json!({"permType": "READ", "key": "aGVhbHRo"});
    for (route, body) in [
        ("user/add", json!({"name": "root", "password": "root"})),
        ("role/add", json!({"name": "root"})),
        ("user/grant", json!({"user": "root", "role": "root"})),
        ("user/add", json!({"name": "probe", "password": redis::PASSWORD})),
        ("role/add", json!({"name": "probe"})),
        ("role/grant", json!({"name": "probe", "perm": key})),
        ("user/grant", json!({"user": "probe", "role": "probe"})),
        ("enable", json!({})),
    ] {
        let reply = http.send(&Request::new("POST", format!("/v3/auth/{route}")).json(&body));
        assert_eq!(reply.status, 200, "{route}: {}", reply.body);
    }
    let check = |secret| CheckedInstance::new(port, &with(recipe("etcd"), &json!({"secret": secret})));
    check("secret:redis").wait_for("passed", "");
    check("secret:wrong").wait_for("inconclusive", "script.inconclusive");
}

#[test]
fn memcached_recipe_warns_of_many_connections() {
    let port = free_port();
    let arguments = format!("-u nobody -l 127.0.0.1 -p {port} -t 1 -c 100");
    let _memcached = ConfiguredServer::start("memcached", &words(&arguments), &[], port);
    let instance = CheckedInstance::new(port, &recipe("memcached"));
    assert!(instance.wait_for("passed", "")["connections"].is_string());
    let _clients = [(); 60].map(|()| TcpStream::connect(("127.0.0.1", port)).expect("a connection"));
    instance.wait_for("warning", "script.warning");
}

/// Encodes a BSON document of strings, integers, documents and arrays.
fn bson(fields: Vec<(String, &Value)>) -> Vec<u8> {
    let int = |number: usize| u32::try_from(number).expect("small").to_le_bytes().to_vec();
    let element = |(name, value): (String, &Value)| {
        let (kind, bytes) = match value {
            Value::String(text) => (2, [int(text.len() + 1), format!("{text}\0").into()].concat()),
            Value::Object(fields) => (3, bson(fields.iter().map(|(k, v)| (k.clone(), v)).collect())),
            Value::Array(items) => (4, bson((0..).map(|n: u8| n.to_string()).zip(items).collect())),
            number => (0x12, number.as_i64().expect("an integer").to_le_bytes().to_vec()),
        };
        [vec![kind], format!("{name}\0").into(), bytes].concat()
    };
    let elements: Vec<u8> = fields.into_iter().flat_map(element).collect();
    [int(elements.len() + 5), elements, vec![0]].concat()
}

#[test]
fn mongodb_recipe_finds_the_primary() {
    let ports = [free_port(), free_port()];
    let _servers = ports.map(|port| {
        let arguments = format!("--bind_ip 127.0.0.1 --port {port} --dbpath . --replSet set --nounixsocket");
        let program = build_dir().with_file_name("tools").join("bin/mongod");
        let program = if program.exists() { program.display().to_string() } else { "mongod".into() };
        ConfiguredServer::start(&program, &words(&arguments), &[], port)
    });
    let instances = ports.map(|port| CheckedInstance::new(port, &recipe("mongodb")));
    instances[0].wait_for("failed", "script.unhealthy");

    let member =
        |id: usize| json!({"_id": id, "host": format!("127.0.0.1:{}", ports[id]), "priority": 1 - id});
    let set =
        json!({"_id": "set", "members": [member(0), member(1)], "settings": {"electionTimeoutMillis": 2000}});
    let command = bson(vec![("replSetInitiate".into(), &set), ("$db".into(), &json!("admin"))]);
    let header = [u32::try_from(command.len() + 21).expect("small"), 1, 0, 2013, 0].map(u32::to_le_bytes);
    let mut connection = TcpStream::connect(("127.0.0.1", ports[0])).expect("a connection");
    connection.write_all(&[header.concat(), vec![0], command].concat()).expect("sent");
    connection.read_exact(&mut [0; 16]).expect("a reply");
    assert_eq!(primary(&instances), 0);
}

#[test]
fn actuator_recipe_fails_for_one_component_and_warns_of_others() {
    let port = free_port();
    let classes = format!("{}:{}", client("spring-actuator/classes"), client("spring-actuator/dependency/*"));
    let main = format!(
        "muster.actuator.Application --server.address=127.0.0.1 --server.port={port} \
         --management.endpoint.health.show-components=always --management.health.diskspace.path=disk"
    );
    let arguments = [&JVM[..], &["-cp", &classes], &words(&main)].concat();
    let application = ConfiguredServer::start("java", &arguments, &[("db", ""), ("disk", "")], port);
    let instance = CheckedInstance::new(port, &recipe("actuator"));
    instance.wait_for("passed", "");
    for (file, message) in [("disk", r#"down: ["diskSpace"]"#), ("db", "db is DOWN")] {
        std::fs::remove_file(application.directory.path().join(file)).expect("removed");
        instance.wait_until(|verdict| verdict["message"] == message);
    }
    instance.wait_for("failed", "script.unhealthy");
}

#[test]
fn mcp_recipe_reads_events_and_json() {
    for options in ["json_response=False", "json_response=True, stateless_http=True"] {
        let port = free_port();
        let program = format!(
            "from mcp.server.mcpserver import MCPServer\n\
             MCPServer('weather').run('streamable-http', host='127.0.0.1', port={port}, {options})"
        );
        let _server = ConfiguredServer::start(&client("mcp/bin/python"), &["-c", &program], &[], port);
        assert_eq!(
            CheckedInstance::new(port, &recipe("mcp")).wait_for("passed", ""),
            json!({"server": "weather"})
        );
    }
}
