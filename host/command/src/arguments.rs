//! Argument parsers shared by several commands.

use crate::Failure;
use muster_core::verdicts::plugin;
use muster_settings::declaration::read_script;
use muster_settings::parse_duration;
use serde_json::{Map, Value};
use std::time::Duration;

/// The warning about `type=…` among the settings of a plugin.
pub const IGNORED_TYPE: &str = "the setting type is ignored: the plugin is named before its settings";

pub fn deadline(text: &str) -> Result<Duration, String> {
    parse_duration(text)
        .filter(|time| !time.is_zero())
        .ok_or_else(|| "expected a duration such as 500ms or 3s".into())
}

/// Rejects a blank value, such as an unset variable, which a node would take for an omitted one.
pub fn non_blank(text: &str) -> Result<String, &'static str> {
    if text.trim().is_empty() { Err("must not be blank") } else { Ok(text.to_owned()) }
}

pub fn parse_host_port(text: &str) -> Option<(String, u16)> {
    let (address, port) = text.rsplit_once(':')?;
    let address = address.trim_start_matches('[').trim_end_matches(']');
    let port = port.parse().ok().filter(|port| *port > 0)?;
    (!address.is_empty()).then(|| (address.to_owned(), port))
}

/// Parses `KEY=VALUE`.
pub fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').filter(|(key, _)| !key.is_empty()).ok_or("expected KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

/// Reads the file of `--script`, and returns it as a plugin setting.
pub fn script_setting(file: &str) -> std::io::Result<(String, String)> {
    Ok(("script".into(), read_script(file.as_ref())?))
}

/// The settings of a plugin. Flatten it after the positional argument that names the plugin.
#[derive(Clone, Debug, clap::Args)]
pub struct PluginSettingsArgs {
    /// Settings of the plugin; `muster plugin inspect` lists the keys
    #[arg(value_name = "KEY=VALUE", value_parser = pair)]
    pairs: Vec<(String, String)>,
    /// Settings of the plugin as a JSON object; a KEY=VALUE takes precedence
    #[arg(long = "settings", value_name = "JSON")]
    settings_json: Option<String>,
}

impl PluginSettingsArgs {
    /// Merges both forms into one JSON object.
    pub fn to_object(&self) -> Result<Map<String, Value>, Failure> {
        let value: Value = serde_json::from_str(self.settings_json.as_deref().unwrap_or("{}"))
            .map_err(|error| Failure::usage(format!("--settings is not valid JSON: {error}")))?;
        let Value::Object(mut object) = value else {
            return Err(Failure::usage("--settings must be a JSON object"));
        };
        object.extend(self.pairs.iter().map(|(key, value)| (key.clone(), value.as_str().into())));
        Ok(object)
    }

    /// Returns the settings without the `type` of a health checker. Values other than strings become compact
    /// JSON.
    pub fn parse(&self) -> Result<plugin::Settings, Failure> {
        let flat = |value: Value| match value {
            Value::String(text) => text,
            other => other.to_string(),
        };
        if self.pairs.iter().any(|(key, _)| key == "type") {
            crate::warn(IGNORED_TYPE);
        }
        let fields = self.to_object()?.into_iter().filter(|(key, _)| key != "type");
        Ok(fields.map(|(key, value)| (key, flat(value))).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn target_requires_host_and_port() {
        assert_eq!(parse_host_port("10.0.0.1:3306"), Some(("10.0.0.1".into(), 3306)));
        assert_eq!(parse_host_port("[::1]:80"), Some(("::1".into(), 80)));
        assert_eq!(parse_host_port("db.example:80"), Some(("db.example".into(), 80)));
        for bad in ["10.0.0.1", ":80", "a:0", "a:x", ""] {
            assert_eq!(parse_host_port(bad), None, "{bad}");
        }
    }

    #[test]
    fn pair_requires_a_key() {
        assert_eq!(pair("zone=a=b"), Ok(("zone".into(), "a=b".into())));
        assert!(pair("zone").is_err() && pair("=a").is_err());
    }

    #[test]
    fn settings_are_flattened_like_the_api() {
        let parse = |json: &str| {
            PluginSettingsArgs { pairs: vec![("a".into(), "b".into())], settings_json: Some(json.into()) }
                .parse()
        };
        let flat = parse(r#"{"type":"X","a":"replaced","n":1,"t":true,"o":{"k":[1]}}"#).unwrap();
        let pairs: Vec<_> = flat.iter().map(|(key, value)| format!("{key}={value}")).collect();
        assert_eq!(pairs, ["a=b", "n=1", r#"o={"k":[1]}"#, "t=true"]);
        assert!(parse("[]").is_err() && parse("{").is_err());
    }
}
