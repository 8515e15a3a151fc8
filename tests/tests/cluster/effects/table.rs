//! Reads a table. `tests/effects/README.md` describes its format.

use muster_tests::Config;
use std::path::PathBuf;
use toml::Value;

const ROW_KEYS: [&str; 8] = ["given", "run", "fails", "sees", "has", "lacks", "again", "repeats"];

/// One command or request, with what must follow from it.
pub(super) struct Row {
    pub(super) given: Vec<String>,
    pub(super) run: String,
    /// Whether the effect cannot be had, so that the step must fail.
    pub(super) fails: bool,
    pub(super) effect: Effect,
    /// The exit code or status of the second run, if that fails.
    pub(super) again: Option<i64>,
    /// Whether the second run is known to change something.
    pub(super) repeats: bool,
}

/// What a client sees once the step has succeeded, and not before.
pub(super) struct Effect {
    pub(super) step: String,
    pub(super) text: String,
    pub(super) has_text: bool,
}

pub(super) struct Table {
    pub(super) rows: Vec<Row>,
    file: toml::Table,
}

fn package() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").map_or_else(|| env!("CARGO_MANIFEST_DIR").into(), PathBuf::from)
}

fn read_file(name: &str) -> toml::Table {
    let text = std::fs::read_to_string(package().join(format!("effects/{name}.toml"))).expect("the table");
    text.parse().expect("TOML")
}

/// Returns a text, or the texts of a list.
fn texts(value: Option<&Value>) -> Vec<String> {
    match value {
        None => Vec::new(),
        Some(Value::Array(all)) => all.iter().flat_map(|one| texts(Some(one))).collect(),
        Some(one) => vec![one.as_str().expect("a text").to_owned()],
    }
}

impl Table {
    pub(super) fn read(name: &str) -> Self {
        let shared = read_file("shared");
        let mut file = read_file(name);
        let entries = file["row"].as_array().expect("rows");
        let rows = entries.iter().flat_map(|entry| rows(entry, &shared)).collect();
        file.extend(shared);
        Self { rows, file }
    }

    pub(super) fn configure(&self, config: Config) -> Config {
        self.file["settings"].as_table().expect("settings").iter().fold(config, |config, (name, value)| {
            let (section, key) = name.rsplit_once('.').expect("a section and a key");
            config.set(section, key, &value.to_string())
        })
    }

    /// Asserts that each of `names` has a row, is read-only or is listed as not covered, and only one of these.
    pub(super) fn assert_covers(&self, names: &[String]) {
        let exempt = [texts(self.file.get("read-only")), texts(self.file.get("not-covered"))].concat();
        let has_row = |name: &String| self.rows.iter().any(|row| row.runs(name));
        let missing: Vec<_> = names.iter().filter(|name| !has_row(name) && !exempt.contains(name)).collect();
        assert!(missing.is_empty(), "add a row in tests/effects for each of {missing:#?}");
        let stale: Vec<_> = exempt.iter().filter(|name| has_row(name) || !names.contains(name)).collect();
        assert!(stale.is_empty(), "these have a row, or do not exist: {stale:#?}");
    }
}

/// Returns a row for each step in the `run` of an entry.
fn rows(entry: &Value, shared: &toml::Table) -> Vec<Row> {
    let mut keys = entry.as_table().expect("a row").keys();
    assert!(keys.all(|key| ROW_KEYS.contains(&key.as_str())), "unknown key in {entry}");
    let abbreviations = shared["abbreviations"].as_table().expect("abbreviations");
    let expand = |step: String| {
        let replace = |step: String, (name, text): (&String, &Value)| {
            step.replace(&format!("{{{name}}}"), text.as_str().expect("a text"))
        };
        abbreviations.iter().fold(step, replace)
    };
    let text = |key: &str| texts(entry.get(key)).pop().map(expand);
    let fixture = |step: String| shared["fixtures"].get(&step).map_or(vec![step], |all| texts(Some(all)));
    let row = |run: String| Row {
        given: texts(entry.get("given")).into_iter().flat_map(fixture).map(expand).collect(),
        run: expand(run),
        fails: entry.get("fails").is_some_and(|value| value.as_bool().expect("a boolean")),
        effect: Effect {
            step: text("sees").expect("`sees` in every row"),
            text: text("has").or_else(|| text("lacks")).expect("`has` or `lacks`"),
            has_text: entry.get("has").is_some(),
        },
        again: entry.get("again").map(|code| code.as_integer().expect("a number")),
        repeats: text("repeats").is_some(),
    };
    texts(entry.get("run")).into_iter().map(row).collect()
}

impl Row {
    /// Returns whether it changes the settings or the members of its cluster.
    pub(super) fn changes_members(&self) -> bool {
        self.given.iter().any(|step| step.starts_with("settings ") || step == "lose")
    }

    /// Returns whether its step is the command or route `name`.
    fn runs(&self, name: &str) -> bool {
        let step = format!("{} ", self.run.replacen('?', " ", 1));
        let name = format!("{name} ");
        let command = step.split_once("muster ").map(|(_, command)| command);
        let request = step.strip_prefix("as ").and_then(|rest| Some(rest.split_once(' ')?.1));
        command.or(request).unwrap_or(&step).starts_with(&name)
    }
}
