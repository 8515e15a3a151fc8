//! Secret leak detection. Every test secret contains a marker, and all node output and responses are scanned
//! for it.

use std::io::Write;

/// Substring of every test secret.
pub const MARKER: &str = "Marked-Secret";

/// Returns the text around the first secret, if any.
pub fn find_leak(text: &str) -> Option<String> {
    let at = text.find(MARKER)?;
    let before: Vec<char> = text[..at].chars().rev().take(200).collect();
    Some(before.into_iter().rev().chain(text[at..].chars().take(100)).collect())
}

/// Aborts the test run if a node's output contains a secret, since the node may be shared by many tests.
pub(crate) fn exit_on_leak(line: &str) {
    if let Some(context) = find_leak(line) {
        // Bypass libtest's output capture, which is lost on exit.
        let _ = writeln!(std::io::stderr(), "\nmuster has written a secret: {context}");
        std::process::exit(101);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn planted_secret_is_detected() {
        let line = format!("{} pwd={MARKER}-of-mine and so on", "é".repeat(300));
        assert!(find_leak(&line).is_some_and(|shown| shown.contains("pwd=Marked-Secret-of-mine and")));
        assert_eq!(find_leak("pwd=***"), None);
    }
}
