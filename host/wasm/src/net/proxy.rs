//! The address and credentials of an HTTP proxy.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::{HeaderValue, Uri};
use percent_encoding::percent_decode_str;
use std::str::FromStr;

/// An HTTP proxy, parsed from `http://[USER:PASSWORD@]HOST:PORT`. Its `Debug` output has no credentials.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpProxy {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The value of `Proxy-Authorization`.
    pub(crate) authorization: Option<HeaderValue>,
}

/// Error returned for a malformed proxy URL. It does not repeat the URL, which may contain a password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("proxy must be http://HOST:PORT, or http://USER:PASSWORD@HOST:PORT with percent-encoded credentials")]
pub struct InvalidProxy;

impl FromStr for HttpProxy {
    type Err = InvalidProxy;

    fn from_str(url: &str) -> Result<Self, InvalidProxy> {
        let uri: Uri = url.parse().map_err(|_| InvalidProxy)?;
        let is_bare = uri.scheme_str() == Some("http") && uri.path() == "/" && uri.query().is_none();
        let authority = uri.authority().filter(|_| is_bare && !url.contains('#')).ok_or(InvalidProxy)?;
        // Clients disagree about the default port of a proxy, so there is none.
        let port = authority.port_u16().filter(|port| *port != 0).ok_or(InvalidProxy)?;
        let host = Some(authority.host().trim_matches(['[', ']'])).filter(|host| !host.is_empty());
        let credentials = authority.as_str().rsplit_once('@').map(|(credentials, _)| credentials);
        let authorization = credentials.map(basic_authorization).transpose()?;
        Ok(Self { host: host.ok_or(InvalidProxy)?.to_owned(), port, authorization })
    }
}

fn basic_authorization(credentials: &str) -> Result<HeaderValue, InvalidProxy> {
    if !credentials.contains(':') {
        return Err(InvalidProxy);
    }
    let encoded = STANDARD.encode(percent_decode_str(credentials).collect::<Vec<_>>());
    let mut value = HeaderValue::try_from(format!("Basic {encoded}")).map_err(|_| InvalidProxy)?;
    value.set_sensitive(true);
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_decoded_and_hidden() {
        let proxy: HttpProxy = "http://ops:p%40ss@[::1]:3128/".parse().unwrap();
        assert_eq!((proxy.host.as_str(), proxy.port), ("::1", 3128));
        assert!(!format!("{proxy:?}").contains("b3Bz"));
        assert_eq!(proxy.authorization.unwrap(), "Basic b3BzOnBAc3M=");
    }

    #[test]
    fn parts_that_would_be_ignored_are_errors() {
        let urls = ["", "h:1", "http://h", "http://h:0", "http://:1", "https://h:1", "socks5://h:1"];
        let extras = ["http://h:1/path", "http://h:1?a", "http://h:1#a", "http://user@h:1"];
        for url in urls.into_iter().chain(extras) {
            assert_eq!(url.parse::<HttpProxy>(), Err(InvalidProxy), "{url}");
        }
    }
}
