//! The settings `query` and `expect`. `postgres-check` includes this file too.

use muster_sdk::health_check::*;

const QUERY: &str = "query";
const EXPECT: &str = "expect";

pub(crate) fn query_setting() -> Setting {
    Setting::text(QUERY, "query whose result must equal expect")
}

pub(crate) fn expect_setting() -> Setting {
    Setting::text(EXPECT, "text in the last column of the query's first row")
}

pub(crate) fn validate(settings: &Settings) -> Option<Problem> {
    match (settings.text(QUERY).trim(), settings.text(EXPECT)) {
        ("", "") => None,
        ("", _) => Some(Problem::new(EXPECT, "requires query")),
        (_, "") => Some(Problem::new(QUERY, "requires expect")),
        (query, _) if query.contains('\0') => Some(Problem::new(QUERY, "must not contain a zero byte")),
        _ => None,
    }
}

/// A query and the value that it must return.
#[derive(Clone, Copy)]
pub(crate) struct Comparison<'a> {
    pub(crate) query: &'a str,
    expected: &'a str,
}

impl<'a> Comparison<'a> {
    pub(crate) fn of(settings: &'a Settings) -> Option<Self> {
        let query = settings.text(QUERY).trim();
        (!query.is_empty()).then(|| Self { query, expected: settings.text(EXPECT) })
    }

    /// Returns a failure with `code` unless the row ends with the expected value. The last column counts,
    /// because `SHOW STATUS` puts a name before the value.
    ///
    /// The failure does not quote the value, since every reader of the service sees it. It has no fact `role`
    /// either, which would mark the instance as rejected for its role.
    pub(crate) fn mismatch(&self, code: &str, first_row: Option<&[Option<Vec<u8>>]>) -> Option<Verdict> {
        let message = match first_row.and_then(<[_]>::last) {
            Some(Some(value)) if value == self.expected.as_bytes() => return None,
            Some(Some(_)) => "the query returns another value than expect",
            Some(None) => "the query returns NULL",
            None => "the query returns no row",
        };
        Some(Verdict::failed(code, message))
    }
}
