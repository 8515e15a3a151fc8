//! Explains a TOML error whose cause an editor does not show.

/// Names a space that TOML does not take for one, if the line at the byte `offset` has it outside its
/// strings and its comment.
pub fn unusual_space(text: &str, offset: usize) -> Option<String> {
    let start = text.get(..offset)?.rfind('\n').map_or(0, |at| at + 1);
    let mut quote = None;
    for c in text[start..].lines().next()?.chars() {
        let name = match c {
            _ if quote.is_some() => {
                quote.take_if(|quote| *quote == c);
                continue;
            }
            '"' | '\'' => {
                quote = Some(c);
                continue;
            }
            '#' => break,
            '\u{a0}' | '\u{2007}' | '\u{202f}' => "no-break",
            '\u{200b}' | '\u{2060}' => "zero-width",
            '\u{3000}' => "full-width",
            _ => continue,
        };
        let code = u32::from(c);
        return Some(format!("the line has a {name} space (U+{code:04X}); use ordinary spaces"));
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_space_outside_strings_and_comments_is_blamed() {
        let named = |line: &str| unusual_space(&format!("\u{a0}\n{line}\n\u{a0}"), 3);
        let expected = "the line has a no-break space (U+00A0); use ordinary spaces";
        for line in ["a\u{a0}= 1", "\u{a0}a = 1", "a = \"#'\"\u{a0}"] {
            assert_eq!(named(line).as_deref(), Some(expected), "{line}");
        }
        for line in ["a = '\u{a0}' x", "a = x # \u{a0}", ""] {
            assert_eq!(named(line), None, "{line}");
        }
    }
}
