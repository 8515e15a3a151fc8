//! Formats durations for people.

/// Formats a duration in a readable unit.
pub(crate) fn format_duration(millis: u64) -> String {
    match millis {
        0..1_000 => format!("{millis} ms"),
        1_000..120_000 => format!("{}.{} s", millis / 1_000, millis % 1_000 / 100),
        120_000..7_200_000 => format!("{} min", millis / 60_000),
        _ => format!("{} h", millis / 3_600_000),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_formatted_compactly() {
        let formatted = [7, 1_250, 119_999, 180_000, 7_200_000].map(format_duration);
        assert_eq!(formatted, ["7 ms", "1.2 s", "119.9 s", "3 min", "2 h"]);
    }
}
