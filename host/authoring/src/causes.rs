//! Groups a plugin's failures by their cause, since one bug shows up for hundreds of inputs.

/// Returns the first item with each cause, and the number of further ones.
pub(super) fn group<T>(items: impl IntoIterator<Item = T>, message: impl Fn(&T) -> &str) -> Vec<(T, usize)> {
    let mut groups: Vec<(String, T, usize)> = Vec::new();
    for item in items {
        let cause = cause(message(&item));
        match groups.iter_mut().find(|(known, ..)| *known == cause) {
            Some((_, _, more)) => *more += 1,
            None => groups.push((cause, item, 0)),
        }
    }
    groups.into_iter().map(|(_, first, more)| (first, more)).collect()
}

/// Formats the number of further items of a group.
pub(super) fn and_more(more: usize) -> String {
    if more > 0 { format!(" (and {more} more)") } else { String::new() }
}

/// Returns the source location in a message, because the rest may quote the input. Without one, it returns
/// the message without its numbers.
fn cause(message: &str) -> String {
    let is_location = |word: &&str| {
        let Some((extension, line)) = word.rsplit_once('.').and_then(|(_, end)| end.split_once(':')) else {
            return false;
        };
        extension.starts_with(char::is_alphabetic) && line.starts_with(char::is_numeric)
    };
    let location = message.split_whitespace().find(is_location);
    location.map_or_else(|| message.replace(char::is_numeric, ""), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_unwrap_is_one_cause_whatever_it_quotes() {
        let messages = [
            "panicked at src/lib.rs:35:61: Error(\"expected value\", line: 1, column: 7)",
            "panicked at src/lib.rs:36:9: Error(\"expected value\", line: 1, column: 7)",
            "panicked at src/lib.rs:35:61: Error(\"missing field `version`\", line: 9, column: 1)",
            "127.0.0.1:80 sent 17 bytes",
            "127.0.0.1:80 sent 4 bytes",
            "127.0.0.1:80 sent no header",
        ];
        let expected = [(messages[0], 1), (messages[1], 0), (messages[3], 1), (messages[5], 0)];
        assert_eq!(group(messages, |message| *message), expected);
    }
}
