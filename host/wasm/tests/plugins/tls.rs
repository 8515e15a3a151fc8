//! Plugin TLS options, tested against servers with various certificates.

use crate::support::*;
use muster_wasm::{CheckCall, HealthCheck, LiveCall, Manifest, Settings};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use std::{net::SocketAddr, sync::Arc, time::Duration};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio_rustls::{
    TlsAcceptor,
    rustls::{
        RootCertStore, ServerConfig,
        crypto::ring,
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
struct Authority(CertifiedIssuer<'static, KeyPair>);

impl Authority {
    fn new() -> Self {
        let mut params = CertificateParams::new(Vec::new()).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "an authority of a test");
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
struct Server<'a> {
    /// Requires a client certificate from this CA.
    clients: Option<&'a Authority>,
    protocols: &'a [&'a str],
    is_old: bool,
}

impl Server<'_> {
    /// Starts an echo server. An HTTP request gets an empty page.
    async fn start(self, [certificate, key]: &[String; 2]) -> SocketAddr {
        let provider = Arc::new(ring::default_provider());
        let versions = if self.is_old { vec![&TLS12] } else { vec![&TLS12, &TLS13] };
        let builder = ServerConfig::builder_with_provider(Arc::clone(&provider));
        let builder = builder.with_protocol_versions(&versions).unwrap();
        let builder = match self.clients {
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
                let mut asked = [0; 1024];
                while let Ok(count @ 1..) = stream.read(&mut asked).await {
                    let page = b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n";
                    let is_http = asked.starts_with(b"GET ");
                    if stream.write_all(if is_http { page } else { &asked[..count] }).await.is_err() {
                        return;
                    }
                }
            }
        })
        .await
    }
}

fn question(reach: SocketAddr, what: &str, secrets: &[(&str, &str)]) -> CheckCall {
    let asked = call(reach, what);
    let secrets = secrets.iter().map(|&(key, value)| (key.to_owned(), value.to_owned()));
    let settings = Settings::clone(&asked.settings).into_iter().chain(secrets).collect::<Settings>();
    CheckCall { settings: settings.into(), deadline: Duration::from_secs(10), ..asked }
}

async fn ask(check: &HealthCheck, reach: SocketAddr, what: &str, secrets: &[(&str, &str)]) -> String {
    said(check.check(question(reach, what, secrets)).await.result)
}

fn seal(manifest: &mut Manifest) {
    manifest.grants.sealed_secrets = ["ca", "certificate", "key"].map(str::to_owned).to_vec();
}

pub async fn trusts_whom_it_is_told_to(stage: &Stage) {
    let check = stage.check_with("speaks_tls", seal).await;
    let (ours, other) = (Authority::new(), Authority::new());
    let (ca, other) = (ours.pem(), other.pem());
    let server = Server::default().start(&ours.issue(&["muster.test", "127.0.0.1"], |_| ())).await;
    for what in ["echo name=muster.test ca", "echo ca"] {
        assert_eq!(ask(&check, server, what, &[("ca", &ca)]).await, ": ping", "{what}");
    }
    // A bundle with Windows line endings.
    let bundle = format!("{MARKER}\n{other}{ca}").replace('\n', "\r\n");
    assert_eq!(ask(&check, server, "echo ca", &[("ca", &bundle)]).await, ": ping");
    let unknown = ask(&check, server, "echo ca", &[]).await;
    assert!(
        unknown.contains("not issued by a public CA; add a private CA to the setting \"ca\""),
        "{unknown}"
    );
    // A session established under one CA is not resumed under another.
    let unknown = ask(&check, server, "echo ca", &[("ca", &other)]).await;
    assert!(unknown.contains("not issued by a CA in the setting \"ca\""), "{unknown}");
    assert_eq!(ask(&check, server, "echo any-certificate", &[]).await, ": ping");

    let wrong = ask(&check, server, "echo name=other.test ca", &[("ca", &ca)]).await;
    assert!(wrong.contains("not for \"other.test\", but for muster.test, 127.0.0.1"), "{wrong}");
    assert_eq!(ask(&check, server, "echo name=other.test any-name ca", &[("ca", &ca)]).await, ": ping");
    let unknown = ask(&check, server, "echo any-name ca", &[("ca", &other)]).await;
    assert!(unknown.contains("not issued by a CA in"), "any name is not any certificate: {unknown}");

    let expired = ours.issue(&["127.0.0.1"], |params| {
        params.not_before = date_time_ymd(2020, 1, 1);
        params.not_after = date_time_ymd(2021, 1, 1);
    });
    let server = Server::default().start(&expired).await;
    for what in ["echo ca", "echo ca any-name"] {
        let late = ask(&check, server, what, &[("ca", &ca)]).await;
        assert!(late.contains("the certificate expired") && late.contains("days ago"), "{late}");
    }
}

pub async fn shows_a_certificate_that_it_never_sees(stage: &Stage) {
    let check = stage.check_with("speaks_tls", seal).await;
    let (servers, clients) = (Authority::new(), Authority::new());
    let ca = servers.pem();
    let [own, key] = clients.issue(&["a client"], |_| ());
    let [foreign, its_key] = servers.issue(&["a client"], |_| ());
    for is_old in [false, true] {
        let server = Server { clients: Some(&clients), is_old, ..Server::default() };
        let server = server.start(&servers.issue(&["127.0.0.1"], |_| ())).await;
        for (kind, good) in [("echo", ": ping"), ("status", "200")] {
            let what = format!("{kind} ca identity");
            let shown = [("ca", &*ca), ("certificate", &*own), ("key", &*key)];
            assert_eq!(ask(&check, server, &what, &shown).await, good);
            let both = format!("{own}{key}");
            assert_eq!(ask(&check, server, &what, &[("ca", &ca), ("certificate", &both)]).await, good);
            let none = ask(&check, server, &what, &[("ca", &ca)]).await;
            assert!(
                none.contains("may require a client certificate") || none.contains("requires a client"),
                "{none}"
            );
            assert!(none.contains("Tls") && none.contains("\"certificate\""), "{none}");
            let shown = [("ca", &*ca), ("certificate", &*foreign), ("key", &*its_key)];
            let refused = ask(&check, server, &what, &shown).await;
            assert!(refused.contains("rejected the client certificate"), "{refused}");
        }
    }
    let nobody = closed().await;
    let server = Server::default().start(&servers.issue(&["127.0.0.1"], |_| ())).await;
    for (secrets, wrong) in [
        ([("certificate", &*own), ("key", &*its_key)], "key: does not match the certificate in"),
        ([("certificate", &*own), ("key", &*own)], "key: contains no private key"),
        (
            [("certificate", &*own), ("key", include_str!("tls/encrypted.key"))],
            "key: contains a key with a passphrase",
        ),
        ([("certificate", &*key), ("key", &*key)], "certificate: contains no certificate"),
        ([("ca", MARKER), ("key", "")], "ca: contains no certificate"),
        ([("ca", &ca[..ca.len() / 2]), ("key", "")], "ca: contains a truncated or corrupt certificate"),
    ] {
        // Invalid settings are not the target's fault, and nothing is dialled.
        for (reach, what) in [(server, "echo ca identity"), (nobody, "status ca identity")] {
            let told = ask(&check, reach, what, &secrets).await;
            assert!(told.starts_with(wrong) && !told.contains(MARKER), "{told}");
        }
    }
}

pub async fn takes_keys_and_certificates_as_people_have_them(stage: &Stage) {
    let check = stage.check("speaks_tls").await;
    // Self-signed and marked as a CA.
    let server = Server::default().start(&[RSA, RSA_KEY].map(str::to_owned)).await;
    assert_eq!(ask(&check, server, "echo name=muster.test ca", &[("ca", RSA)]).await, ": ping");
    let in_a_variable = RSA.replace('\n', "\\n");
    assert_eq!(ask(&check, server, "echo name=muster.test ca", &[("ca", &in_a_variable)]).await, ": ping");
    let wrong = ask(&check, server, "echo ca", &[("ca", RSA)]).await;
    assert!(wrong.contains("not for \"127.0.0.1\", but for muster.test"), "{wrong}");
    let indented = EC_BOTH.replace('\n', "\n    ");
    for shown in [[("certificate", RSA), ("key", RSA_KEY)], [("certificate", &indented), ("key", "")]] {
        let what = "echo any-certificate identity";
        assert_eq!(ask(&check, server, what, &shown).await, ": ping");
    }
    let old = crate::traps::tls_echo_as(include_bytes!("tls/version-1.pem")).await;
    let told = ask(&check, old, "echo ca", &[("ca", include_str!("tls/version-1.pem"))]).await;
    assert!(told.contains("Tls"), "{told}");
}

pub async fn agrees_on_a_protocol(stage: &Stage) {
    let check = stage.check("speaks_tls").await;
    let own = Authority::new().issue(&["127.0.0.1"], |_| ());
    for (speaks, wanted, agreed) in [
        (&["h2", "http/1.1"][..], "protocols=h2", "h2: ping"),
        (&["http/1.1"], "protocols=h2,http/1.1", "http/1.1: ping"),
        (&[], "protocols=h2", ": ping"),
        (&["h2"], "", ": ping"),
    ] {
        let server = Server { protocols: speaks, ..Server::default() }.start(&own).await;
        assert_eq!(ask(&check, server, &format!("echo any-certificate {wanted}"), &[]).await, agreed);
    }
    let server = Server { protocols: &["http/1.1"], ..Server::default() }.start(&own).await;
    let none = ask(&check, server, "echo any-certificate protocols=h2,h3", &[]).await;
    assert!(none.contains("supports none of these protocols: h2, h3"), "{none}");
    assert_eq!(ask(&check, server, "status any-certificate protocols=h2", &[]).await, "200");
}

pub async fn gets_no_less_than_it_wishes(stage: &Stage) {
    let place = crate::support::answering(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n".to_vec()).await;
    let check = stage
        .check_with("speaks_tls", |manifest| {
            manifest.grants.fetch = vec!["url".into()];
        })
        .await;
    let url = format!("http://{place}/");
    let told = ask(&check, place, "elsewhere", &[("url", &url)]).await;
    assert!(told.contains("must begin with https://"), "{told}");
    for what in ["status", "echo"] {
        let told = ask(&check, place, what, &[]).await;
        assert!(told.contains("does not use TLS on this port"), "{told}");
    }
}

pub async fn is_begun_by_the_host_when_it_is_pure(stage: &Stage) {
    let pure = |manifest: &mut Manifest| manifest.instances.pure = true;
    let check = stage.check_with("speaks_tls", pure).await;
    let authority = Authority::new();
    let ca = authority.pem();
    let own = authority.issue(&["127.0.0.1"], |_| ());
    let server = Server { protocols: &["h2", "http/1.1"], ..Server::default() }.start(&own).await;
    let plain = silent().await;
    for _ in 0..4 {
        assert_eq!(ask(&check, server, "echo ca protocols=h2", &[("ca", &ca)]).await, "h2: ping");
        assert_eq!(ask(&check, server, "status ca", &[("ca", &ca)]).await, "200");
        let refused = ask(&check, closed().await, "status ca", &[("ca", &ca)]).await;
        assert!(refused.contains("Refused"), "{refused}");
    }
    // The host waits in the handshake, without an instance.
    let hung = CheckCall { deadline: DEADLINE, ..question(plain, "echo ca protocols=h2", &[("ca", &ca)]) };
    assert_eq!(check.check(hung).await.result.unwrap().code, "timed-out");
}

pub async fn leaves_a_trace_without_what_it_used(stage: &Stage) {
    let check = stage.check_with("speaks_tls", seal).await;
    let authority = Authority::new();
    let (ca, [own, key]) = (authority.pem(), authority.issue(&["127.0.0.1"], |_| ()));
    let server = Server { clients: Some(&authority), ..Server::default() };
    let server = server.start(&[own.clone(), key.clone()]).await;
    let secrets = [("ca", &*ca), ("certificate", &*own), ("key", &*key)];
    for (what, step, message) in
        [("echo ca identity", "dial.secure", ": ping"), ("status ca identity", "fetch.send", "200")]
    {
        let asked = question(server, what, &secrets);
        let trial = stage.host.record("guest", LiveCall::Check(asked.clone()), false).await.unwrap();
        let text = trial.trace.to_text();
        assert!(text.contains(step) && text.contains(message), "{text}");
        let lines = [&ca, &own, &key].into_iter().flat_map(|pem| pem.lines());
        let shown =
            lines.filter(|line| line.len() > 20 && !line.starts_with('-')).find(|line| text.contains(*line));
        assert_eq!((shown, text.contains(MARKER), trial.shows_secret), (None, false, false), "{text}");
        let again = stage.host.replay("guest", &trial.trace).await.unwrap();
        assert_eq!(again.diverged, None);
        let traced = check.check(CheckCall { trace: true, ..asked }).await;
        assert!(traced.trace.iter().any(|call| call.call == step), "{:?}", traced.trace);
    }
}
