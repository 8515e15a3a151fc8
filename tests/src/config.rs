//! The settings file of a test node, built as text.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// Settings of a node, by table and key; values are TOML text.
#[derive(Clone, Debug, Default)]
pub struct Config {
    tables: BTreeMap<String, BTreeMap<String, String>>,
    environment: BTreeMap<String, String>,
    append: String,
    program: Option<PathBuf>,
}

impl Config {
    /// Returns the Nacos defaults, with loopback addresses.
    pub fn new() -> Self {
        Self::default()
            .text("http", "bind", "127.0.0.1:0")
            .text("http", "context-path", "/nacos")
            .text("node", "address", "127.0.0.1")
            .text("access", "clients", "open")
    }

    /// Sets a key to TOML text.
    #[must_use]
    pub fn set(mut self, table: &str, key: &str, value: &str) -> Self {
        self.tables.entry(table.into()).or_default().insert(key.into(), value.into());
        self
    }

    /// Sets a key to a string (or a duration, which is written as one).
    #[must_use]
    pub fn text(self, table: &str, key: &str, value: &str) -> Self {
        self.set(table, key, &serde_json::Value::from(value).to_string())
    }

    /// Removes a key.
    #[must_use]
    pub fn unset(mut self, table: &str, key: &str) -> Self {
        self.tables.entry(table.into()).or_default().remove(key);
        self
    }

    /// Replaces port 0 with a fixed port. With an OS-assigned port, the gRPC port derived from it may be in
    /// use, and either could be reassigned during a restart.
    #[must_use]
    pub fn with_port(self, port: impl FnOnce() -> u16) -> Self {
        let any = "\"127.0.0.1:0\"";
        if self.tables.get("http").and_then(|http| http.get("bind")).is_none_or(|bind| bind != any) {
            return self;
        }
        self.text("http", "bind", &format!("127.0.0.1:{}", port()))
    }

    /// Adds TOML text after all tables, for arrays of tables such as `[[filter]]`.
    #[must_use]
    pub fn append(mut self, text: &str) -> Self {
        self.append.push_str(text);
        self
    }

    /// Runs the node with another binary, such as a previous release. `None` selects the binary under test.
    #[must_use]
    pub fn with_program(self, program: Option<PathBuf>) -> Self {
        Self { program, ..self }
    }

    /// Returns the binary set by [`Config::with_program`].
    pub fn program(&self) -> Option<&Path> {
        self.program.as_deref()
    }

    /// Sets a variable of the node's environment.
    #[must_use]
    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.environment.insert(name.into(), value.into());
        self
    }

    /// Returns the node's environment. The log level defaults to `warn`.
    pub fn environment(&self) -> BTreeMap<String, String> {
        let mut all = BTreeMap::from([("MUSTER_LOG".to_owned(), "warn".to_owned())]);
        all.extend(self.environment.clone());
        all
    }

    /// Renders the settings file for a node with data directory `data`.
    ///
    /// All test nodes share the compiled plugins in `cache`, since compilation would dominate the run time.
    pub fn render(&self, data: &Path, cache: &Path) -> String {
        let mut all = self.clone().text("node", "data-dir", &data.to_string_lossy());
        if !all.tables.get("plugins").is_some_and(|table| table.contains_key("cache-dir")) {
            all = all.text("plugins", "cache-dir", &cache.to_string_lossy());
        }
        let mut file = String::new();
        for (table, keys) in &all.tables {
            file.push_str(&format!("[{table}]\n"));
            for (key, value) in keys {
                file.push_str(&format!("{key} = {value}\n"));
            }
            file.push('\n');
        }
        file.push_str(&self.append);
        file
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_are_written_as_tables() {
        let file =
            Config::new().set("naming", "param-check", "false").render(Path::new("/d"), Path::new("/c"));
        assert!(file.contains("[http]\nbind = \"127.0.0.1:0\"\n"), "{file}");
        assert!(file.contains("[naming]\nparam-check = false\n"), "{file}");
        assert!(file.contains("data-dir = \"/d\"\n"), "{file}");
    }

    #[test]
    fn port_zero_is_replaced_only_once() {
        let render = |config: Config| config.render(Path::new("/d"), Path::new("/c"));
        let any = Config::new().with_port(|| 12_345);
        assert!(render(any.clone()).contains("bind = \"127.0.0.1:12345\"\n"));
        assert!(render(any.with_port(|| 1)).contains("bind = \"127.0.0.1:12345\"\n"));
    }
}
