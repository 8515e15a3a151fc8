//! Masks the tokens that a server issues to a plugin that has a secret.
//!
//! Protocols do not mark them, so a word in a response counts as a token if the plugin sends it back, if it
//! is the value of a name such as `token`, or if it looks random. Masks keep the length and are valid as hex,
//! base64 and numbers, so that the trace still replays.

use super::format::{TraceEnd, TraceStep};
use super::json::{TraceBytes, TraceValue};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// Length of the pieces by which sent data is recognised.
const PIECE: usize = 8;
/// Endings of names whose value is a token, in lower case and without punctuation.
const NAMES: [&str; 10] =
    ["token", "secret", "password", "session", "sessionid", "sid", "ticket", "jwt", "apikey", "accesskey"];
/// Shorter values are words such as `false`.
const MIN_NAMED_LEN: usize = 6;
const MIN_RANDOM_LEN: usize = 16;

/// The data that a plugin has sent, with the index of its step. Deliberately not `Debug`.
pub(super) type SentData = Vec<(usize, Vec<u8>)>;

/// Masks the tokens in the responses from the first request on, and in the result.
pub(super) fn mask(sent: &SentData, steps: &mut [TraceStep], end: &mut TraceEnd) {
    let Some((first_request, _)) = sent.first() else { return };
    // Reversed, so that the first step that sent a piece remains.
    let pieces =
        sent.iter().rev().flat_map(|(step, data)| data.windows(PIECE).map(move |piece| (piece, *step)));
    let mut first_sent = BTreeMap::new();
    first_sent.extend(pieces);
    let is_sent_after = |step: usize, piece: &[u8]| first_sent.get(piece).is_some_and(|sent| *sent > step);

    // All responses as one text, because a token may span two reads.
    let mut text = Vec::new();
    let mut origins = Vec::new();
    for_each_response(steps, *first_request, |step, continues, bytes| {
        text.extend((!continues).then_some(b':'));
        text.extend_from_slice(bytes);
        origins.resize(text.len(), step);
    });
    let all = words(&text);
    let is_token = |index: &usize| {
        let word = &text[all[*index].clone()];
        let step = origins[all[*index].start];
        let returned = word.windows(PIECE).filter(|piece| is_sent_after(step, piece)).count();
        returned * 2 > word.windows(PIECE).len() || is_named(&text, &all[..=*index]) || looks_random(word)
    };
    let tokens = (0..all.len()).filter(is_token).map(|index| text[all[index].clone()].to_vec()).collect();
    mask_words(&tokens, &mut text);

    let mut position = 0;
    for_each_response(steps, *first_request, |step, continues, bytes| {
        position += usize::from(!continues);
        let masked = &text[position..position + bytes.len()];
        position += bytes.len();
        let original = std::mem::replace(bytes, masked.to_vec());
        if std::str::from_utf8(&original).is_err() {
            for (at, piece) in original.windows(PIECE).enumerate() {
                // Lengths and padding have few distinct bytes.
                if is_sent_after(step, piece) && piece.iter().collect::<BTreeSet<_>>().len() >= PIECE - 1 {
                    bytes[at..at + PIECE].fill(b'A');
                }
            }
        }
    });
    match end {
        TraceEnd::Answer(answer) => for_each_text(answer, &mut |bytes| mask_words(&tokens, bytes)),
        TraceEnd::Error { message, .. } => {
            let mut bytes = message.clone().into_bytes();
            mask_words(&tokens, &mut bytes);
            *message = String::from_utf8_lossy(&bytes).into_owned();
        }
        TraceEnd::TimedOut => {}
    }
}

/// Visits each text in the responses, with its step and whether it continues the previous read.
fn for_each_response(steps: &mut [TraceStep], from: usize, mut visit: impl FnMut(usize, bool, &mut Vec<u8>)) {
    let mut was_read = false;
    for (index, TraceStep { call, output, .. }) in steps.iter_mut().enumerate().skip(from) {
        let is_read = call == "dial.read";
        let response = output.as_mut().and_then(|output| output.get_mut("ok"));
        if let Some(response) = response.filter(|_| is_read || call == "udp.receive" || call == "fetch.send")
        {
            for_each_text(response, &mut |bytes| visit(index, is_read && was_read, bytes));
        }
        if !call.starts_with("wasi.") && !call.starts_with("host.") {
            was_read = is_read;
        }
    }
}

fn for_each_text(value: &mut Value, visit: &mut dyn FnMut(&mut Vec<u8>)) {
    if let Some(original) = TraceBytes::read(value) {
        let mut bytes = original.clone();
        visit(&mut bytes.0);
        if bytes != original {
            *value = bytes.write();
        }
    } else if let Value::Array(items) = value {
        items.iter_mut().for_each(|item| for_each_text(item, visit));
    } else if let Value::Object(fields) = value {
        fields.values_mut().for_each(|field| for_each_text(field, visit));
    }
}

/// Returns the runs of characters that tokens consist of, from their first letter or digit to their last.
fn words(text: &[u8]) -> Vec<Range<usize>> {
    let mut next = 0;
    let runs = text.split(|byte| !byte.is_ascii_alphanumeric() && !b"_-.+/~%".contains(byte));
    runs.filter_map(|run| {
        let start = next;
        next += run.len() + 1;
        let first = run.iter().position(u8::is_ascii_alphanumeric)?;
        Some(start + first..start + run.iter().rposition(u8::is_ascii_alphanumeric)? + 1)
    })
    .collect()
}

/// Returns whether the last of `words` is the value of a cookie or of one of [`NAMES`].
fn is_named(text: &[u8], words: &[Range<usize>]) -> bool {
    let [before @ .., name, value] = words else { return false };
    let ends_with = |word: &Range<usize>, endings: &[&str]| {
        let letters = text[word.clone()].iter().filter(|byte| byte.is_ascii_alphanumeric());
        let letters: Vec<u8> = letters.map(u8::to_ascii_lowercase).collect();
        endings.iter().any(|ending| letters.ends_with(ending.as_bytes()))
    };
    let gap = &text[name.end..value.start];
    let is_assignment =
        gap.iter().any(|byte| b":=".contains(byte)) && !gap.iter().any(|byte| b",;{\n".contains(byte));
    is_assignment
        && value.len() >= MIN_NAMED_LEN
        && (ends_with(name, &NAMES) || before.last().is_some_and(|header| ends_with(header, &["cookie"])))
}

/// Returns whether `word` changes between digits and letters, or to upper case, more often than a name does.
fn looks_random(word: &[u8]) -> bool {
    let is_change = |pair: &&[u8]| {
        let changes_class = pair[0].is_ascii_digit() != pair[1].is_ascii_digit();
        let changes_to_upper = pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase();
        pair.iter().all(u8::is_ascii_alphanumeric) && (changes_class || changes_to_upper)
    };
    word.len() >= MIN_RANDOM_LEN && word.windows(2).filter(is_change).count() >= 4
}

fn mask_words(tokens: &BTreeSet<Vec<u8>>, text: &mut [u8]) {
    for range in words(text) {
        let word = &mut text[range];
        if tokens.contains(&*word) {
            let mask = if word.iter().any(u8::is_ascii_alphabetic) { b'A' } else { b'1' };
            word.iter_mut().filter(|byte| byte.is_ascii_alphanumeric()).for_each(|byte| *byte = mask);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// Returns what remains of the reads between a login and the request `next`.
    fn masked(reads: &[&[u8]], next: &[u8]) -> Vec<u8> {
        let step = |call: &str, ok| TraceStep {
            call: call.into(),
            input: Value::Null,
            output: Some(json!({"ok": ok})),
            us: 0,
        };
        let mut steps = vec![step("dial.write", json!(true))];
        steps.extend(reads.iter().map(|read| step("dial.read", TraceBytes(read.to_vec()).write())));
        let sent = vec![(0, b"LOGIN administrator".to_vec()), (steps.len(), next.to_vec())];
        mask(&sent, &mut steps, &mut TraceEnd::TimedOut);
        let read = |step: &TraceStep| TraceBytes::read(&step.output.as_ref().unwrap()["ok"]).unwrap().0;
        steps[1..].iter().flat_map(read).collect()
    }

    #[test]
    fn token_that_is_sent_back_is_masked() {
        assert_eq!(masked(&[b"+OK plain", b"word\r\n"], b"GET plainword"), b"+OK AAAAAAAAA\r\n");
        assert_eq!(masked(&[b"{\"id\":123456789}"], b"/s/123456789"), b"{\"id\":111111111}");
        let binary = b"\0\x09\xf1\x82\x03\x94\x05\xa6\x07\xb8\xc9\0";
        assert_eq!(masked(&[binary], &binary[2..11]), b"\0\x09AAAAAAAAA\0");
    }

    #[test]
    fn token_that_is_not_used_is_masked() {
        for (response, expected) in [
            (r#"{"refresh_token": "plainword.9"}"#, r#"{"refresh_token": "AAAAAAAAA.A"}"#),
            ("Set-Cookie: id=plainword; Path=/", "Set-Cookie: id=AAAAAAAAA; Path=/"),
            ("OK 9f86d081884c7d65", "OK AAAAAAAAAAAAAAAA"),
        ] {
            assert_eq!(masked(&[response.as_bytes()], b""), expected.as_bytes(), "{response}");
        }
    }

    #[test]
    fn other_words_are_kept() {
        let response = br#"administrator master_link_status:up {"logicalSessionTimeoutMinutes":30,"session":"","status":"healthy"}"#;
        assert_eq!(masked(&[response], b"WHOAMI administrator"), response);
    }
}
