//! Compares the node's syntax check with the parsers of Java clients, and `json-schema` with Spring's binder. Needs `java`
//! and the jars that `clients/spring-cloud` installs.

mod binder;
#[path = "../../../host/config/src/syntax/cases.rs"]
mod cases;
mod generate;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use cases::{READABLE, UNREADABLE};
use muster_tests::process::{build_dir, run};
use muster_tests::{Config, Node, Reply, Request, encode};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const JAVA_DEADLINE: Duration = Duration::from_secs(300);
const EDITED_CONTENTS: usize = 4_000;
const SEED: u64 = 0x9e37_79b9_7f4a_7c15;
/// Fragments that random edits insert.
const INSERTIONS: &[&str] = &[
    "", "", "", "\n", "\n  ", "\r\n", " ", "\t", ": ", ":", "- ", "? ", "a", "é", "\"", "'", "[", "]", "{",
    "}", ",", "#", "|", ">", "&a ", "*a", "!!str ", "---\n", "\\", "\\u", "%", "@", "${a}", "<", "&", ";",
    "<!--", "//", "/*",
];

/// A xorshift generator with a fixed seed.
struct Random(u64);

impl Random {
    fn new() -> Self {
        Self(SEED)
    }

    fn below(&mut self, limit: usize) -> usize {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 as usize % limit
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }
}

/// Runs a Java program of this directory, and returns its line for each type and content.
fn run_java(program: &str, contents: &[(&str, String)]) -> Vec<String> {
    let jars = build_dir().parent().expect("target/<profile>").join("clients/spring-cloud/dependency");
    assert!(jars.exists(), "no {}: tests/run installs the clients", jars.display());
    let dir = TempDir::with_prefix("muster-parsers-").expect("a temporary directory");
    let (input, output) = (dir.path().join("input"), dir.path().join("output"));
    let lines = contents.iter().map(|(kind, text)| format!("{kind} {}\n", BASE64_STANDARD.encode(text)));
    std::fs::write(&input, lines.collect::<String>()).expect("written");
    let mut java = Command::new("java");
    java.args(["-Xmx256m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp"]).arg(jars.join("*"));
    java.arg(format!("{}/tests/java_parsers/{program}.java", env!("CARGO_MANIFEST_DIR")))
        .arg(&input)
        .arg(&output);
    run(&mut java, JAVA_DEADLINE);
    let verdicts: Vec<_> =
        std::fs::read_to_string(output).expect("verdicts").lines().map(str::to_owned).collect();
    assert_eq!(verdicts.len(), contents.len());
    verdicts
}

fn strict_node() -> Node {
    Node::with(Config::new().text("config", "syntax", "refuse"))
}

fn publish(node: &Node, kind: &str, text: &str) -> Reply {
    let form = format!("dataId=case&group=G&type={kind}&content={}", encode(text));
    node.send(&Request::new("POST", "/nacos/v1/cs/configs").form(&form))
}

#[test]
fn java_and_the_node_agree_with_the_table() {
    let readable = READABLE.iter().map(|(kind, text)| (*kind, (*text).to_owned()));
    let unreadable = UNREADABLE.iter().map(|(kind, text, ..)| (*kind, (*text).to_owned()));
    let verdicts = run_java("Verdicts", &readable.chain(unreadable).collect::<Vec<_>>());
    let (readable_verdicts, unreadable_verdicts) = verdicts.split_at(READABLE.len());
    let node = strict_node();
    for ((kind, text), verdict) in READABLE.iter().zip(readable_verdicts) {
        assert_eq!(verdict, "ok", "{text:?}");
        publish(&node, kind, text).is(200, "true");
    }
    for ((kind, text, line, _), verdict) in UNREADABLE.iter().zip(unreadable_verdicts) {
        assert_ne!(verdict, "ok", "{text:?}");
        publish(&node, kind, text).has(400, &format!("line {line}, column"));
    }
}

#[test]
fn edited_content_that_java_reads_is_never_refused() {
    let mut random = Random::new();
    let mut contents = Vec::new();
    for _ in 0..EDITED_CONTENTS {
        let (kind, text) = random.pick(READABLE);
        // Strip the byte order mark: the node rejects it before a properties key, although Java accepts it.
        let mut text: Vec<char> = text.trim_start_matches('\u{feff}').chars().collect();
        for _ in 0..=random.below(2) {
            let start = random.below(text.len() + 1);
            text.splice(start..text.len().min(start + random.below(3)), random.pick(INSERTIONS).chars());
        }
        contents.push((kind, String::from_iter(text)));
    }
    let verdicts = run_java("Verdicts", &contents);
    let readable: Vec<_> = contents.iter().zip(verdicts).filter(|(_, verdict)| verdict == "ok").collect();
    assert!(readable.len() > EDITED_CONTENTS / 10, "Java reads only {} of them", readable.len());
    let node = strict_node();
    for ((kind, text), _) in readable {
        let reply = publish(&node, kind, text);
        assert_eq!(reply.status, 200, "{kind} {text:?}: {}", reply.body);
    }
}
