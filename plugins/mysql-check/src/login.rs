//! Connection phase: handshake, TLS and authentication.

use crate::auth::{AuthMethod, Authenticator, NONCE_LEN};
use crate::error::MySqlError;
use crate::options::{CheckOptions, TlsMode, VerdictMode};
use crate::query::{Session, parse_error};
use crate::wire::{PacketCursor, PacketStream};
use muster_sdk::health_check::{Connection, Duration, Net};
use mysql_common::constants::CapabilityFlags;
use mysql_common::packets::{AuthPlugin, HandshakeResponse, SslRequest};
use mysql_common::proto::MySerialize;

/// Maximum packet size advertised to the server, in bytes.
const MAX_PACKET_BYTES: u32 = 1 << 20;
/// `utf8mb4_general_ci`, available on every supported server.
const CHARACTER_SET: u8 = 45;
/// Maximum number of server packets during authentication.
const MAX_AUTH_ROUNDS: usize = 8;

/// Result of connecting and logging in.
pub(crate) struct LoginResult<C> {
    pub(crate) session: Result<Session<C>, MySqlError>,
    /// The TLS error, if the login fell back to plaintext.
    pub(crate) tls_failed: Option<String>,
}

/// Connects and logs in. If TLS is only preferred and fails, as with servers that have only obsolete
/// versions, retries on a plaintext connection.
pub(crate) fn open<N: Net>(options: &CheckOptions<'_>, net: &N) -> LoginResult<N::Connection> {
    let mut session = try_login(options, net);
    let failed = session.as_ref().err().and_then(MySqlError::tls_failure).map(str::to_owned);
    let tls_failed = failed.filter(|_| options.tls == TlsMode::Preferred);
    if tls_failed.is_some() {
        session = try_login(&CheckOptions { tls: TlsMode::Disabled, ..*options }, net);
    }
    LoginResult { session: session.map_err(MySqlError::into_login_error), tls_failed }
}

fn try_login<N: Net>(options: &CheckOptions<'_>, net: &N) -> Result<Session<N::Connection>, MySqlError> {
    let mut wire = PacketStream::new(net.connect(connect_timeout(options, net))?);
    let greeting = ServerGreeting::parse(wire.receive()?)?;
    let capabilities = capabilities(&greeting, options)?;
    let encrypted = capabilities.contains(CapabilityFlags::CLIENT_SSL);
    if encrypted {
        let mut request = Vec::new();
        SslRequest::new(capabilities, MAX_PACKET_BYTES, CHARACTER_SET).serialize(&mut request);
        wire.send(&request)?;
        wire.start_tls(options.verify)?;
    }
    let mut authenticator = Authenticator::new(*options, encrypted, greeting.method, greeting.nonce);
    let auth_response = authenticator.initial_response()?;
    wire.send(&handshake_response(options.user, capabilities, &authenticator, auth_response))?;
    authenticate(&mut wire, &mut authenticator)?;
    Ok(Session::from_wire(wire))
}

/// Returns the connect timeout. In `nacos` mode a connect timeout fails the instance immediately, so it must
/// expire shortly before the host's deadline. Source: Nacos `MysqlHealthCheckProcessor.CONNECT_TIMEOUT_MS`.
fn connect_timeout(options: &CheckOptions<'_>, net: &impl Net) -> Option<Duration> {
    const NACOS_CONNECT_TIMEOUT: Duration = Duration::from_millis(500);
    const DEADLINE_MARGIN: Duration = Duration::from_millis(20);
    match (options.connect_timeout, options.mode) {
        (Some(time), _) => Some(time),
        (None, VerdictMode::Master | VerdictMode::Any) => None,
        (None, VerdictMode::Nacos) => {
            Some(NACOS_CONNECT_TIMEOUT.min(net.remaining().saturating_sub(DEADLINE_MARGIN)))
        }
    }
}

/// Negotiates the capability flags.
fn capabilities(
    greeting: &ServerGreeting,
    options: &CheckOptions<'_>,
) -> Result<CapabilityFlags, MySqlError> {
    let required = CapabilityFlags::CLIENT_PROTOCOL_41 | CapabilityFlags::CLIENT_SECURE_CONNECTION;
    if !greeting.capabilities.contains(required) {
        return Err(MySqlError::Protocol("the server is older than 4.1"));
    }
    let desired = required
        | CapabilityFlags::CLIENT_LONG_PASSWORD
        | CapabilityFlags::CLIENT_LONG_FLAG
        | CapabilityFlags::CLIENT_TRANSACTIONS
        | CapabilityFlags::CLIENT_MULTI_RESULTS
        | CapabilityFlags::CLIENT_PLUGIN_AUTH
        | CapabilityFlags::CLIENT_PLUGIN_AUTH_LENENC_CLIENT_DATA;
    let tls = match (options.tls, greeting.capabilities.contains(CapabilityFlags::CLIENT_SSL)) {
        (TlsMode::Required, false) => return Err(MySqlError::NoTls),
        (TlsMode::Preferred | TlsMode::Required, true) => CapabilityFlags::CLIENT_SSL,
        (TlsMode::Disabled, _) | (TlsMode::Preferred, false) => CapabilityFlags::empty(),
    };
    Ok((desired & greeting.capabilities) | tls)
}

fn handshake_response(
    user: &str,
    capabilities: CapabilityFlags,
    authenticator: &Authenticator<'_>,
    auth_response: Vec<u8>,
) -> Vec<u8> {
    let plugin = capabilities
        .contains(CapabilityFlags::CLIENT_PLUGIN_AUTH)
        .then(|| AuthPlugin::from_bytes(authenticator.method().name()));
    let packet = HandshakeResponse::new(
        Some(auth_response),
        (5, 7, 0), // only selects utf8mb4
        Some(user.as_bytes()),
        None::<Vec<u8>>,
        plugin,
        capabilities,
        None,
        MAX_PACKET_BYTES,
    );
    let mut payload = Vec::with_capacity(128);
    packet.serialize(&mut payload);
    payload
}

/// Responds to authentication packets until the server accepts or rejects the login.
fn authenticate<C: Connection>(
    wire: &mut PacketStream<C>,
    authenticator: &mut Authenticator<'_>,
) -> Result<(), MySqlError> {
    for _ in 0..MAX_AUTH_ROUNDS {
        let packet = wire.receive()?;
        match packet.split_first() {
            Some((0x00, _)) => return Ok(()),
            Some((0xff, _)) => return Err(parse_error(packet)),
            Some((0xfe, [])) => return Err(MySqlError::UnknownAuth("mysql_old_password".to_owned())),
            Some((0xfe, rest)) => {
                let mut cursor = PacketCursor::new(rest);
                let name = cursor
                    .until_nul()
                    .ok_or(MySqlError::Protocol("authentication switch request without a method name"))?;
                let auth_response = authenticator.switch(AuthMethod::from_name(name), cursor.rest())?;
                wire.send(&auth_response)?;
            }
            Some((0x01, rest)) => {
                if let Some(auth_response) = authenticator.handle_more_data(rest)? {
                    wire.send(&auth_response)?;
                }
            }
            _ => return Err(MySqlError::Protocol("unexpected packet during authentication")),
        }
    }
    Err(MySqlError::Protocol("too many authentication rounds"))
}

/// The server's first packet.
struct ServerGreeting {
    capabilities: CapabilityFlags,
    nonce: [u8; NONCE_LEN],
    method: AuthMethod,
}

impl ServerGreeting {
    fn parse(packet: &[u8]) -> Result<Self, MySqlError> {
        match packet.first() {
            Some(0xff) => Err(parse_error(packet)),
            Some(10) => {
                Self::parse_v10(&packet[1..]).ok_or(MySqlError::Protocol("the greeting is too short"))
            }
            _ => Err(MySqlError::Protocol("the response is not a MySQL greeting")),
        }
    }

    /// Source: "Protocol::HandshakeV10" of MySQL's internals documentation.
    fn parse_v10(bytes: &[u8]) -> Option<Self> {
        let mut cursor = PacketCursor::new(bytes);
        cursor.until_nul()?; // version
        cursor.take(4)?; // connection id
        let first = cursor.take(8)?;
        cursor.take(1)?; // filler
        let low = cursor.u16()?;
        cursor.take(3)?; // character set and status
        let high = cursor.u16()?;
        let challenge_len = usize::from(cursor.byte()?);
        cursor.take(10)?;
        let second = cursor.take(challenge_len.saturating_sub(8).max(13))?;
        let bits = u32::from(high) << 16 | u32::from(low);
        let name = cursor.until_nul().unwrap_or_else(|| cursor.rest()); // some servers omit the NUL
        Some(Self {
            capabilities: CapabilityFlags::from_bits_truncate(bits),
            nonce: [first, second.get(..NONCE_LEN - 8)?].concat().try_into().ok()?,
            method: if name.is_empty() { AuthMethod::Native } else { AuthMethod::from_name(name) },
        })
    }
}
