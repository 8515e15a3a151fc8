//! The table of the page, with one row for each case.

use super::trial::{self, Row};
use crate::report::quantity;

const COLUMNS: [&str; 10] = [
    trial::DARK_HALF,
    trial::CRASH_DURING,
    trial::ALL_BACK,
    trial::CRASH_WITHOUT,
    trial::CHECK_RATE,
    trial::CHECK_CPU,
    trial::WRONGLY_UNHEALTHY,
    trial::UNSERVED,
    trial::ELECTIONS,
    trial::PEAK_MEMORY,
];

pub(super) fn header() -> String {
    format!("| case, instances | {} |\n|---|{}", COLUMNS.join(" | "), "--:|".repeat(COLUMNS.len()))
}

/// Leaves a cell empty if it was not measured, such as the elections of a single node.
pub(super) fn row(name: &str, results: &[Row]) -> String {
    let cells = COLUMNS.map(|column| {
        let result = results.iter().find(|result| result.name == column);
        result
            .map(|result| quantity(result.value, result.unit).replace(" per second", "/s"))
            .unwrap_or_default()
    });
    format!("| {name} | {} |", cells.join(" | "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_are_sorted_into_their_columns() {
        let results = [
            Row { name: trial::CHECK_RATE, value: 1_999.0, unit: "per second" },
            Row { name: trial::DARK_HALF, value: 7.0, unit: "s" },
            Row { name: trial::UNSERVED, value: 2.0, unit: "times" },
            Row { name: trial::ELECTIONS, value: 1.0, unit: "times" },
        ];
        assert_eq!(row("a", &results), "| a | 7.00 s |  |  |  | 2,000/s |  |  | 2 times | 1 time |  |");
    }
}
