//! Truncation of text. For a limit in bytes, use [`str::floor_char_boundary`].

/// Returns the first `max_chars` characters of `text`, or all of it if it is shorter.
pub fn truncate_chars(text: &str, max_chars: usize) -> &str {
    text.char_indices().nth(max_chars).map_or(text, |(end, _)| &text[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_counts_characters_rather_than_bytes() {
        assert_eq!([0, 2, 3, 4].map(|limit| truncate_chars("aéé", limit)), ["", "aé", "aéé", "aéé"]);
    }
}
