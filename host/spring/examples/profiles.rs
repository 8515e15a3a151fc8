//! Prints the values that Spring binds. The console's tests compare promotion with them.
//!
//! The argument is the format, and the input has contents with a NUL between them. Each content gives one
//! line: a JSON object of the values by profile, or an error as a JSON string.

use muster_spring::{ContentSyntaxError, Format, Value, read_profiles};
use std::io::{self, Write};

fn describe(format: Format, content: &str) -> Result<String, ContentSyntaxError> {
    let mut entries = Vec::new();
    for profile in read_profiles(format, content)? {
        let profile = profile?;
        entries.push(format!("{}: {}", Value::Text(profile.name), profile.root.value));
    }
    Ok(format!("{{{}}}", entries.join(", ")))
}

fn main() -> io::Result<()> {
    let format = std::env::args().nth(1).and_then(|name| Format::of("", &name));
    let format = format.ok_or_else(|| io::Error::other("name a format: yaml, json or properties"))?;
    for content in io::read_to_string(io::stdin())?.split('\0') {
        match describe(format, content) {
            Ok(values) => writeln!(io::stdout(), "{values}")?,
            Err(error) => writeln!(io::stdout(), "{}", Value::Text(error.to_string()))?,
        }
    }
    Ok(())
}
