//! `[grpc]`: the port of 2.x and 3.x clients.

use super::reader::SectionReader;
use super::values::{ByteSize, words};
use rustls::SupportedProtocolVersion;
use rustls::version::{TLS12, TLS13};
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;

/// SDKs find the gRPC port by adding this to the main port. Source: Nacos `Constants.SDK_GRPC_PORT_DEFAULT_OFFSET`.
pub const GRPC_OFFSET: u16 = 1_000;

/// `[grpc]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GrpcSettings {
    /// Whether the gRPC port is open.
    pub enabled: bool,
    /// Listen address. Defaults to `http.bind` with its port plus 1000, where all SDKs expect it.
    pub bind: Option<SocketAddr>,
    /// Listen address for other members; `None` disables it. Source: Nacos
    /// `Constants.CLUSTER_GRPC_PORT_DEFAULT_OFFSET` (the main port plus 1001).
    pub cluster_bind: Option<SocketAddr>,
    /// Maximum size of a client message. Source: Nacos `…remote.server.grpc.sdk.max-inbound-message-size` (10
    /// MiB, which a configuration alone may reach).
    pub max_message: ByteSize,
    /// Maximum total size of the requests in flight from all clients. Further ones are refused.
    pub max_buffered: ByteSize,
    /// Maximum number of connections. Further ones are closed immediately.
    pub max_connections: NonZeroUsize,
    /// Maximum number of connections per client address.
    pub max_connections_per_client: NonZeroUsize,
    /// `[grpc.tls]`
    pub tls: PortTls,
}

/// `[grpc.tls]` and `[http.tls]`. Source: Nacos `nacos.remote.server.rpc.tls.*`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PortTls {
    /// Whether clients are served over TLS.
    pub enabled: bool,
    /// PEM file with the server's certificate chain.
    pub certificate: Option<PathBuf>,
    /// PEM file with the unencrypted private key.
    pub key: Option<PathBuf>,
    /// Whether the same port also accepts plaintext connections.
    pub plaintext: bool,
    /// Whether clients must present a certificate issued by `client_ca`.
    pub mutual: bool,
    /// PEM file with the CA certificates for client authentication.
    pub client_ca: Option<PathBuf>,
    /// Minimum TLS version.
    pub min_version: TlsVersion,
}

/// A version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// TLS 1.2
    Tls12,
    /// TLS 1.3
    Tls13,
}

words!(TlsVersion { "1.2" => TlsVersion::Tls12, "1.3" => TlsVersion::Tls13 });

static TLS12_AND_LATER: [&SupportedProtocolVersion; 2] = [&TLS12, &TLS13];

impl TlsVersion {
    /// Returns this version and all newer ones.
    pub fn versions(self) -> &'static [&'static SupportedProtocolVersion] {
        match self {
            Self::Tls12 => &TLS12_AND_LATER,
            Self::Tls13 => &TLS12_AND_LATER[1..],
        }
    }
}

impl Default for PortTls {
    fn default() -> Self {
        Self {
            enabled: false,
            certificate: None,
            key: None,
            plaintext: true,
            mutual: false,
            client_ca: None,
            min_version: TlsVersion::Tls12,
        }
    }
}

impl PortTls {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let default = Self::default();
        let enabled = section.get("enabled", default.enabled);
        let mutual = section.get("mutual", default.mutual);
        let mut file = |key, needed| if needed { section.required(key) } else { section.optional(key) };
        let certificate = file("certificate", enabled);
        let key = file("key", enabled);
        let client_ca = file("client-ca", enabled && mutual);
        Self {
            enabled,
            certificate,
            key,
            client_ca,
            mutual,
            plaintext: section.get("plaintext", default.plaintext),
            min_version: section.get("min-version", default.min_version),
        }
    }

    /// Returns the configured file paths.
    pub(super) fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.certificate, &mut self.key, &mut self.client_ca].into_iter().flatten()
    }
}

impl Default for GrpcSettings {
    fn default() -> Self {
        Self {
            enabled: true,
            bind: None,
            cluster_bind: None,
            max_message: ByteSize::mib(16),
            max_buffered: ByteSize::mib(256),
            max_connections: NonZeroUsize::MIN.saturating_add(49_999),
            max_connections_per_client: NonZeroUsize::MIN.saturating_add(9_999),
            tls: PortTls::default(),
        }
    }
}

impl GrpcSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let default = Self::default();
        Self {
            enabled: section.get("enabled", default.enabled),
            bind: section.optional("bind"),
            cluster_bind: section.optional("cluster-bind"),
            max_message: section.within(
                "max-message",
                default.max_message,
                &(ByteSize(1024)..=ByteSize::mib(1024)),
            ),
            max_buffered: section.within(
                "max-buffered",
                default.max_buffered,
                &(ByteSize::mib(1)..=ByteSize::mib(1 << 20)),
            ),
            max_connections: section.get("max-connections", default.max_connections),
            max_connections_per_client: section
                .get("max-connections-per-client", default.max_connections_per_client),
            tls: section.section("tls", PortTls::read),
        }
    }
}
