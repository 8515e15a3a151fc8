//! The example as its reader meets it.

use crate::pages::{all_pages, blocks, sessions};
use muster_tests::eventually;
use muster_tests::node::{START_DEADLINE, STOP_DEADLINE};
use muster_tests::process::{Process, run};
use muster_tests::production::{Deployment, MEMBERS, SERVERS, example_dir};
use muster_tests::wait::ensure;
use std::path::Path;
use toml::{Table, Value};

/// The script that runs all parts. It gets `SIGTERM` on drop, because `SIGKILL` would leave them running.
struct Script(Process);

impl Script {
    fn start(deployment: &Deployment) -> Self {
        let mut script = Self(Process::start(&mut deployment.script(), None));
        eventually(START_DEADLINE, || {
            assert_eq!(script.0.exit_status(), None, "{}", script.0.log.text());
            ensure(script.0.log.line("Ready.").is_some(), || script.0.log.text())
        });
        script
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        if self.0.exit_status().is_none() {
            self.0.terminate();
            self.0.wait(STOP_DEADLINE);
        }
    }
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).expect("a readable file")
}

fn assert_provisioning_can_run_again(deployment: &Deployment) {
    let state = || {
        let keys = ["deploy.key", "prometheus.key"].map(|name| deployment.secret(name));
        let list = ["config", "list", "-n", "prod", "-o", "json"];
        (run(&mut deployment.cli(MEMBERS[0], &keys[0], &list), START_DEADLINE), keys)
    };
    let before = state();
    std::fs::remove_file(deployment.path("provisioned")).expect("the mark of the first run");
    run(deployment.script().arg("provision"), START_DEADLINE);
    assert!(state() == before, "a key or a configuration has changed");
}

#[test]
fn readme_and_manual_work_and_data_survives_a_clean_stop() {
    let deployment = Deployment::reserve();
    let mut script = Script::start(&deployment);
    let (status, output) = Process::start(&mut deployment.script(), None).finish(START_DEADLINE);
    assert!(!status.success() && output.contains("is already running"), "{output}");

    // The pages share the deployment, as for a reader who goes on from the tour.
    let pages = [vec!["examples/production/README.md".to_owned()], all_pages()].concat();
    let on_production =
        pages.iter().flat_map(|page| sessions(page)).filter(|session| session.setup == "production");
    let output: String = on_production.map(|session| session.run_on(&deployment)).collect();
    assert!(output.contains("billing.yaml:2: error: db.pool-size"), "{output}");

    assert_provisioning_can_run_again(&deployment);

    let ids = MEMBERS.iter().chain(&SERVERS).map(|part| read(&deployment.path(&format!("{part}.pid"))));
    let processes: Vec<_> = ids.map(|id| Path::new("/proc").join(id.trim())).collect();
    assert!(processes.iter().all(|process| process.exists()), "{processes:?}");
    script.0.terminate();
    assert!(script.0.wait(STOP_DEADLINE).success(), "{}", script.0.log.text());
    assert!(!processes.iter().any(|process| process.exists()), "{processes:?}");

    let _script = Script::start(&deployment);
    let mut get = deployment.cli(
        "nginx",
        &deployment.secret("deploy.key"),
        &["config", "get", "orders.yaml", "-n", "prod"],
    );
    assert!(run(&mut get, START_DEADLINE).contains("pool-size: 80"));
}

#[test]
fn script_refuses_addresses_beyond_loopback() {
    let deployment = Deployment::reserve();
    let mut command = deployment.script();
    command.args(["--network", "10.0.0", "prepare"]);
    let (status, output) = Process::start(&mut command, None).finish(START_DEADLINE);
    assert!(!status.success() && output.contains("loopback address"), "{output}");
    assert!(!deployment.path("secrets").exists());
}

/// Returns the first block in `language` on a page of the manual that contains `text`.
fn recipe(page: &str, language: &str, text: &str) -> String {
    let mut blocks = blocks(&format!("host/docs/{page}")).into_iter();
    blocks.find(|block| block.language == language && block.text.contains(text)).expect("the recipe").text
}

/// nginx's error log and default access log record the query, with its passwords and tokens.
#[test]
fn every_nginx_recipe_replaces_the_default_logs() {
    let all = all_pages().into_iter().flat_map(|page| blocks(&page));
    let recipes = all.filter(|block| block.language == "nginx").map(|block| block.text);
    for recipe in recipes.chain([read(&example_dir().join("nginx.conf"))]) {
        assert!(recipe.contains("error_log /dev/null"), "{recipe}");
        assert!(recipe.contains("access_log off;") || recipe.contains(".log muster "), "{recipe}");
    }
}

/// Returns whether `whole` has everything in `part`. Values of the keys in `own` may differ.
fn contains(whole: &Value, part: &Value, own: &[&str]) -> bool {
    match (whole, part) {
        (Value::Table(whole), Value::Table(part)) => part.iter().all(|(key, value)| {
            whole.get(key).is_some_and(|found| own.contains(&key.as_str()) || contains(found, value, own))
        }),
        (Value::Array(whole), Value::Array(part)) => {
            part.iter().all(|value| whole.iter().any(|found| contains(found, value, own)))
        }
        _ => whole == part,
    }
}

#[test]
fn settings_recipes_of_the_manual_are_in_the_examples_file() {
    let parse = |text: &str| Value::Table(text.parse::<Table>().expect("valid TOML"));
    let settings = parse(&read(&example_dir().join("muster.toml")));
    for (page, section) in [
        ("applications/protecting-configurations.md", "[[config.approval]]"),
        ("applications/protecting-configurations.md", "[config.encryption]"),
        ("applications/protecting-configurations.md", "[[validator]]"),
        ("operations/security.md", "[access]"),
        ("operations/security.md", "[http.tls]"),
        ("operations/security.md", "proxies"),
        ("operations/security.md", "[access.ldap]"),
    ] {
        let recipe = recipe(page, "toml", section);
        assert!(contains(&settings, &parse(&recipe), &["urls", "proxies"]), "{page} differs:\n{recipe}");
    }
}
