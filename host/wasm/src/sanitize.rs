//! Sanitises guest text for logs and responses.

/// Replaces control characters in `text` and truncates it to `max_len` bytes.
pub(crate) fn one_line(text: &str, max_len: usize) -> String {
    let text = text.trim_end();
    if text.len() <= max_len && text.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ') {
        return text.to_owned();
    }
    let mut line = String::with_capacity(text.len().min(max_len));
    for c in text.chars() {
        let c = if c.is_control() { ' ' } else { c };
        if line.len() + c.len_utf8() > max_len {
            break;
        }
        line.push(c);
    }
    line
}

/// Truncates `text` to at most `max_len` bytes, at a character boundary.
pub(crate) fn truncate(mut text: String, max_len: usize) -> String {
    if text.len() > max_len {
        text.truncate(text.floor_char_boundary(max_len));
        text.shrink_to_fit();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_truncated_at_character_boundaries() {
        assert_eq!(truncate("aéé".into(), 4), "aé");
        assert_eq!(truncate("aéé".into(), 5), "aéé");
        assert_eq!(one_line("aé\né", 4), "aé ");
        assert_eq!(one_line("a\u{1b}[31m\r\nfake line\n", 100), "a [31m  fake line");
    }
}
