//! Announces readiness with a line on standard output and in a file.

use super::error::StartError;
use muster_base::atomic_file::{self, DEFAULT_MODE, Fsync};
use muster_settings::Settings;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// The file with the ready line. Removed when the node is no longer ready.
#[derive(Debug)]
pub(super) struct ReadyFile(PathBuf);

impl ReadyFile {
    /// Removes a stale file left by a killed node.
    pub(super) fn new(path: PathBuf) -> Result<Self, StartError> {
        match fs::remove_file(&path) {
            Err(source) if source.kind() != io::ErrorKind::NotFound => Err(StartError::File { path, source }),
            _ => Ok(Self(path)),
        }
    }

    /// Writes the file atomically.
    pub(super) fn write(&self, line: &str) -> Result<(), StartError> {
        let written = atomic_file::write(&self.0, format!("{line}\n").as_bytes(), DEFAULT_MODE, Fsync::Never);
        written.map_err(|source| StartError::File { path: self.0.clone(), source })
    }

    pub(super) fn remove(&self) {
        if let Err(error) = fs::remove_file(&self.0)
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(file = %self.0.display(), %error, "failed to remove the ready file");
        }
    }
}

/// Formats `muster ready http=IP:PORT udp=IP:PORT grpc=IP:PORT dns=IP:PORT`, without the interfaces that are
/// disabled.
pub(super) fn line(
    http: SocketAddr,
    udp: SocketAddr,
    grpc: Option<SocketAddr>,
    dns: Option<SocketAddr>,
) -> String {
    let grpc = grpc.map(|address| format!(" grpc={address}")).unwrap_or_default();
    let dns = dns.map(|address| format!(" dns={address}")).unwrap_or_default();
    format!("muster ready http={http} udp={udp}{grpc}{dns}")
}

/// Returns the address of the console. `host` stands in for a listen address that names no interface.
pub(super) fn console_url(settings: &Settings, http: SocketAddr, host: &str) -> String {
    let scheme = if settings.http.tls.enabled { "https" } else { "http" };
    let authority = match (http.ip().is_unspecified(), host.parse()) {
        (false, _) => http.to_string(),
        (true, Ok(ip)) => SocketAddr::new(ip, http.port()).to_string(),
        (true, Err(_)) => format!("{host}:{}", http.port()),
    };
    format!("{scheme}://{authority}{}/", settings.http.context_path)
}
