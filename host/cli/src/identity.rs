//! Who the command line is to a node: a login that was kept, a key in the environment, or, on the node's own machine, who can read
//! a file of the node's.

use http::{Method, Uri};
use muster_access::files;
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_base::clock::Clock;
use muster_base::secret::{Secret, variable};
use muster_base::text::unmarked;
use muster_protocols::access::Signed;
use ring::hmac;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{self, BufRead};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// Where a node says which file that is.
pub(super) const FILE: &str = "/v3/admin/muster/access/file";

/// See the module.
pub(super) enum Identity {
    Nobody,
    /// a token or a key
    Token(Secret),
    /// signs each request
    File(hmac::Key),
}

impl Identity {
    /// What there is for this node: `MUSTER_TOKEN`, or what `muster login` kept.
    pub(super) fn of(server: &Uri) -> Self {
        let given = variable("MUSTER_TOKEN").filter(|token| !token.trim().is_empty());
        let kept = || Logins::read().ok()?.0.remove(&place(server)).map(|login| login.token);
        given.or_else(kept).map_or(Self::Nobody, |token| Self::Token(Secret::new(token.trim())))
    }

    /// Who can read the file that the node names.
    pub(super) fn of_file(answer: &Value) -> Result<Self, String> {
        let path = Path::new(answer["key"].as_str().ok_or("the node names no file")?);
        let key = files::key(path);
        let why = |error: io::Error| {
            format!("{}: {error}; run this as the user of the node, or `muster login`", path.display())
        };
        key.map(Self::File).map_err(why)
    }

    pub(super) const fn is_known(&self) -> bool {
        !matches!(self, Self::Nobody)
    }

    /// The value of `Authorization`.
    pub(super) fn authorization(&self, method: &Method, target: &str, body: &[u8]) -> Option<String> {
        match self {
            Self::Nobody => None,
            Self::Token(token) => Some(format!("Bearer {}", token.reveal())),
            Self::File(key) => {
                let signed = Signed { method: method.as_str(), target, body };
                Some(files::sign(key, &signed, Clock::system().date()))
            }
        }
    }
}

/// Whether it is this machine that is asked.
pub(super) fn is_local(server: &Uri) -> bool {
    let host = server.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// What a login is kept under.
fn place(server: &Uri) -> String {
    let scheme = server.scheme_str().unwrap_or("http");
    format!("{scheme}://{}", server.authority().map_or("", |authority| authority.as_str())).to_lowercase()
}

/// A login that was kept.
#[derive(Serialize, Deserialize)]
struct Login {
    user: String,
    token: String,
}

/// All of them, by node. The file is for its owner only.
#[derive(Default, Serialize, Deserialize)]
struct Logins(BTreeMap<String, Login>);

impl Logins {
    fn path() -> io::Result<PathBuf> {
        let base = variable("XDG_CONFIG_HOME").filter(|path| !path.is_empty()).map(PathBuf::from);
        let home = || Some(PathBuf::from(variable("HOME")?).join(".config"));
        let base =
            base.or_else(home).ok_or_else(|| io::Error::other("neither XDG_CONFIG_HOME nor HOME is set"))?;
        Ok(base.join("muster").join("logins.json"))
    }

    fn read() -> io::Result<Self> {
        match std::fs::read(Self::path()?) {
            Ok(bytes) => serde_json::from_slice(&bytes).map_err(io::Error::other),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error),
        }
    }

    fn write(&self) -> io::Result<PathBuf> {
        let path = Self::path()?;
        let folder = path.parent().unwrap_or(Path::new("."));
        std::fs::create_dir_all(folder)?;
        atomic_file::write(&path, &serde_json::to_vec_pretty(self)?, PRIVATE, Fsync::Never)?;
        Ok(path)
    }
}

/// Keeps a login for the next commands. Answers where.
pub(super) fn keep(server: &Uri, user: &str, token: &str) -> Result<PathBuf, String> {
    let kept = Logins::read().and_then(|mut logins| {
        logins.0.insert(place(server), Login { user: user.to_owned(), token: token.to_owned() });
        logins.write()
    });
    kept.map_err(|error| format!("the login cannot be kept: {error}"))
}

/// Forgets it. Answers whose it was.
pub(super) fn forget(server: &Uri) -> Result<Option<String>, String> {
    let forgotten = Logins::read().and_then(|mut logins| {
        let login = logins.0.remove(&place(server));
        logins.write()?;
        Ok(login.map(|login| login.user))
    });
    forgotten.map_err(|error| format!("the login cannot be forgotten: {error}"))
}

/// A password: asked for where there is a terminal, and the first line of standard input otherwise. Never an argument, which every
/// user of the machine could read.
pub(super) fn password(prompt: &str) -> Result<Secret, String> {
    use std::io::IsTerminal;
    let read = if io::stdin().is_terminal() {
        rpassword::prompt_password(prompt)
    } else {
        first_line(io::stdin().lock())
    };
    let text = read.map_err(|error| format!("no password: {error}"))?;
    let text = text.trim_end_matches(['\r', '\n']);
    if text.is_empty() { Err("no password was given".into()) } else { Ok(Secret::new(text)) }
}

/// Reads the first line of UTF-8 or UTF-16, without the byte order mark that PowerShell and Notepad put before it.
fn first_line(mut input: impl BufRead) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_until(b'\n', &mut bytes)?;
    if matches!(bytes[..], [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..]) {
        // In UTF-16 that byte is only half of a character.
        input.read_to_end(&mut bytes)?;
    }
    let text = String::from_utf8(unmarked(&bytes).into_owned()).map_err(io::Error::other)?;
    Ok(text.lines().next().unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_byte_order_mark_is_not_part_of_a_password() {
        let text = "\u{feff}pass \u{4e0a}\r\nmore\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &text.as_bytes()[3..], &utf16] {
            assert_eq!(first_line(bytes).unwrap(), "pass \u{4e0a}");
        }
    }
}
