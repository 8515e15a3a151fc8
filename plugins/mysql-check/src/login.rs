//! Connection phase: handshake, TLS and authentication.

use crate::auth::{Login, Method, NONCE};
use crate::options::{Mode, Options, Tls};
use crate::query::{Session, error_of};
use crate::trouble::Trouble;
use crate::wire::{Cursor, Wire};
use muster_sdk::health_check::{Connection, Duration, Net};
use mysql_common::constants::CapabilityFlags;
use mysql_common::packets::{AuthPlugin, HandshakeResponse, SslRequest};
use mysql_common::proto::MySerialize;

/// Maximum packet size advertised to the server, in bytes.
const MAX_PACKET: u32 = 1 << 20;
/// `utf8mb4_general_ci`, available on every supported server.
const CHARACTER_SET: u8 = 45;
/// Maximum number of server packets during authentication.
const MAX_ROUNDS: usize = 8;

/// Result of connecting and logging in.
pub(crate) struct Opened<C> {
    pub(crate) session: Result<Session<C>, Trouble>,
    /// The TLS error, if the login fell back to plaintext.
    pub(crate) tls_failed: Option<String>,
}

/// Connects and logs in. If TLS is only preferred and fails, as with servers that have only obsolete
/// versions, retries on a plaintext connection.
pub(crate) fn open<N: Net>(options: &Options<'_>, net: &N) -> Opened<N::Connection> {
    let mut session = attempt(options, net);
    let failed = session.as_ref().err().and_then(Trouble::of_tls).map(str::to_owned);
    let tls_failed = failed.filter(|_| options.tls == Tls::Preferred);
    if tls_failed.is_some() {
        session = attempt(&Options { tls: Tls::Disabled, ..*options }, net);
    }
    Opened { session: session.map_err(Trouble::at_login), tls_failed }
}

fn attempt<N: Net>(options: &Options<'_>, net: &N) -> Result<Session<N::Connection>, Trouble> {
    let mut wire = Wire::new(net.connect(connect_timeout(options, net))?);
    let greeting = Greeting::parse(wire.receive()?)?;
    let capabilities = capabilities(&greeting, options)?;
    let encrypted = capabilities.contains(CapabilityFlags::CLIENT_SSL);
    if encrypted {
        let mut request = Vec::new();
        SslRequest::new(capabilities, MAX_PACKET, CHARACTER_SET).serialize(&mut request);
        wire.send(&request)?;
        wire.start_tls(options.verify)?;
    }
    let mut login = Login::new(*options, encrypted, greeting.method, greeting.nonce);
    let answer = login.first()?;
    wire.send(&response(options.user, capabilities, &login, answer))?;
    finish(&mut wire, &mut login)?;
    Ok(Session::over(wire))
}

/// Returns the connect timeout. In `nacos` mode a connect timeout fails the instance immediately, so it must
/// expire shortly before the host's deadline. Source: Nacos `MysqlHealthCheckProcessor.CONNECT_TIMEOUT_MS`.
fn connect_timeout(options: &Options<'_>, net: &impl Net) -> Option<Duration> {
    const NACOS: Duration = Duration::from_millis(500);
    const BEFORE_THE_END: Duration = Duration::from_millis(20);
    match (options.connect_timeout, options.mode) {
        (Some(time), _) => Some(time),
        (None, Mode::Master) => None,
        (None, Mode::Nacos) => Some(NACOS.min(net.remaining().saturating_sub(BEFORE_THE_END))),
    }
}

/// Negotiates the capability flags.
fn capabilities(greeting: &Greeting, options: &Options<'_>) -> Result<CapabilityFlags, Trouble> {
    let needed = CapabilityFlags::CLIENT_PROTOCOL_41 | CapabilityFlags::CLIENT_SECURE_CONNECTION;
    if !greeting.capabilities.contains(needed) {
        return Err(Trouble::Protocol("the server is older than 4.1"));
    }
    let wanted = needed
        | CapabilityFlags::CLIENT_LONG_PASSWORD
        | CapabilityFlags::CLIENT_LONG_FLAG
        | CapabilityFlags::CLIENT_TRANSACTIONS
        | CapabilityFlags::CLIENT_MULTI_RESULTS
        | CapabilityFlags::CLIENT_PLUGIN_AUTH
        | CapabilityFlags::CLIENT_PLUGIN_AUTH_LENENC_CLIENT_DATA;
    let tls = match (options.tls, greeting.capabilities.contains(CapabilityFlags::CLIENT_SSL)) {
        (Tls::Required, false) => return Err(Trouble::NoTls),
        (Tls::Preferred | Tls::Required, true) => CapabilityFlags::CLIENT_SSL,
        (Tls::Disabled, _) | (Tls::Preferred, false) => CapabilityFlags::empty(),
    };
    Ok((wanted & greeting.capabilities) | tls)
}

fn response(user: &str, capabilities: CapabilityFlags, login: &Login<'_>, answer: Vec<u8>) -> Vec<u8> {
    let plugin = capabilities
        .contains(CapabilityFlags::CLIENT_PLUGIN_AUTH)
        .then(|| AuthPlugin::from_bytes(login.method().name()));
    let packet = HandshakeResponse::new(
        Some(answer),
        (5, 7, 0), // only selects utf8mb4
        Some(user.as_bytes()),
        None::<Vec<u8>>,
        plugin,
        capabilities,
        None,
        MAX_PACKET,
    );
    let mut payload = Vec::with_capacity(128);
    packet.serialize(&mut payload);
    payload
}

/// Responds to authentication packets until the server accepts or rejects the login.
fn finish<C: Connection>(wire: &mut Wire<C>, login: &mut Login<'_>) -> Result<(), Trouble> {
    for _ in 0..MAX_ROUNDS {
        let packet = wire.receive()?;
        match packet.split_first() {
            Some((0x00, _)) => return Ok(()),
            Some((0xff, _)) => return Err(error_of(packet)),
            Some((0xfe, [])) => return Err(Trouble::UnknownAuth("mysql_old_password".to_owned())),
            Some((0xfe, rest)) => {
                let mut cursor = Cursor::new(rest);
                let name = cursor.until_zero().ok_or(Trouble::Protocol("authentication switch request without a method name"))?;
                let answer = login.switch(Method::named(name), cursor.rest())?;
                wire.send(&answer)?;
            }
            Some((0x01, rest)) => {
                if let Some(answer) = login.more(rest)? {
                    wire.send(&answer)?;
                }
            }
            _ => return Err(Trouble::Protocol("unexpected packet during authentication")),
        }
    }
    Err(Trouble::Protocol("too many authentication rounds"))
}

/// The server's first packet.
struct Greeting {
    capabilities: CapabilityFlags,
    nonce: [u8; NONCE],
    method: Method,
}

impl Greeting {
    fn parse(packet: &[u8]) -> Result<Self, Trouble> {
        match packet.first() {
            Some(0xff) => Err(error_of(packet)),
            Some(10) => Self::version_10(&packet[1..]).ok_or(Trouble::Protocol("the greeting is too short")),
            _ => Err(Trouble::Protocol("the response is not a MySQL greeting")),
        }
    }

    /// Source: "Protocol::HandshakeV10" of MySQL's internals documentation.
    fn version_10(bytes: &[u8]) -> Option<Self> {
        let mut cursor = Cursor::new(bytes);
        cursor.until_zero()?; // version
        cursor.take(4)?; // connection id
        let first = cursor.take(8)?;
        cursor.take(1)?; // filler
        let low = cursor.u16()?;
        cursor.take(3)?; // character set and status
        let high = cursor.u16()?;
        let challenge = usize::from(cursor.byte()?);
        cursor.take(10)?;
        let second = cursor.take(challenge.saturating_sub(8).max(13))?;
        let bits = u32::from(high) << 16 | u32::from(low);
        let name = cursor.until_zero().unwrap_or_else(|| cursor.rest()); // some servers omit the NUL
        Some(Self {
            capabilities: CapabilityFlags::from_bits_truncate(bits),
            nonce: [first, second.get(..NONCE - 8)?].concat().try_into().ok()?,
            method: if name.is_empty() { Method::Native } else { Method::named(name) },
        })
    }
}
