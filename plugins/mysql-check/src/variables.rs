//! The results of `SHOW VARIABLES` and `SHOW STATUS`.

use crate::query::Table;
use crate::wire::sanitize;

/// Names in lower case, and their values.
pub(crate) struct Variables(Vec<(String, String)>);

impl Variables {
    pub(crate) fn of(table: &Table) -> Self {
        let pairs = table.rows.iter().filter_map(|row| {
            let [Some(name), Some(value), ..] = &row[..] else { return None };
            Some((sanitize(name, 64).to_ascii_lowercase(), sanitize(value, 64)))
        });
        Self(pairs.collect())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(key, _)| key == name).map(|(_, value)| value.as_str())
    }

    /// Treats every value but `OFF` and `0` as on, because MariaDB 12 has more values than `ON`.
    pub(crate) fn is_on(&self, name: &str) -> Option<bool> {
        self.get(name).map(|value| !value.eq_ignore_ascii_case("OFF") && value != "0")
    }
}
