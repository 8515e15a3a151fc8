//! Mutations of seed messages. Random bytes are rarely valid JSON, whereas a mutated request reaches the code
//! behind the decoder.

use bolero::TypeGenerator;

/// One mutation of a message. Positions wrap around, so any value is valid.
#[derive(Clone, Debug, TypeGenerator)]
pub enum Mutation {
    /// Replaces a byte.
    ReplaceByte(u16, u8),
    /// Deletes a range.
    Delete(u16, u8),
    /// Duplicates a range.
    Duplicate(u16, u8),
    /// Inserts a token.
    InsertToken(u16, u8),
    /// Replaces a JSON value with a token.
    ReplaceValue(u8, u8),
    /// Replaces a JSON value with a string of the given length.
    LongString(u8, u16),
    /// Replaces a JSON value with nested arrays or objects.
    DeepNesting(u8, u16),
    /// Truncates the message.
    Truncate(u16),
}

/// Tokens with a special meaning to a parser, and boundary values.
const TOKENS: [&str; 40] = [
    "null",
    "true",
    "false",
    "{}",
    "[]",
    "\"\"",
    "0",
    "-0",
    "-1",
    "1.5",
    "1e999",
    "-1e-400",
    "65535",
    "65536",
    "99999999999999999999",
    "9223372036854775807",
    "NaN",
    "\"\\u0000\"",
    "\"\\ud800\"",
    "\"\\ud83d\\ude00\"",
    "\"\u{e9}\"",
    "\"a@@b\"",
    "\"@@\"",
    "\"*\"",
    "\"**\"",
    "\"public>>*>>*\"",
    "\">>>>\"",
    "\"a,b,,c\"",
    "\"../..\"",
    "\" \"",
    "\"10.0.0.1\"",
    "\"::1\"",
    "\"registerInstance\"",
    "\"deregisterInstance\"",
    "[null]",
    "[{}]",
    "{\"a\":null}",
    ",",
    "{",
    "\"",
];

/// Applies mutations in order.
pub fn apply(message: &[u8], mutations: &[Mutation]) -> Vec<u8> {
    mutations.iter().fold(message.to_vec(), apply_one)
}

fn apply_one(mut message: Vec<u8>, mutation: &Mutation) -> Vec<u8> {
    let position = |at: u16| usize::from(at) % (message.len() + 1);
    let span = |at: u16, length: u8| {
        let from = position(at);
        from..(from + usize::from(length) + 1).min(message.len())
    };
    match *mutation {
        Mutation::ReplaceByte(at, byte) => {
            let at = position(at);
            if let Some(old) = message.get_mut(at) {
                *old = byte;
            }
        }
        Mutation::Delete(at, length) => drop(message.drain(span(at, length))),
        Mutation::Duplicate(at, length) => {
            let range = span(at, length);
            let copy = message[range.clone()].to_vec();
            message.splice(range.end..range.end, copy);
        }
        Mutation::InsertToken(at, token) => {
            let at = position(at);
            message.splice(at..at, token_at(token).bytes());
        }
        Mutation::ReplaceValue(value, token) => {
            replace_value(&mut message, value, token_at(token).as_bytes())
        }
        Mutation::LongString(value, length) => {
            let text = format!("\"{}\"", "x".repeat(usize::from(length)));
            replace_value(&mut message, value, text.as_bytes());
        }
        Mutation::DeepNesting(value, depth) => {
            let (open, close) = if depth % 2 == 0 { ("[", "]") } else { ("{\"a\":", "}") };
            let depth = usize::from(depth % 4_096);
            let text = format!("{}0{}", open.repeat(depth), close.repeat(depth));
            replace_value(&mut message, value, text.as_bytes());
        }
        Mutation::Truncate(at) => {
            let at = position(at);
            message.truncate(at);
        }
    }
    message
}

fn token_at(token: u8) -> &'static str {
    TOKENS[usize::from(token) % TOKENS.len()]
}

/// Replaces the text after the `value`th colon, up to the next comma or closing bracket.
fn replace_value(message: &mut Vec<u8>, value: u8, text: &[u8]) {
    let colons: Vec<usize> =
        message.iter().enumerate().filter(|(_, byte)| **byte == b':').map(|(at, _)| at).collect();
    let Some(&colon) = colons.get(usize::from(value) % colons.len().max(1)) else { return };
    let is_delimiter = |byte: &u8| matches!(byte, b',' | b'}' | b']');
    // An empty object or array is replaced whole; otherwise only its first element is.
    let from = colon + 1;
    let end = match &message[from..] {
        [b'{', b'}', ..] | [b'[', b']', ..] => from + 2,
        rest => from + rest.iter().position(is_delimiter).unwrap_or(rest.len()),
    };
    message.splice(from..end, text.iter().copied());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_mutation_has_the_expected_effect() {
        let text = br#"{"a":1,"b":{},"c":"x"}"#;
        let mutated = |mutation| String::from_utf8(apply(text, &[mutation])).unwrap();
        assert_eq!(mutated(Mutation::ReplaceValue(0, 0)), r#"{"a":null,"b":{},"c":"x"}"#);
        assert_eq!(mutated(Mutation::ReplaceValue(1, 4)), r#"{"a":1,"b":[],"c":"x"}"#);
        assert_eq!(mutated(Mutation::LongString(2, 3)), r#"{"a":1,"b":{},"c":"xxx"}"#);
        assert_eq!(mutated(Mutation::DeepNesting(0, 2)), r#"{"a":[[0]],"b":{},"c":"x"}"#);
        assert_eq!(mutated(Mutation::DeepNesting(0, 1)), r#"{"a":{"a":0},"b":{},"c":"x"}"#);
        assert_eq!(mutated(Mutation::Truncate(3)), "{\"a");
        assert_eq!(mutated(Mutation::Delete(1, 5)), r#"{"b":{},"c":"x"}"#);
        assert_eq!(mutated(Mutation::Duplicate(21, 0)), r#"{"a":1,"b":{},"c":"x"}}"#);
        assert_eq!(
            apply(b"", &[Mutation::ReplaceByte(9, 1), Mutation::Delete(9, 9), Mutation::ReplaceValue(1, 1)]),
            b""
        );
    }
}
