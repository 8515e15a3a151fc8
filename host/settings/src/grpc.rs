//! `[grpc]`: the port of 2.x and 3.x clients.

use super::reader::SectionReader;
use super::values::{ByteSize, count, words};
use rustls::SupportedProtocolVersion;
use rustls::version::{TLS12, TLS13};
use std::net::SocketAddr;
use std::num::NonZeroUsize;
use std::path::PathBuf;

/// SDKs find the gRPC port by adding this to the main port.
/// Source: Nacos `Constants.SDK_GRPC_PORT_DEFAULT_OFFSET`.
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
    /// Prefixes of the names of clients that reject a JSON key that Nacos 2 does not send. Source of the
    /// default: Hyperf's `ConnectionSetupRequest`.
    pub strict_clients: Vec<String>,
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

impl PortTls {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let enabled = section.optional("enabled");
        let mutual = section.get("mutual", false);
        let plaintext = section.get("plaintext", true);
        if enabled.is_none() && (mutual || !plaintext) {
            section.problem("enabled", "must be true for `plaintext = false` or `mutual` to have an effect");
        }
        let enabled = enabled.unwrap_or(false);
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
            plaintext,
            min_version: section.get("min-version", TlsVersion::Tls12),
        }
    }

    /// Returns the configured file paths.
    pub(super) fn files(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        [&mut self.certificate, &mut self.key, &mut self.client_ca].into_iter().flatten()
    }
}

impl GrpcSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        Self {
            enabled: section.get("enabled", true),
            bind: section.optional("bind"),
            cluster_bind: section.optional("cluster-bind"),
            max_message: section.within(
                "max-message",
                ByteSize::mib(16),
                &(ByteSize(1024)..=ByteSize::mib(1024)),
            ),
            max_buffered: section.within(
                "max-buffered",
                ByteSize::mib(256),
                &(ByteSize::mib(1)..=ByteSize::mib(1 << 20)),
            ),
            max_connections: section.get("max-connections", count(50_000)),
            max_connections_per_client: section.get("max-connections-per-client", count(10_000)),
            strict_clients: section.get("strict-clients", vec!["Nacos-Hyperf-Client".to_owned()]),
            tls: section.section("tls", PortTls::read),
        }
    }
}
