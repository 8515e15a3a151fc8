//! Plugin TLS options, tested against servers with various certificates.

use crate::support::*;
use muster_wasm::{CheckCall, HealthCheck, LiveCall, PluginManifest, Settings};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        RootCertStore, ServerConfig,
        pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _},
        server::WebPkiClientVerifier,
        version::{TLS12, TLS13},
    },
};

/// Precedes the keys in these tests, like the extra text in real PEM files.
const MARKER: &str = "Marked-Secret";
const RSA: &str = include_str!("tls/rsa-text.pem");
const RSA_KEY: &str = include_str!("tls/rsa-pkcs1.key");
const EC_BOTH: &str = include_str!("tls/ec-sec1-both.pem");

/// A certificate authority.
struct TestCa(CertifiedIssuer<'static, KeyPair>);

impl TestCa {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "test CA");
        Self(CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap())
    }

    fn pem(&self) -> String {
        self.0.pem()
    }

    /// Issues a certificate for `names`. Returns it and its key as PEM.
    fn issue(&self, names: &[&str], change: impl FnOnce(&mut CertificateParams)) -> [String; 2] {
        let names: Vec<String> = names.iter().map(|&name| name.to_owned()).collect();
        let mut params = CertificateParams::new(names).unwrap();
        change(&mut params);
        let key = KeyPair::generate().unwrap();
        let certificate = params.signed_by(&key, &self.0).unwrap();
        [certificate.pem(), format!("{MARKER}\r\n{}", key.serialize_pem())]
    }
}

/// Configuration of a test server.
#[derive(Default)]
struct TlsTestServer<'a> {
    /// Requires a client certificate from this CA.
    client_ca: Option<&'a TestCa>,
    protocols: &'a [&'a str],
    tls12_only: bool,
}

impl TlsTestServer<'_> {
    /// Starts an echo server. An HTTP request gets an empty page.
    async fn start(self, [certificate, key]: &[String; 2]) -> SocketAddr {
        let provider = muster_client::verifier::crypto_provider();
        let versions = if self.tls12_only { vec![&TLS12] } else { vec![&TLS12, &TLS13] };
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let builder = builder.with_protocol_versions(&versions).unwrap();
        let builder = match self.client_ca {
            None => builder.with_no_client_auth(),
            Some(authority) => {
                let mut roots = RootCertStore::empty();
                roots.add(authority.0.der().clone()).unwrap();
                let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider);
                builder.with_client_cert_verifier(verifier.build().unwrap())
            }
        };
        let chain = CertificateDer::pem_slice_iter(certificate.as_bytes()).map(Result::unwrap).collect();
        let key = PrivateKeyDer::from_pem_slice(key.as_bytes()).unwrap();
        let mut config = builder.with_single_cert(chain, key).unwrap();
        config.alpn_protocols = self.protocols.iter().map(|name| name.as_bytes().to_vec()).collect();
        let acceptor = TlsAcceptor::from(Arc::new(config));
        serve(move |stream| {
            let acceptor = acceptor.clone();
            async move {
                let Ok(mut stream) = acceptor.accept(stream).await else { return };
                let mut request = [0; 1024];
                while let Ok(count @ 1..) = stream.read(&mut request).await {
                    let page = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
                    let is_http = request.starts_with(b"GET ");
                    if stream.write_all(if is_http { page } else { &request[..count] }).await.is_err() {
                        return;
                    }
                }
            }
        })
        .await
    }
}

fn check_call(address: SocketAddr, mode: &str, secrets: &[(&str, &str)]) -> CheckCall {
    let request = call(address, mode);
    let secrets = secrets.iter().map(|&(key, value)| (key.to_owned(), value.to_owned()));
    let settings = Settings::clone(&request.settings).into_iter().chain(secrets).collect::<Settings>();
    CheckCall { settings: settings.into(), deadline: Duration::from_secs(10), ..request }
}

async fn probe(check: &HealthCheck, address: SocketAddr, mode: &str, secrets: &[(&str, &str)]) -> String {
    verdict_message(check.check(check_call(address, mode, secrets)).await.result)
}

fn seal(manifest: &mut PluginManifest) {
    manifest.grants.sealed_secrets = ["ca", "certificate", "key"].map(str::to_owned).to_vec();
}

pub async fn trusts_the_configured_cas(fixture: &HostFixture) {
    let check = fixture.check_with("speaks_tls", seal).await;
    let (ours, other) = (TestCa::new(), TestCa::new());
    let (ca, other) = (ours.pem(), other.pem());
    let server = TlsTestServer::default().start(&ours.issue(&["muster.test", "127.0.0.1"], |_| ())).await;
    for mode in ["echo name=muster.test ca", "echo ca"] {
        assert_eq!(probe(&check, server, mode, &[("ca", &ca)]).await, ": ping", "{mode}");
    }
    // A bundle with Windows line endings.
    let bundle = format!("{MARKER}\n{other}{ca}").replace('\n', "\r\n");
    assert_eq!(probe(&check, server, "echo ca", &[("ca", &bundle)]).await, ": ping");
    let untrusted = probe(&check, server, "echo ca", &[]).await;
    assert!(
        untrusted.contains("not issued by a public CA; add a private CA to the setting \"ca\""),
        "{untrusted}"
    );
    // A session established under one CA is not resumed under another.
    let untrusted = probe(&check, server, "echo ca", &[("ca", &other)]).await;
    assert!(untrusted.contains("not issued by a CA in the setting \"ca\""), "{untrusted}");
    assert_eq!(probe(&check, server, "echo any-certificate", &[]).await, ": ping");

    let mismatch = probe(&check, server, "echo name=other.test ca", &[("ca", &ca)]).await;
    assert!(mismatch.contains("not for \"other.test\", but for muster.test, 127.0.0.1"), "{mismatch}");
    assert_eq!(probe(&check, server, "echo name=other.test any-name ca", &[("ca", &ca)]).await, ": ping");
    let untrusted = probe(&check, server, "echo any-name ca", &[("ca", &other)]).await;
    assert!(untrusted.contains("not issued by a CA in"), "any name is not any certificate: {untrusted}");

    let expired = ours.issue(&["127.0.0.1"], |params| {
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2021, 1, 1);
    });
    let server = TlsTestServer::default().start(&expired).await;
    for mode in ["echo ca", "echo ca any-name"] {
        let message = probe(&check, server, mode, &[("ca", &ca)]).await;
        assert!(message.contains("the certificate expired") && message.contains("days ago"), "{message}");
    }
}

pub async fn presents_a_sealed_client_certificate(fixture: &HostFixture) {
    let check = fixture.check_with("speaks_tls", seal).await;
    let (servers, clients) = (TestCa::new(), TestCa::new());
    let ca = servers.pem();
    let [certificate, key] = clients.issue(&["a client"], |_| ());
    let [foreign, foreign_key] = servers.issue(&["a client"], |_| ());
    for tls12_only in [false, true] {
        let server = TlsTestServer { client_ca: Some(&clients), tls12_only, ..TlsTestServer::default() };
        let server = server.start(&servers.issue(&["127.0.0.1"], |_| ())).await;
        for (kind, expected) in [("echo", ": ping"), ("status", "200")] {
            let mode = format!("{kind} ca identity");
            let identity = [("ca", &*ca), ("certificate", &*certificate), ("key", &*key)];
            assert_eq!(probe(&check, server, &mode, &identity).await, expected);
            let both = format!("{certificate}{key}");
            assert_eq!(probe(&check, server, &mode, &[("ca", &ca), ("certificate", &both)]).await, expected);
            let no_certificate = probe(&check, server, &mode, &[("ca", &ca)]).await;
            assert!(
                no_certificate.contains("may require a client certificate")
                    || no_certificate.contains("requires a client"),
                "{no_certificate}"
            );
            assert!(
                no_certificate.contains("Tls") && no_certificate.contains("\"certificate\""),
                "{no_certificate}"
            );
            let identity = [("ca", &*ca), ("certificate", &*foreign), ("key", &*foreign_key)];
            let refused = probe(&check, server, &mode, &identity).await;
            assert!(refused.contains("rejected the client certificate"), "{refused}");
        }
    }
    let closed_port = closed().await;
    let server = TlsTestServer::default().start(&servers.issue(&["127.0.0.1"], |_| ())).await;
    for (secrets, expected_error) in [
        ([("certificate", &*certificate), ("key", &*foreign_key)], "key: does not match the certificate in"),
        ([("certificate", &*certificate), ("key", &*certificate)], "key: contains no private key"),
        (
            [("certificate", &*certificate), ("key", include_str!("tls/encrypted.key"))],
            "key: contains a key with a passphrase",
        ),
        ([("certificate", &*key), ("key", &*key)], "certificate: contains no certificate"),
        ([("ca", MARKER), ("key", "")], "ca: contains no certificate"),
        ([("ca", &ca[..ca.len() / 2]), ("key", "")], "ca: contains a truncated or corrupt certificate"),
    ] {
        // Invalid settings are not the target's fault, and nothing is dialled.
        for (address, mode) in [(server, "echo ca identity"), (closed_port, "status ca identity")] {
            let output = probe(&check, address, mode, &secrets).await;
            assert!(output.starts_with(expected_error) && !output.contains(MARKER), "{output}");
        }
    }
}

pub async fn accepts_common_pem_layouts(fixture: &HostFixture) {
    let check = fixture.check("speaks_tls").await;
    // Self-signed and marked as a CA.
    let server = TlsTestServer::default().start(&[RSA, RSA_KEY].map(str::to_owned)).await;
    assert_eq!(probe(&check, server, "echo name=muster.test ca", &[("ca", RSA)]).await, ": ping");
    let escaped = RSA.replace('\n', "\\n");
    assert_eq!(probe(&check, server, "echo name=muster.test ca", &[("ca", &escaped)]).await, ": ping");
    let mismatch = probe(&check, server, "echo ca", &[("ca", RSA)]).await;
    assert!(mismatch.contains("not for \"127.0.0.1\", but for muster.test"), "{mismatch}");
    let indented = EC_BOTH.replace('\n', "\n    ");
    for identity in [[("certificate", RSA), ("key", RSA_KEY)], [("certificate", &indented), ("key", "")]] {
        let mode = "echo any-certificate identity";
        assert_eq!(probe(&check, server, mode, &identity).await, ": ping");
    }
    let old = crate::pitfalls::tls_echo_as(include_bytes!("tls/version-1.pem")).await;
    let output = probe(&check, old, "echo ca", &[("ca", include_str!("tls/version-1.pem"))]).await;
    assert!(output.contains("Tls"), "{output}");
}

pub async fn negotiates_alpn(fixture: &HostFixture) {
    let check = fixture.check("speaks_tls").await;
    let certificate = TestCa::new().issue(&["127.0.0.1"], |_| ());
    for (supported, offered, expected) in [
        (&["h2", "http/1.1"][..], "protocols=h2", "h2: ping"),
        (&["http/1.1"], "protocols=h2,http/1.1", "http/1.1: ping"),
        (&[], "protocols=h2", ": ping"),
        (&["h2"], "", ": ping"),
    ] {
        let server =
            TlsTestServer { protocols: supported, ..TlsTestServer::default() }.start(&certificate).await;
        assert_eq!(probe(&check, server, &format!("echo any-certificate {offered}"), &[]).await, expected);
    }
    let server =
        TlsTestServer { protocols: &["http/1.1"], ..TlsTestServer::default() }.start(&certificate).await;
    let mismatch = probe(&check, server, "echo any-certificate protocols=h2,h3", &[]).await;
    assert!(mismatch.contains("supports none of these protocols: h2, h3"), "{mismatch}");
    assert_eq!(probe(&check, server, "status any-certificate protocols=h2", &[]).await, "200");
}

pub async fn is_never_downgraded(fixture: &HostFixture) {
    let server =
        crate::support::serve_response(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n".to_vec()).await;
    let check = fixture
        .check_with("speaks_tls", |manifest| {
            manifest.grants.fetch = vec!["url".into()];
        })
        .await;
    let url = format!("http://{server}/");
    let output = probe(&check, server, "elsewhere", &[("url", &url)]).await;
    assert!(output.contains("must begin with https://"), "{output}");
    for mode in ["status", "echo"] {
        let output = probe(&check, server, mode, &[]).await;
        assert!(output.contains("does not use TLS on this port"), "{output}");
    }
}

pub async fn host_performs_the_handshake_of_a_pure_check(fixture: &HostFixture) {
    let pure = |manifest: &mut PluginManifest| manifest.instances.pure = true;
    let check = fixture.check_with("speaks_tls", pure).await;
    let authority = TestCa::new();
    let ca = authority.pem();
    let certificate = authority.issue(&["127.0.0.1"], |_| ());
    let server = TlsTestServer { protocols: &["h2", "http/1.1"], ..TlsTestServer::default() }
        .start(&certificate)
        .await;
    let plain = silent().await;
    for _ in 0..4 {
        assert_eq!(probe(&check, server, "echo ca protocols=h2", &[("ca", &ca)]).await, "h2: ping");
        assert_eq!(probe(&check, server, "status ca", &[("ca", &ca)]).await, "200");
        let refused = probe(&check, closed().await, "status ca", &[("ca", &ca)]).await;
        assert!(refused.contains("Refused"), "{refused}");
    }
    // The host waits in the handshake, without an instance.
    let hung =
        CheckCall { deadline: SHORT_DEADLINE, ..check_call(plain, "echo ca protocols=h2", &[("ca", &ca)]) };
    assert_eq!(check.check(hung).await.result.unwrap().code, "timed-out");
}

pub async fn trace_omits_certificates_and_keys(fixture: &HostFixture) {
    let check = fixture.check_with("speaks_tls", seal).await;
    let authority = TestCa::new();
    let (ca, [certificate, key]) = (authority.pem(), authority.issue(&["127.0.0.1"], |_| ()));
    let server = TlsTestServer { client_ca: Some(&authority), ..TlsTestServer::default() };
    let server = server.start(&[certificate.clone(), key.clone()]).await;
    let secrets = [("ca", &*ca), ("certificate", &*certificate), ("key", &*key)];
    for (mode, step, message) in
        [("echo ca identity", "dial.secure", ": ping"), ("status ca identity", "fetch.send", "200")]
    {
        let request = check_call(server, mode, &secrets);
        let report = fixture.host.record("guest", LiveCall::Check(request.clone()), false).await.unwrap();
        let text = report.trace.to_text();
        assert!(text.contains(step) && text.contains(message), "{text}");
        let lines = [&ca, &certificate, &key].into_iter().flat_map(|pem| pem.lines());
        let leaked =
            lines.filter(|line| line.len() > 20 && !line.starts_with('-')).find(|line| text.contains(*line));
        assert_eq!((leaked, text.contains(MARKER), report.leaks_secret), (None, false, false), "{text}");
        let replayed = fixture.host.replay("guest", &report.trace).await.unwrap();
        assert_eq!(replayed.diverged, None);
        let traced = check.check(CheckCall { trace: true, ..request }).await;
        assert!(traced.trace.iter().any(|call| call.call == step), "{:?}", traced.trace);
    }
}

pub async fn sees_the_certificate_of_each_target(fixture: &HostFixture) {
    use sha2::Digest as _;
    // A cached verdict would describe another target.
    let check = fixture.check_with("reads_certificate", |manifest| manifest.instances.pure = true).await;
    let authority = TestCa::new();
    for name in ["a.test", "b.test", "c.test"] {
        let issued = authority.issue(&[name], |params| params.not_after = date_time_ymd(2100, 1, 1));
        let server = TlsTestServer::default().start(&issued).await;
        let digest = sha2::Sha256::digest(CertificateDer::from_pem_slice(issued[0].as_bytes()).unwrap());
        let expected = format!("CN=test CA [{name:?}] 4102444800000 {}", hex::encode(digest));
        for (mode, step) in [("dial", "dial.peer-certificate"), ("fetch", "fetch.peer-certificate")] {
            assert_eq!(probe(&check, server, mode, &[]).await, expected, "{mode}");
            let steps = assert_replays(fixture, LiveCall::Check(check_call(server, mode, &[]))).await;
            assert_eq!(steps.last().unwrap(), step);
        }
        assert_eq!(probe(&check, server, "plain", &[]).await, "none");
    }
}
