//! Runs the commands of the manual in `host/docs`, and validates its settings examples. [`pages`] describes the markup.

mod pages;

use muster_tests::node::binary;
use muster_tests::process::run;
use muster_tests::tls::TlsFiles;
use pages::{blocks, root, run_page};
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use toml::{Table, Value};

/// Declares a test for each page that has commands.
macro_rules! task_pages {
    ($($test:ident: $page:literal,)*) => {
        const TASK_PAGES: &[&str] = &[$($page),*];
        $(
            #[test]
            fn $test() {
                run_page(concat!("host/docs/", $page));
            }
        )*
    };
}

task_pages! {
    admin_api: "reference/admin-api.md",
    backup_and_recovery: "operations/backup-and-recovery.md",
    clustering: "operations/clustering.md",
    configurations: "applications/configurations.md",
    configurations_from_git: "applications/configurations-from-git.md",
    connecting: "applications/connecting.md",
    health_checks: "operations/health-checks.md",
    install: "operations/install.md",
    migrating_from_nacos: "operations/migrating-from-nacos.md",
    monitoring: "operations/monitoring.md",
    plugins: "operations/plugins.md",
    push_filters: "operations/push-filters.md",
    script_checks: "operations/script-checks.md",
    security: "operations/security.md",
    service_discovery: "applications/service-discovery.md",
    services: "operations/services.md",
    troubleshooting: "operations/troubleshooting.md",
    upgrades: "operations/upgrades.md",
}

/// Returns the pages in these directories of the manual.
fn pages_in(directories: &[&str]) -> Vec<PathBuf> {
    let list = |directory| std::fs::read_dir(root().join("host/docs").join(directory)).expect("a directory");
    let mut pages: Vec<_> =
        directories.iter().flat_map(list).map(|entry| entry.expect("an entry").path()).collect();
    pages.sort();
    pages
}

#[test]
fn every_sh_block_is_run() {
    for page in pages_in(&["applications", "operations"]) {
        let has_test = TASK_PAGES.iter().any(|name| page.ends_with(name));
        for block in blocks(&page).iter().filter(|block| block.language == "sh") {
            assert!(has_test && block.session.is_some(), "no test runs this in {page:?}:\n{}", block.text);
        }
    }
}

#[test]
fn readme_links_every_page() {
    let readme = std::fs::read_to_string(root().join("README.md")).expect("the README");
    for page in pages_in(&["applications", "operations", "reference"]) {
        let link = page.strip_prefix(root()).expect("a page of the repository").display().to_string();
        assert!(readme.contains(&format!("({link})")), "README.md does not link {link}");
    }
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
    for page in pages_in(&["applications", "operations"]) {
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
