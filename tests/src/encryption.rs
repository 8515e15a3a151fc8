//! Keys for encrypted configurations, and a search for plain text in stored files.

use crate::{Config, Node, eventually};
use base64::Engine;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Returns settings with these keys in this order, each of which repeats its number, and a log that shows reloads.
pub fn with_keys(config: Config, keys: &[u8]) -> Config {
    let keys: Vec<_> = keys.iter().map(|key| base64::prelude::BASE64_STANDARD.encode([*key; 32])).collect();
    config.env("MUSTER_LOG", "info").set(
        "config.encryption",
        "keys",
        &serde_json::Value::from(keys).to_string(),
    )
}

/// Gives a running node these keys, and waits until it uses them.
#[track_caller]
pub fn reload_keys(node: &mut Node, keys: &[u8]) {
    let start = node.log().len();
    node.write_settings(with_keys(node.config().clone(), keys));
    node.signal("HUP");
    eventually(Duration::from_secs(60), || {
        let log = node.log().split_off(start);
        crate::wait::ensure(log.contains("reloaded the settings"), || log.clone())
    });
}

/// Restarts a node with these keys. Unlike a reload, this can lose a key that is in use.
#[track_caller]
pub fn restart_with_keys(node: &mut Node, keys: &[u8]) {
    node.stop();
    node.start_again_with(with_keys(node.config().clone(), keys));
}

/// Returns whether the file at `path`, or one below it, contains `text`.
#[track_caller]
pub fn is_stored(path: &Path, text: &str) -> bool {
    // A running node may replace a file during the search.
    eventually(Duration::from_secs(60), || {
        let status = Command::new("grep").args(["-rqF", "-e", text]).arg(path).status().expect("grep runs");
        crate::wait::ensure(matches!(status.code(), Some(0 | 1)), || {
            format!("cannot search {}", path.display())
        })?;
        Ok(status.success())
    })
}
