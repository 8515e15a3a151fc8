//! Follows the client certificate through one connection, to tell whether a failure is due to it.

use crate::own_trouble::OwnTrouble;
use muster_base::date::format_utc;
use muster_core::Millis;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::sign::CertifiedKey;
use rustls::{AlertDescription as Alert, Error, SignatureScheme};
use std::cell::Cell;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;
use x509_cert::der::Decode as _;

/// nginx completes the handshake with any certificate, and then sends an error page with this title.
const NGINX_REJECTION: &[u8] = b"<title>400 The SSL certificate error</title>";
/// Number of bytes of a response that are searched for it.
const MAX_INSPECTED_BYTES: usize = 1 << 10;
/// The statuses with which HTTP servers refuse a certificate after the handshake.
const REJECTION_STATUSES: [u16; 5] = [400, 401, 403, 495, 496];

tokio::task_local! {
    /// The identity of the running handshake. A cached configuration has one resolver for all connections.
    static HANDSHAKE: Arc<ClientIdentity>;
    /// Whether the server of the running handshake has asked for a certificate, even if there is none.
    static IS_REQUESTED: Cell<bool>;
}

/// The period in which all certificates of a chain are valid, in Unix time.
#[derive(Clone, Copy)]
pub(super) struct Validity {
    not_before: Millis,
    not_after: Millis,
}

impl Validity {
    pub(super) fn of(chain: &[CertificateDer<'_>]) -> Option<Self> {
        let millis = |time: x509_cert::time::Time| Millis::from_secs(time.to_unix_duration().as_secs());
        let parsed = chain.iter().filter_map(|der| x509_cert::Certificate::from_der(der).ok());
        let periods: Vec<_> = parsed.map(|certificate| *certificate.tbs_certificate().validity()).collect();
        Some(Self {
            not_before: periods.iter().map(|period| millis(period.not_before)).max()?,
            not_after: periods.iter().map(|period| millis(period.not_after)).min()?,
        })
    }

    /// Says why the chain is not valid now.
    fn problem(self) -> Option<String> {
        let now = Millis::from_secs(UnixTime::now().as_secs());
        let date = |time| format_utc(time, "%F %T UTC");
        if now >= self.not_after {
            return Some(format!("expired at {}; replace it", date(self.not_after)));
        }
        (now < self.not_before).then(|| format!("is not valid before {}", date(self.not_before)))
    }
}

/// The client certificate of one connection.
pub(crate) struct ClientIdentity {
    setting: String,
    validity: Option<Validity>,
    /// Whether the server may have the certificate. If not, it cannot be the cause of anything.
    is_presented: AtomicBool,
    /// Whether the server has responded after the handshake.
    is_answered: AtomicBool,
    /// Set if it was not valid when the server asked for it in this handshake.
    invalidity: OnceLock<String>,
    rejection: OnceLock<String>,
}

impl ClientIdentity {
    pub(super) fn new(setting: String, validity: Option<Validity>) -> Arc<Self> {
        Arc::new(Self {
            setting,
            validity,
            is_presented: false.into(),
            is_answered: false.into(),
            invalidity: OnceLock::new(),
            rejection: OnceLock::new(),
        })
    }

    pub(crate) fn not_after(&self) -> Option<Millis> {
        self.validity.map(|validity| validity.not_after)
    }

    /// Returns why the server has refused the certificate. Until the server responds, an invalid one needs no
    /// evidence of a rejection, because many servers just close the connection.
    pub(crate) fn trouble(&self) -> Option<OwnTrouble> {
        if self.is_answered.load(Ordering::Relaxed) && self.rejection.get().is_none() {
            return None;
        }
        let setting = &self.setting;
        let describe =
            |problem: &String| format!("the client certificate in the setting {setting:?} {problem}");
        let invalid = self.invalidity.get().map(describe).map(OwnTrouble::Certificate);
        invalid.or_else(|| self.rejection.get().map(describe).map(OwnTrouble::RejectedCertificate))
    }

    pub(super) async fn observe_handshake(
        self: &Arc<Self>,
        handshake: impl Future<Output = io::Result<TlsStream<TcpStream>>>,
    ) -> io::Result<TlsStream<TcpStream>> {
        let result = HANDSHAKE.scope(Arc::clone(self), handshake).await;
        match result.as_ref().err().and_then(|error| error.get_ref()?.downcast_ref()) {
            Some(Error::AlertReceived(alert)) => self.observe_alert(*alert),
            // This side ended the handshake, for example because of the server's own certificate.
            Some(_) => return result,
            None => {}
        }
        if self.is_presented.load(Ordering::Relaxed)
            && let Some(problem) = self.validity.and_then(Validity::problem)
        {
            self.invalidity.get_or_init(|| problem);
        }
        result
    }

    /// Looks for an alert on a connection that has failed. With TLS 1.3 a rejection follows the handshake,
    /// so a write can fail while the alert is still unread.
    pub(crate) fn observe_failure(&self, stream: &mut TlsStream<TcpStream>) {
        let (tcp, session) = stream.get_mut();
        // If nothing can be read, the session still has its earlier error.
        let _ = session.read_tls(&mut NonBlockingReader(tcp));
        if let Err(Error::AlertReceived(alert)) = session.process_new_packets() {
            self.observe_alert(alert);
        }
    }

    /// Observes bytes of an unknown protocol.
    pub(crate) fn observe_data(&self, bytes: &[u8]) {
        self.is_answered.store(true, Ordering::Relaxed);
        self.observe_error_page(bytes);
    }

    pub(crate) fn observe_status(&self, status: u16) {
        self.is_answered.store(!REJECTION_STATUSES.contains(&status), Ordering::Relaxed);
    }

    pub(crate) fn observe_error_page(&self, bytes: &[u8]) {
        let start = &bytes[..bytes.len().min(MAX_INSPECTED_BYTES)];
        if start.windows(NGINX_REJECTION.len()).any(|window| window == NGINX_REJECTION) {
            self.note_rejection("status 400");
        }
    }

    fn observe_alert(&self, alert: Alert) {
        if is_rejection(alert) || matches!(alert, Alert::CertificateRequired | Alert::HandshakeFailure) {
            self.note_rejection(&format!("{alert:?}"));
        }
    }

    fn note_rejection(&self, evidence: &str) {
        if self.is_presented.load(Ordering::Relaxed) {
            self.rejection.get_or_init(|| format!("was rejected by the server: {evidence}"));
        }
    }
}

/// Returns whether a server sends `alert` to reject a client certificate.
pub(super) const fn is_rejection(alert: Alert) -> bool {
    matches!(
        alert,
        Alert::BadCertificate
            | Alert::UnsupportedCertificate
            | Alert::CertificateRevoked
            | Alert::CertificateExpired
            | Alert::CertificateUnknown
            | Alert::UnknownCA
            | Alert::AccessDenied
            | Alert::DecryptError
    )
}

/// Runs a handshake, and also returns whether the server asked for a client certificate.
pub(super) async fn observe_request<T>(handshake: impl Future<Output = T>) -> (T, bool) {
    IS_REQUESTED.scope(Cell::new(false), async { (handshake.await, IS_REQUESTED.with(Cell::get)) }).await
}

/// Notes that a server asks for the certificate.
#[derive(Debug)]
pub(super) struct ObservedResolver(pub(super) Arc<dyn ResolvesClientCert>);

impl ResolvesClientCert for ObservedResolver {
    fn resolve(&self, issuers: &[&[u8]], schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        let _ = IS_REQUESTED.try_with(|is_requested| is_requested.set(true));
        // Without a certificate, there is no identity.
        let _ = HANDSHAKE.try_with(|identity| identity.is_presented.store(true, Ordering::Relaxed));
        self.0.resolve(issuers, schemes)
    }

    fn has_certs(&self) -> bool {
        self.0.has_certs()
    }
}

/// Reads even if tokio has not yet seen the socket become readable.
struct NonBlockingReader<'a>(&'a TcpStream);

impl io::Read for NonBlockingReader<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        Ok(rustix::io::read(self.0, buffer)?)
    }
}
