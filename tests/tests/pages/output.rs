//! Compares the output that a page shows with what its commands have printed.
//!
//! Spacing and the order of lines are always ignored, because both depend on the ports that a session gets.

/// Stands for any text within a line, or for omitted lines.
const ELLIPSIS: char = '…';
/// The units that depend on the value before them.
const UNITS: [&str; 8] = ["µs", "ms", "s", "min", "B", "KB", "MB", "bytes"];

/// How closely a page must show the output.
#[derive(Clone, Copy)]
pub(crate) enum Comparison {
    /// It shows all lines, as they are.
    Whole,
    /// Each line that it shows was printed. Numbers may differ, since most are times, sizes or ids.
    Excerpt,
}

impl Comparison {
    /// Returns the lines that only one side has: `-` marks a shown one, and `+` a printed one.
    pub(crate) fn differences(self, shown: &str, printed: &str) -> Vec<String> {
        let mut printed = self.lines(printed);
        let mut shown = self.lines(shown);
        // A pattern must not take a line that a literal one needs.
        shown.sort_by_key(|line| line.contains(ELLIPSIS));
        let mut differences = Vec::new();
        for pattern in shown {
            match printed.iter().position(|line| matches(&pattern, line)) {
                Some(index) => drop(printed.remove(index)),
                None => differences.push(format!("- {pattern}")),
            }
        }
        if matches!(self, Self::Whole) {
            differences.extend(printed.iter().map(|line| format!("+ {line}")));
        }
        differences
    }

    fn lines(self, text: &str) -> Vec<String> {
        let normalize = |line: &str| {
            let line = line.split_whitespace().collect::<Vec<_>>().join(" ");
            match self {
                Self::Whole => line,
                Self::Excerpt => mask_numbers(&line),
            }
        };
        text.lines().map(normalize).filter(|line| !line.trim_matches(ELLIPSIS).is_empty()).collect()
    }
}

/// Replaces each word that has a digit with `#`, together with its fraction and unit.
fn mask_numbers(line: &str) -> String {
    let is_separator = |c: char| !c.is_alphanumeric();
    let mut masked = String::new();
    for piece in line.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        let is_number = word.contains(|c: char| c.is_ascii_digit());
        let is_fraction = is_number && masked.ends_with("#.");
        let is_unit = UNITS.contains(&word) && masked.ends_with("# ");
        if is_fraction || is_unit {
            masked.pop();
        } else {
            masked.push_str(if is_number { "#" } else { word });
        }
        masked.push_str(&piece[word.len()..]);
    }
    masked
}

fn matches(pattern: &str, line: &str) -> bool {
    let Some((start, pattern)) = pattern.split_once(ELLIPSIS) else { return pattern == line };
    let Some(rest) = line.strip_prefix(start) else { return false };
    (0..=rest.len()).filter_map(|skipped| rest.get(skipped..)).any(|rest| matches(pattern, rest))
}
