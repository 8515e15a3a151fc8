//! The naming switches and statistics of a node.

use muster_core::model::switches::Switches;
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::borrow::Cow;

/// The switches that Nacos 3.x renamed.
const RENAMED_SWITCHES: [(&str, &str); 5] = [
    ("pushGoVersion", "pushVersionOfGo"),
    ("pushJavaVersion", "pushVersionOfJava"),
    ("pushPythonVersion", "pushVersionOfPython"),
    ("pushCVersion", "pushVersionOfC"),
    ("pushCSharpVersion", "pushVersionOfCsharp"),
];

types! {
    /// Get the naming switches.
    pub struct GetSwitches {}

    /// Set a naming switch.
    pub struct SetSwitch {
        pub entry: String,
        pub value: String,
        /// Set it on this member only.
        pub debug: Option<bool>,
    }

    /// Get the naming status and counts.
    ///
    /// SDKs call this for `getServerStatus`, so the status needs no login.
    pub struct GetNamingMetrics {
        /// `false` adds the counts, and needs read access to `node/*`. Default: `true`.
        pub only_status: Option<bool>,
    }

    pub struct NamingMetrics {
        pub status: String,
        #[serde(flatten)]
        pub counts: Option<NamingMetricCounts>,
    }

    pub struct NamingMetricCounts {
        pub service_count: usize,
        pub instance_count: usize,
        pub subscribe_count: usize,
        pub client_count: usize,
        pub connection_based_client_count: usize,
        pub ephemeral_ip_port_client_count: usize,
        pub persistent_ip_port_client_count: usize,
        pub responsible_client_count: usize,
    }
}

/// [`Switches`] with the names of Nacos 3.x.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct NamingSwitches(Value);

impl TryFrom<&Switches> for NamingSwitches {
    type Error = serde_json::Error;

    fn try_from(switches: &Switches) -> Result<Self, Self::Error> {
        let mut fields = serde_json::to_value(switches)?;
        rename_switches(&mut fields);
        Ok(Self(fields))
    }
}

impl JsonSchema for NamingSwitches {
    fn schema_name() -> Cow<'static, str> {
        "NamingSwitches".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let mut schema = Switches::json_schema(generator);
        for key in ["properties", "required"] {
            schema.get_mut(key).into_iter().for_each(rename_switches);
        }
        schema
    }
}

/// Renames the keys of an object, or the items of an array.
fn rename_switches(names: &mut Value) {
    for (old, new) in RENAMED_SWITCHES {
        if let Value::Object(fields) = names
            && let Some(value) = fields.remove(old)
        {
            fields.insert(new.to_owned(), value);
        } else if let Value::Array(items) = names {
            items.iter_mut().filter(|item| **item == old).for_each(|item| *item = new.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_schema_of_the_switches_has_the_keys_of_the_response() {
        let NamingSwitches(response) = (&Switches::default()).try_into().unwrap();
        let schema = NamingSwitches::json_schema(&mut SchemaGenerator::default()).to_value();
        let keys = |object: &Value| {
            object.as_object().unwrap().keys().cloned().collect::<std::collections::BTreeSet<_>>()
        };
        assert_eq!(keys(&schema["properties"]), keys(&response));
        assert_eq!(response["pushVersionOfC"], "1.0.12");
    }
}
