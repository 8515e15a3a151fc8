//! Authentication methods: responses to the server's challenge.

use crate::error::MySqlError;
use crate::options::CheckOptions;
use crate::rsa;
use mysql_common::auth::plugins::caching_sha2_password::scramble_sha256;
use mysql_common::auth::plugins::mysql_native_password::scramble_native;

/// Length of a challenge in bytes.
pub(crate) const NONCE_LEN: usize = 20;

/// A MySQL authentication plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AuthMethod {
    Native,
    CachingSha2,
    Sha256,
    Clear,
    Other(String),
}

impl AuthMethod {
    pub(crate) fn from_name(name: &[u8]) -> Self {
        match name {
            b"mysql_native_password" => Self::Native,
            b"caching_sha2_password" => Self::CachingSha2,
            b"sha256_password" => Self::Sha256,
            b"mysql_clear_password" => Self::Clear,
            other => Self::Other(crate::wire::sanitize(other, 64)),
        }
    }

    pub(crate) fn name(&self) -> &[u8] {
        match self {
            Self::Native | Self::Other(_) => b"mysql_native_password",
            Self::CachingSha2 => b"caching_sha2_password",
            Self::Sha256 => b"sha256_password",
            Self::Clear => b"mysql_clear_password",
        }
    }
}

/// State of one authentication exchange.
pub(crate) struct Authenticator<'a> {
    options: CheckOptions<'a>,
    encrypted: bool,
    method: AuthMethod,
    nonce: [u8; NONCE_LEN],
    /// The public key was requested and is the next packet.
    awaits_key: bool,
    /// Limits a login to one key request. RSA is the most expensive step, and a server could demand it
    /// repeatedly.
    key_requested: bool,
}

impl<'a> Authenticator<'a> {
    pub(crate) const fn new(
        options: CheckOptions<'a>,
        encrypted: bool,
        method: AuthMethod,
        nonce: [u8; NONCE_LEN],
    ) -> Self {
        Self { options, encrypted, method, nonce, awaits_key: false, key_requested: false }
    }

    pub(crate) const fn method(&self) -> &AuthMethod {
        &self.method
    }

    /// Handles an authentication switch request and returns the response.
    pub(crate) fn switch(&mut self, method: AuthMethod, challenge: &[u8]) -> Result<Vec<u8>, MySqlError> {
        if let AuthMethod::Other(name) = method {
            return Err(MySqlError::UnknownAuth(name));
        }
        self.nonce = nonce(challenge).unwrap_or(self.nonce);
        self.method = method;
        self.awaits_key = false;
        self.initial_response()
    }

    /// Returns the first response. For an unknown method it tries `mysql_native_password`; the server may
    /// then switch.
    pub(crate) fn initial_response(&mut self) -> Result<Vec<u8>, MySqlError> {
        let password = self.options.password.as_bytes();
        if password.is_empty() && self.method != AuthMethod::Clear {
            return Ok(Vec::new());
        }
        match self.method {
            AuthMethod::Native | AuthMethod::Other(_) => {
                Ok(scramble_native(&self.nonce, password).map(Vec::from).unwrap_or_default())
            }
            AuthMethod::CachingSha2 => {
                Ok(scramble_sha256(&self.nonce, password).map(Vec::from).unwrap_or_default())
            }
            AuthMethod::Sha256 if self.encrypted => Ok(self.cleartext_password()),
            AuthMethod::Sha256 => self.request_public_key(1),
            // This reveals the password, so the server's identity must be verified.
            AuthMethod::Clear if self.encrypted && self.options.verify => Ok(self.cleartext_password()),
            AuthMethod::Clear => {
                Err(MySqlError::TlsNeeded("cleartext authentication requires tls = required and tls-verify"))
            }
        }
    }

    /// Handles an `AuthMoreData` packet. Returns the response, or `None` if none is needed.
    pub(crate) fn handle_more_data(&mut self, data: &[u8]) -> Result<Option<Vec<u8>>, MySqlError> {
        const FAST_AUTH_SUCCESS: &[u8] = &[3];
        const PERFORM_FULL_AUTH: &[u8] = &[4];
        if std::mem::take(&mut self.awaits_key) {
            return rsa::encrypt_password(self.options.password.as_bytes(), &self.nonce, data)
                .map(Some)
                .ok_or(MySqlError::Protocol("the server's public key is unusable"));
        }
        match (&self.method, data) {
            (AuthMethod::CachingSha2, FAST_AUTH_SUCCESS) => Ok(None),
            (AuthMethod::CachingSha2, PERFORM_FULL_AUTH) if self.encrypted => {
                Ok(Some(self.cleartext_password()))
            }
            (AuthMethod::CachingSha2, PERFORM_FULL_AUTH) => self.request_public_key(2).map(Some),
            _ => Err(MySqlError::Protocol("unexpected data during authentication")),
        }
    }

    fn request_public_key(&mut self, request: u8) -> Result<Vec<u8>, MySqlError> {
        if !self.options.key_retrieval {
            return Err(MySqlError::TlsNeeded("sending the password requires TLS or public-key-retrieval"));
        }
        if std::mem::replace(&mut self.key_requested, true) {
            return Err(MySqlError::Protocol("the server requested the encrypted password twice"));
        }
        self.awaits_key = true;
        Ok(vec![request])
    }

    /// Returns the NUL-terminated password.
    fn cleartext_password(&self) -> Vec<u8> {
        [self.options.password.as_bytes(), &[0]].concat()
    }
}

/// Parses a 20-byte challenge, which is usually followed by a NUL.
pub(crate) fn nonce(challenge: &[u8]) -> Option<[u8; NONCE_LEN]> {
    challenge.get(..NONCE_LEN)?.try_into().ok()
}
