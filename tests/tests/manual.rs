//! Runs the commands of the manual, and validates its settings examples. `tests/README.md` describes the markup.

mod pages;

use muster_tests::node::binary;
use muster_tests::process::run;
use muster_tests::tls::TlsFiles;
use pages::{Session, all_pages, blocks, pages_in, run_page, sessions};
use std::path::Path;
use std::process::Command;
use std::time::Duration;
use toml::{Table, Value};

const BUILDS_AND_TESTS: &str = "builds Muster, and runs these tests";
const CHANGES_THE_SYSTEM: &str =
    "installs on this machine; `tests/deploy` builds and tests the same packages";
const NEEDS_DOCKER: &str = "needs a container engine; `tests/deploy` runs the image under bubblewrap";
const NEEDS_KUBERNETES: &str = "needs a kubelet; `tests/deploy` runs the chart's pods under bubblewrap";

/// The command blocks that no test runs as they are written: the page, how they begin, and the reason.
const NOT_RUN: &[(&str, &str, &str)] = &[
    ("README.md", "examples/standalone/run", BUILDS_AND_TESTS),
    ("README.zh-CN.md", "examples/standalone/run", BUILDS_AND_TESTS),
    ("install.md", "rustup toolchain install", CHANGES_THE_SYSTEM),
    ("install.md", "sudo ", CHANGES_THE_SYSTEM),
    ("install.md", "examples/deploy/build image", NEEDS_DOCKER),
    ("install.md", "skopeo copy", NEEDS_KUBERNETES),
    ("helm-chart.md", "FROM ", NEEDS_DOCKER),
    ("helm-chart.md", "helm ", NEEDS_KUBERNETES),
    ("helm-chart.md", "kubectl ", NEEDS_KUBERNETES),
    ("helm-chart.md", "offline ", NEEDS_KUBERNETES),
    (
        "service-discovery.md",
        "muster instance drain 10.0.0.6",
        "restarts an application; the suite `bindings` does that",
    ),
    ("performance.md", "cargo install", "takes more than an hour; the suite `bench` runs the short form"),
];

/// The languages of blocks that hold no commands. Any other block does.
const OTHER_LANGUAGES: [&str; 13] = [
    "go",
    "ini",
    "java",
    "javascript",
    "json",
    "nginx",
    "properties",
    "python",
    "rhai",
    "rust",
    "text",
    "toml",
    "yaml",
];

/// Declares a test for each page that has commands. Texts that the output must have follow `prints`.
macro_rules! task_pages {
    ($($test:ident: $page:literal $(prints $texts:expr)?,)*) => {
        const TASK_PAGES: &[&str] = &[$($page),*];
        $(
            #[test]
            fn $test() {
                let texts: &[&[&str]] = &[$(&$texts)?];
                let output = run_page($page);
                for text in texts.concat() {
                    assert!(output.contains(text), "no {text:?} in {output}");
                }
            }
        )*
    };
}

task_pages! {
    admin_api: "host/docs/reference/admin-api.md",
    backup_and_recovery: "host/docs/operations/backup-and-recovery.md",
    clustering: "host/docs/operations/clustering.md",
    configurations: "host/docs/applications/configurations.md" prints ["-pool: 10\n+pool: 20"],
    connecting: "host/docs/applications/connecting.md",
    database_checks: "host/docs/operations/database-checks.md",
    dns: "host/docs/reference/dns.md",
    health_checks: "host/docs/operations/health-checks.md",
    install: "host/docs/operations/install.md",
    migrating_from_nacos: "host/docs/operations/migrating-from-nacos.md",
    monitoring: "host/docs/operations/monitoring.md",
    plugins: "host/docs/operations/plugins.md",
    protecting_configurations: "host/docs/applications/protecting-configurations.md",
    script_checks: "host/docs/operations/script-checks.md",
    security: "host/docs/operations/security.md",
    service_discovery: "host/docs/applications/service-discovery.md",
    sites: "host/docs/operations/sites.md",
    troubleshooting: "host/docs/operations/troubleshooting.md",
    tutorial: "sdk/docs/tutorial.md" prints ["/team/ping:1.0@sha256:"],
}

/// The pages that `readme.rs` runs.
const READMES: [&str; 2] = ["README.md", "host/docs/README.zh-CN.md"];

#[test]
fn every_command_block_is_run_or_listed() {
    let mut faults = Vec::new();
    let mut unused = NOT_RUN.to_vec();
    for page in all_pages() {
        let has_test = TASK_PAGES.iter().chain(&READMES).any(|name| *name == page);
        if !has_test && sessions(&page).iter().any(Session::is_self_contained) {
            faults.push(format!("{page} is missing in task_pages!"));
        }
        for block in blocks(&page) {
            if block.is_run() || OTHER_LANGUAGES.contains(&block.language.as_str()) {
                continue;
            }
            let lists_it = |&(name, start, _): &(&str, &str, &str)| {
                Path::new(&page).ends_with(name) && block.text.starts_with(start)
            };
            if !NOT_RUN.iter().any(lists_it) {
                faults.push(format!("{page}: neither run nor in NOT_RUN:\n{}", block.text));
            }
            unused.retain(|row| !lists_it(row));
        }
    }
    faults.extend(unused.iter().map(|row| format!("remove from NOT_RUN: {row:?}")));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

/// Returns the pages whose `toml` blocks are all settings of a node.
fn pages_with_settings() -> Vec<String> {
    let others = ["host/docs/reference/instances.md", "examples/deploy/README.md"].map(str::to_owned);
    [pages_in("host/docs/applications"), pages_in("host/docs/operations"), others.to_vec()].concat()
}

/// Merges `example` into `settings`. Arrays of tables are concatenated; other values are replaced.
fn merge(settings: &mut Table, example: Table) {
    for (key, value) in example {
        match (settings.get_mut(&key), value) {
            // The settings of one lookup are not valid for another.
            (Some(Value::Table(old)), Value::Table(new)) if key != "lookup" => merge(old, new),
            (Some(Value::Array(old)), Value::Array(new)) if new.iter().all(Value::is_table) => {
                old.extend(new)
            }
            (_, value) => drop(settings.insert(key, value)),
        }
    }
}

/// Validates all examples as one file, because each `check-config` compiles the bundled plugins.
#[test]
fn settings_examples_are_valid() {
    let mut settings = Table::new();
    for page in pages_with_settings() {
        for block in blocks(&page).iter().filter(|block| block.language == "toml") {
            merge(&mut settings, block.text.parse().expect("an example is valid TOML"));
        }
    }
    assert!(!settings.is_empty(), "the manual has no settings examples");

    // The certificates and secrets that the examples refer to.
    let files = TlsFiles::new();
    for secret in
        ["cluster.secret", "probe.token", "mysql-probe.password", "pg-probe.password", "token", "ca.crt"]
    {
        files.write(secret, "a secret of more than 16 characters");
    }
    for secret in ["oidc.secret", "ldap.secret"] {
        files.write(secret, "a provider's secret");
    }
    files.write("east.key", "an API key");
    files.write("east-ca.pem", &files.issuer.pem());
    files.write("bot-url", "http://127.0.0.1:9/robot/send");
    files.write("config.key", "AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=");
    files.write("probe.password", "a probe's password");
    files.write("bot-secret", "a signing secret");
    files.write(
        "muster.toml",
        &settings.to_string().replace("/var/run/secrets/kubernetes.io/serviceaccount/", ""),
    );
    run(Command::new(binary()).arg("check-config").arg(files.path("muster.toml")), Duration::from_secs(240));
}
