//! Formats sizes and durations: rounded down for people, or exactly, as settings and manifests have them.

use std::time::Duration;

const SIZE_UNITS: [(u64, &str); 3] = [(1 << 30, "GiB"), (1 << 20, "MiB"), (1 << 10, "KiB")];
const DURATION_UNITS: [(u128, &str); 3] = [(3_600_000, "h"), (60_000, "m"), (1_000, "s")];

/// Formats a size in a readable unit, as in `1.5 MiB`.
pub fn format_size(bytes: u64) -> String {
    match SIZE_UNITS.into_iter().find(|(unit, _)| bytes >= *unit) {
        Some((unit, name)) => format!("{}.{} {name}", bytes / unit, bytes % unit * 10 / unit),
        None => format!("{bytes} B"),
    }
}

/// Formats a duration in a readable unit, as in `3 min`.
pub fn format_duration(millis: u64) -> String {
    match millis {
        0..1_000 => format!("{millis} ms"),
        1_000..120_000 => format!("{}.{} s", millis / 1_000, millis % 1_000 / 100),
        120_000..7_200_000 => format!("{} min", millis / 60_000),
        7_200_000..172_800_000 => format!("{} h", millis / 3_600_000),
        _ => format!("{} days", millis / 86_400_000),
    }
}

/// Formats a size in the largest unit that divides it, as in `1536KiB`.
pub fn size_literal(bytes: u64) -> String {
    let unit = SIZE_UNITS.into_iter().find(|(unit, _)| bytes > 0 && bytes.is_multiple_of(*unit));
    let (unit, name) = unit.unwrap_or((1, "B"));
    format!("{}{name}", bytes / unit)
}

/// Formats a duration in the largest unit that divides it, as in `90s`.
pub fn duration_literal(duration: Duration) -> String {
    let millis = duration.as_millis();
    if millis == 0 {
        return "0s".into();
    }
    let unit = DURATION_UNITS.into_iter().find(|(unit, _)| millis.is_multiple_of(*unit));
    let (unit, name) = unit.unwrap_or((1, "ms"));
    format!("{}{name}", millis / unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readable_forms_are_rounded_down() {
        let sizes = [1_023, 1_024, 1_677_721, u64::MAX].map(format_size);
        assert_eq!(sizes, ["1023 B", "1.0 KiB", "1.5 MiB", "17179869183.9 GiB"]);
        let durations = [7, 1_250, 119_999, 180_000, 7_200_000, 259_199_999].map(format_duration);
        assert_eq!(durations, ["7 ms", "1.2 s", "119.9 s", "3 min", "2 h", "2 days"]);
    }

    #[test]
    fn literals_are_exact() {
        assert_eq!([0, 1_025, 1_536 << 10, 1 << 30].map(size_literal), ["0B", "1025B", "1536KiB", "1GiB"]);
        let durations = [0, 1_500, 90_000, 7_200_000].map(Duration::from_millis).map(duration_literal);
        assert_eq!(durations, ["0s", "1500ms", "90s", "2h"]);
    }
}
