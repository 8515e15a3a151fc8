//! CLI credentials: a stored login, a key from the environment, or the node's local key file.

use crate::Failure;
use http::{Method, Uri};
use muster_api::signature::{API_KEY_PREFIX, CLI_KEY_FILE, CLI_KEY_PREFIX, SignedRequest, sign};
use muster_base::atomic_file::{self, Fsync, PRIVATE};
use muster_base::clock::Clock;
use muster_base::secret::{Secret, env_var};
use muster_base::text::decode;
use ring::hmac;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::io::{self, BufRead};
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// The credentials that the CLI presents to a node.
pub enum CliIdentity {
    Anonymous,
    /// A login token or API key.
    Token(Secret),
    /// The node's local key, used to sign each request.
    KeyFile(hmac::Key),
}

impl CliIdentity {
    /// Returns `MUSTER_TOKEN`, or else the token that `muster login` stored for this node.
    pub fn for_server(server: &Uri) -> Self {
        let from_env = env_var("MUSTER_TOKEN").filter(|token| !token.trim().is_empty());
        let stored = || LoginStore::read().ok()?.0.remove(&login_key(server)).map(|login| login.token);
        from_env.or_else(stored).map_or(Self::Anonymous, |token| Self::Token(Secret::new(token.trim())))
    }

    /// Reads the node's key file.
    pub fn from_key_file(path: &Path) -> Result<Self, Failure> {
        read_cli_key(path).map(Self::KeyFile).map_err(|error| {
            Failure::failed(format!(
                "{}: {error}; run this command as the user that runs the node, or use `muster login`",
                path.display()
            ))
        })
    }

    pub const fn has_credentials(&self) -> bool {
        !matches!(self, Self::Anonymous)
    }

    /// Returns the value of the `Authorization` header.
    pub fn authorization(&self, method: &Method, target: &str, body: &[u8]) -> Option<String> {
        match self {
            Self::Anonymous => None,
            Self::Token(token) => Some(format!("Bearer {}", token.reveal())),
            Self::KeyFile(key) => {
                let signed = SignedRequest { method: method.as_str(), target, body };
                Some(sign(key, &signed, Clock::system().date()))
            }
        }
    }
}

/// Returns whether `MUSTER_TOKEN` is an API key, which no login renews.
pub(crate) fn uses_api_key() -> bool {
    env_var("MUSTER_TOKEN").is_some_and(|token| token.trim().starts_with(API_KEY_PREFIX))
}

/// Reads the CLI signing key from `path`.
///
/// The server supplies the path, so the file name and key prefix are checked: an impostor must not learn
/// anything about other files.
///
/// # Errors
/// Fails if the file is unreadable or is not a CLI key.
fn read_cli_key(path: &Path) -> io::Result<hmac::Key> {
    let invalid = || io::Error::other("not a Muster CLI key file");
    if path.file_name().is_none_or(|name| name != CLI_KEY_FILE) {
        return Err(invalid());
    }
    let text = std::fs::read_to_string(path)?;
    let text = text.trim();
    if !text.starts_with(CLI_KEY_PREFIX) {
        return Err(invalid());
    }
    Ok(hmac::Key::new(hmac::HMAC_SHA256, text.as_bytes()))
}

/// Returns whether `server` is a loopback address.
pub fn is_local(server: &Uri) -> bool {
    let host = server.host().unwrap_or_default().trim_start_matches('[').trim_end_matches(']');
    host.eq_ignore_ascii_case("localhost") || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}

/// Returns the key under which a login for `server` is stored.
fn login_key(server: &Uri) -> String {
    let scheme = server.scheme_str().unwrap_or("http");
    format!("{scheme}://{}", server.authority().map_or("", |authority| authority.as_str())).to_lowercase()
}

#[derive(Serialize, Deserialize)]
struct StoredLogin {
    user: String,
    token: String,
}

/// Stored logins by node. Only its owner can read the file.
#[derive(Default, Serialize, Deserialize)]
struct LoginStore(BTreeMap<String, StoredLogin>);

impl LoginStore {
    fn path() -> io::Result<PathBuf> {
        let base = env_var("XDG_CONFIG_HOME").filter(|path| !path.is_empty()).map(PathBuf::from);
        let home = || Some(PathBuf::from(env_var("HOME")?).join(".config"));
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
        let directory = path.parent().unwrap_or(Path::new("."));
        std::fs::create_dir_all(directory)?;
        atomic_file::write(&path, &serde_json::to_vec_pretty(self)?, PRIVATE, Fsync::Never)?;
        Ok(path)
    }
}

/// Stores a login for later commands and returns the file's path.
pub fn store_login(server: &Uri, user: &str, token: &str) -> Result<PathBuf, Failure> {
    let stored = LoginStore::read().and_then(|mut logins| {
        logins.0.insert(login_key(server), StoredLogin { user: user.to_owned(), token: token.to_owned() });
        logins.write()
    });
    stored.map_err(|error| Failure::failed(format!("cannot store the login: {error}")))
}

/// Removes the stored login and returns its user.
pub fn remove_login(server: &Uri) -> Result<Option<String>, Failure> {
    let removed = LoginStore::read().and_then(|mut logins| {
        let login = logins.0.remove(&login_key(server));
        logins.write()?;
        Ok(login.map(|login| login.user))
    });
    removed.map_err(|error| Failure::failed(format!("cannot remove the login: {error}")))
}

/// Prompts for a password on a terminal, or reads the first line of standard input. Passwords are never
/// arguments, which other local users could read.
pub fn password(prompt: &str) -> Result<Secret, Failure> {
    use std::io::IsTerminal;
    let read = if io::stdin().is_terminal() {
        rpassword::prompt_password(prompt)
    } else {
        first_line(io::stdin().lock())
    };
    let text = read.map_err(|error| Failure::failed(format!("cannot read the password: {error}")))?;
    let text = text.trim_end_matches(['\r', '\n']);
    if text.is_empty() { Err(Failure::failed("no password was given")) } else { Ok(Secret::new(text)) }
}

/// Reads the first line as UTF-8 or UTF-16, stripping the byte order mark that PowerShell and Notepad add.
fn first_line(mut input: impl BufRead) -> io::Result<String> {
    let mut bytes = Vec::new();
    input.read_until(b'\n', &mut bytes)?;
    if matches!(bytes[..], [0xFF, 0xFE, ..] | [0xFE, 0xFF, ..]) {
        // In UTF-16 that byte is only half of a character.
        input.read_to_end(&mut bytes)?;
    }
    Ok(decode(&bytes)?.lines().next().unwrap_or_default().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn other_files_are_rejected_as_keys() {
        let dir = tempfile::tempdir().unwrap();
        let other = dir.path().join("id_rsa");
        std::fs::write(&other, format!("{CLI_KEY_PREFIX}x")).unwrap();
        assert!(read_cli_key(&other).is_err());
        let same_name = dir.path().join(CLI_KEY_FILE);
        std::fs::write(&same_name, "something else").unwrap();
        assert!(read_cli_key(&same_name).is_err());
    }

    #[test]
    fn byte_order_mark_is_stripped_from_password() {
        let text = "\u{feff}pass \u{4e0a}\r\nmore\n";
        let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for bytes in [text.as_bytes(), &text.as_bytes()[3..], &utf16] {
            assert_eq!(first_line(bytes).unwrap(), "pass \u{4e0a}");
        }
    }
}
