//! Tries to access files, environment variables, arguments and standard input.

#![cfg(target_family = "wasm")]
#[path = "../base/check.rs"]
mod base;
use base::*;

struct Guest;

impl Behaviour for Guest {
    fn check(_: Target, _: Settings) -> Result<Verdict, Fault> {
        let mut found = Vec::new();
        if std::fs::read("/etc/passwd").is_ok()
            || std::fs::read_dir(".").is_ok()
            || std::fs::read_dir("/").is_ok()
        {
            found.push("files");
        }
        if std::fs::write("left-behind", "x").is_ok() {
            found.push("a place to write");
        }
        if std::env::vars().next().is_some() {
            found.push("environment");
        }
        if std::env::args().next().is_some() {
            found.push("arguments");
        }
        if std::io::stdin().read_line(&mut String::new()).unwrap_or(0) > 0 {
            found.push("input");
        }
        passed(found.join(", "))
    }
}

guest!(Guest);
