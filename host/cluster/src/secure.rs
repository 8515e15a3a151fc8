//! An authenticated, encrypted stream between two nodes.
//!
//! Wire format: each side sends a preamble (`MUSTER`, 0, protocol version). The two handshake messages
//! follow, carrying the identities, then encrypted chunks. Everything after the preamble has a 2-byte
//! big-endian length prefix.
//!
//! A responder that has another secret sends its [`QuorumHistory`] instead of its handshake message, in one
//! byte of plain text. That tells no more than its readiness does.

use muster_base::secret::{Secret, is_well_known};
use muster_core::cluster::fitness::QuorumHistory;
use muster_core::cluster::sole_voter::Contender;
use muster_raft::{FormerGroup, IdentityClaim, RaftGroupId};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use snow::{Builder, HandshakeState, StatelessTransportState};
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};

/// Handshake pattern and primitives. See <https://noiseprotocol.org/noise.html>, section 9.
const NOISE_PARAMS: &str = "Noise_NNpsk0_25519_ChaChaPoly_SHA256";
/// First bytes of every connection; the last one is the protocol version.
const PREAMBLE: [u8; 8] = [b'M', b'U', b'S', b'T', b'E', b'R', 0, 1];
/// Maximum size of a Noise message.
const MAX_CHUNK_BYTES: usize = 65_535;
/// Bytes added to each chunk: the authentication tag and the continuation flag.
const CHUNK_OVERHEAD: usize = 16 + 1;
/// Minimum length of the shared secret. A shorter one could be brute-forced from a recorded handshake.
const MIN_SECRET_BYTES: usize = 16;
/// Maximum size of a reassembled message.
const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// Error returned for an insecure shared secret. Names the setting.
#[derive(Debug, thiserror::Error)]
pub enum WeakSecret {
    /// The secret is short enough to guess.
    #[error(
        "{0}: must have at least {MIN_SECRET_BYTES} characters; generate one with `openssl rand -base64 32`"
    )]
    Short(&'static str),
    /// The secret is a published example.
    #[error("{0}: this value is a published example; generate a new one with `openssl rand -base64 32`")]
    Sample(&'static str),
}

/// The key derived from one secret.
pub(super) type Key = [u8; 32];

/// The pre-shared keys of all sessions: that of the secret, and during a rotation that of the previous one.
#[derive(Clone)]
pub struct Psk(Arc<[Key]>);

impl std::fmt::Debug for Psk {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Psk(hidden)")
    }
}

impl Psk {
    /// Derives the keys from the shared secrets.
    ///
    /// # Errors
    /// See [`WeakSecret`].
    pub fn new(secret: &Secret, previous: Option<&Secret>) -> Result<Self, WeakSecret> {
        let previous = previous.map(|previous| derive_key("cluster.previous-secret", previous));
        let keys = std::iter::once(derive_key("cluster.secret", secret)).chain(previous);
        keys.collect::<Result<_, _>>().map(Self)
    }

    /// Returns all keys with their positions, beginning at position `first`.
    pub(super) fn keys_from(&self, first: usize) -> impl Iterator<Item = (usize, &Key)> {
        self.0.iter().enumerate().cycle().skip(first).take(self.0.len())
    }
}

fn derive_key(setting: &'static str, secret: &Secret) -> Result<Key, WeakSecret> {
    let text = secret.reveal();
    if text.len() < MIN_SECRET_BYTES {
        return Err(WeakSecret::Short(setting));
    }
    if is_well_known(text) {
        return Err(WeakSecret::Sample(setting));
    }
    Ok(Sha256::new().chain_update(b"muster member link\0").chain_update(text).finalize().into())
}

/// The identity that each side sends in the handshake.
///
/// The defaults let this node read the hello of any release, and so report why it refuses an old one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PeerHello {
    /// Member id.
    pub(super) id: u64,
    /// Random number that changes at every start.
    #[serde(rename = "life")]
    pub(super) incarnation: u64,
    /// Its `ip:port` in the member list.
    pub(super) address: String,
    /// Identifies whose data directory it has, and since when. `None` from release 0.1.0, which is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) claim: Option<IdentityClaim>,
    /// Decides which of two members of different Raft groups withdraws.
    #[serde(default)]
    #[serde(rename = "standing")]
    pub(super) quorum_history: QuorumHistory,
    /// Whether it started its group without data.
    #[serde(default)]
    pub(super) is_founder: bool,
    /// Present if it is the only voter of its group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) sole_voter: Option<Contender>,
    /// Whether it is a sole voter that admits no node yet.
    #[serde(default)]
    pub(super) awaits_members: bool,
    /// Whether it dials an address that its lookup does not name.
    #[serde(default)]
    pub(super) is_unlisted_dial: bool,
    /// Whether it only checks which node has the address, and closes the connection after the handshake.
    #[serde(default)]
    pub(super) is_address_check: bool,
    /// The groups that recoveries have given up for its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) former_groups: Vec<FormerGroup>,
    /// Whether it knows that a recovery has given up its group.
    #[serde(default)]
    pub(super) is_given_up: bool,
}

impl PeerHello {
    pub(super) fn group(&self) -> Option<RaftGroupId> {
        self.claim.as_ref()?.group
    }
}

/// Error returned when the handshake fails.
#[derive(Debug, thiserror::Error)]
pub(super) enum HandshakeError {
    #[error("{0}")]
    Io(#[from] io::Error),
    #[error("the peer is not a member port, or does not speak protocol version {}", PREAMBLE[7])]
    Preamble,
    #[error("the peer does not have the same cluster.secret")]
    Secret(QuorumHistory),
    #[error("invalid hello from the peer: {0}")]
    PeerHello(serde_json::Error),
    #[error("noise: {0}")]
    Noise(snow::Error),
}

/// Performs the handshake on an outbound connection.
pub(super) async fn initiate(
    mut stream: TcpStream,
    key: &Key,
    own_hello: &PeerHello,
) -> Result<(PeerHello, SessionReader, SessionWriter), HandshakeError> {
    let mut noise = handshake_state(key, true)?;
    let mut buffer = vec![0; MAX_CHUNK_BYTES];
    let hello = serde_json::to_vec(own_hello).map_err(HandshakeError::PeerHello)?;
    let length = noise.write_message(&hello, &mut buffer).map_err(HandshakeError::Noise)?;
    stream.write_all(&PREAMBLE).await?;
    write_chunk(&mut stream, &buffer[..length]).await?;
    read_preamble(&mut stream).await?;
    // A peer that cannot decrypt the hello may close the connection without a response.
    let response = read_chunk(&mut stream, &mut buffer).await.map_err(|error| match error.kind() {
        io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset => {
            HandshakeError::Secret(QuorumHistory::default())
        }
        _ => HandshakeError::Io(error),
    })?;
    finish(stream, noise, &response)
}

/// Performs the handshake on an inbound connection, with whichever key the peer uses.
pub(super) async fn respond(
    mut stream: TcpStream,
    psk: &Psk,
    own_hello: &PeerHello,
) -> Result<(PeerHello, SessionReader, SessionWriter), HandshakeError> {
    let mut buffer = vec![0; MAX_CHUNK_BYTES];
    read_preamble(&mut stream).await?;
    stream.write_all(&PREAMBLE).await?;
    let first = read_chunk(&mut stream, &mut buffer).await?;
    let mut payload = vec![0; MAX_CHUNK_BYTES];
    let Some((mut noise, length)) = read_first_message(psk, &first, &mut payload)? else {
        write_chunk(&mut stream, &[own_hello.quorum_history as u8]).await?;
        return Err(HandshakeError::Secret(QuorumHistory::Unproven));
    };
    let hello: PeerHello = serde_json::from_slice(&payload[..length]).map_err(HandshakeError::PeerHello)?;
    let own_hello = serde_json::to_vec(own_hello).map_err(HandshakeError::PeerHello)?;
    let length = noise.write_message(&own_hello, &mut buffer).map_err(HandshakeError::Noise)?;
    write_chunk(&mut stream, &buffer[..length]).await?;
    let (reader, writer) = split_session(stream, noise)?;
    Ok((hello, reader, writer))
}

/// Decrypts the initiator's message into `payload`. Returns the state of the key that fits, and the length.
fn read_first_message(
    psk: &Psk,
    message: &[u8],
    payload: &mut [u8],
) -> Result<Option<(HandshakeState, usize)>, HandshakeError> {
    for key in psk.0.iter() {
        let mut noise = handshake_state(key, false)?;
        if let Ok(length) = noise.read_message(message, payload) {
            return Ok(Some((noise, length)));
        }
    }
    Ok(None)
}

fn handshake_state(key: &Key, initiator: bool) -> Result<HandshakeState, HandshakeError> {
    let build = || {
        let builder = Builder::new(NOISE_PARAMS.parse()?).prologue(&PREAMBLE)?.psk(0, key)?;
        if initiator { builder.build_initiator() } else { builder.build_responder() }
    };
    build().map_err(HandshakeError::Noise)
}

async fn read_preamble(stream: &mut TcpStream) -> Result<(), HandshakeError> {
    let mut preamble = [0; PREAMBLE.len()];
    stream.read_exact(&mut preamble).await?;
    if preamble == PREAMBLE { Ok(()) } else { Err(HandshakeError::Preamble) }
}

fn finish(
    stream: TcpStream,
    mut noise: HandshakeState,
    response: &[u8],
) -> Result<(PeerHello, SessionReader, SessionWriter), HandshakeError> {
    let mut payload = vec![0; MAX_CHUNK_BYTES];
    let length = noise.read_message(response, &mut payload).map_err(|_| {
        let stated =
            [QuorumHistory::Proven, QuorumHistory::Fit].into_iter().find(|one| response == [*one as u8]);
        HandshakeError::Secret(stated.unwrap_or(QuorumHistory::Unproven))
    })?;
    let hello = serde_json::from_slice(&payload[..length]).map_err(HandshakeError::PeerHello)?;
    let (reader, writer) = split_session(stream, noise)?;
    Ok((hello, reader, writer))
}

fn split_session(
    stream: TcpStream,
    noise: HandshakeState,
) -> Result<(SessionReader, SessionWriter), HandshakeError> {
    let noise = Arc::new(noise.into_stateless_transport_mode().map_err(HandshakeError::Noise)?);
    let (read, write) = stream.into_split();
    let read = BufReader::with_capacity(MAX_CHUNK_BYTES, read);
    let write = BufWriter::with_capacity(MAX_CHUNK_BYTES, write);
    let reader =
        SessionReader { stream: read, noise: noise.clone(), nonce: 0, buffer: vec![0; MAX_CHUNK_BYTES] };
    Ok((reader, SessionWriter { stream: write, noise, nonce: 0, buffer: vec![0; MAX_CHUNK_BYTES] }))
}

async fn write_chunk(stream: &mut (impl AsyncWriteExt + Unpin), chunk: &[u8]) -> io::Result<()> {
    let length = u16::try_from(chunk.len()).map_err(io::Error::other)?;
    stream.write_all(&length.to_be_bytes()).await?;
    stream.write_all(chunk).await
}

async fn read_chunk(stream: &mut (impl AsyncReadExt + Unpin), buffer: &mut [u8]) -> io::Result<Vec<u8>> {
    let length = usize::from(stream.read_u16().await?);
    stream.read_exact(&mut buffer[..length]).await?;
    Ok(buffer[..length].to_vec())
}

/// The receiving half of a session.
pub(super) struct SessionReader {
    stream: BufReader<OwnedReadHalf>,
    noise: Arc<StatelessTransportState>,
    nonce: u64,
    buffer: Vec<u8>,
}

impl SessionReader {
    /// Reads the next message.
    pub(super) async fn read(&mut self) -> io::Result<Vec<u8>> {
        let mut message = Vec::new();
        loop {
            let encrypted = read_chunk(&mut self.stream, &mut self.buffer).await?;
            let decrypted = self.noise.read_message(self.nonce, &encrypted, &mut self.buffer);
            let length = decrypted.map_err(|_| invalid("chunk failed authentication"))?;
            self.nonce += 1;
            let [more, content @ ..] = &self.buffer[..length] else { return Err(invalid("empty chunk")) };
            if message.len() + content.len() > MAX_MESSAGE_BYTES {
                return Err(invalid("message is too large"));
            }
            message.extend_from_slice(content);
            if *more == 0 {
                return Ok(message);
            }
        }
    }
}

/// The sending half of a session.
pub(super) struct SessionWriter {
    stream: BufWriter<OwnedWriteHalf>,
    noise: Arc<StatelessTransportState>,
    nonce: u64,
    buffer: Vec<u8>,
}

impl SessionWriter {
    /// Sends one message.
    pub(super) async fn write(&mut self, message: &[u8]) -> io::Result<()> {
        self.feed(message).await?;
        self.flush().await
    }

    /// Sends the buffered messages.
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        self.stream.flush().await
    }

    /// Buffers one message. It may not leave before [`SessionWriter::flush`].
    pub(super) async fn feed(&mut self, message: &[u8]) -> io::Result<()> {
        if message.len() > MAX_MESSAGE_BYTES {
            return Err(invalid("message is too large"));
        }
        let mut parts = message.chunks(MAX_CHUNK_BYTES - CHUNK_OVERHEAD).peekable();
        let mut plain = Vec::with_capacity(message.len().min(MAX_CHUNK_BYTES) + 1);
        while let Some(part) = parts.next() {
            plain.clear();
            plain.push(u8::from(parts.peek().is_some()));
            plain.extend_from_slice(part);
            let encrypted = self.noise.write_message(self.nonce, &plain, &mut self.buffer);
            let length = encrypted.map_err(io::Error::other)?;
            self.nonce += 1;
            write_chunk(&mut self.stream, &self.buffer[..length]).await?;
        }
        Ok(())
    }
}

fn invalid(text: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, text)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    fn psk(text: &str) -> Psk {
        Psk::new(&Secret::new(text), None).unwrap()
    }

    fn hello(id: u64) -> PeerHello {
        PeerHello {
            id,
            incarnation: id * 7,
            address: format!("10.0.0.{id}:8848"),
            claim: None,
            quorum_history: QuorumHistory::Proven,
            is_founder: false,
            sole_voter: None,
            awaits_members: false,
            is_unlisted_dial: false,
            is_address_check: false,
            former_groups: Vec::new(),
            is_given_up: false,
        }
    }

    type Session = Result<(PeerHello, SessionReader, SessionWriter), HandshakeError>;

    async fn pair(first: &str, other: &str) -> (Session, Session) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (first, other) = (psk(first), psk(other));
        let (own_hello, peer_hello) = (hello(1), hello(2));
        tokio::join!(
            async { initiate(TcpStream::connect(address).await.unwrap(), &first.0[0], &own_hello).await },
            async { respond(listener.accept().await.unwrap().0, &other, &peer_hello).await },
        )
    }

    #[tokio::test]
    async fn nodes_with_the_same_secret_exchange_messages() {
        let (first, other) = pair("a secret of some length", "a secret of some length").await;
        let (responder, mut reader, _writer) = first.unwrap();
        let (initiator, _reader, mut writer) = other.unwrap();
        assert_eq!((responder, initiator), (hello(2), hello(1)));
        let large: Vec<u8> = (0..1_000_000_u32).map(|n| n.to_le_bytes()[0]).collect();
        for message in [
            b"x".to_vec(),
            large,
            vec![7; MAX_CHUNK_BYTES - CHUNK_OVERHEAD],
            vec![7; MAX_CHUNK_BYTES - CHUNK_OVERHEAD + 1],
        ] {
            let (sent, read) = tokio::join!(writer.write(&message), reader.read());
            sent.unwrap();
            assert_eq!(read.unwrap(), message);
        }
    }

    #[tokio::test]
    async fn different_secrets_fail_on_both_sides() {
        let (first, other) = pair("a secret of some length", "another one of some length").await;
        assert!(matches!(first.err().unwrap(), HandshakeError::Secret(QuorumHistory::Proven)));
        assert!(matches!(other.err().unwrap(), HandshakeError::Secret(_)));
    }

    #[tokio::test]
    async fn wrong_preamble_is_refused_without_a_response() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        client.write_all(b"GET / HTTP/1.1\r\nhost: n\r\n\r\n").await.unwrap();
        let stream = listener.accept().await.unwrap().0;
        let refused = respond(stream, &psk("a secret of some length"), &hello(1)).await;
        assert!(matches!(refused.err().unwrap(), HandshakeError::Preamble));
        let mut response = Vec::new();
        let _ = client.read_to_end(&mut response).await;
        assert!(response.is_empty());
    }

    #[tokio::test]
    async fn tampered_chunk_ends_the_session() {
        let (first, other) = pair("a secret of some length", "a secret of some length").await;
        let (_, mut reader, _writer) = first.unwrap();
        let (_, _reader, mut writer) = other.unwrap();
        write_chunk(writer.stream.get_mut(), &[9; 40]).await.unwrap();
        assert_eq!(reader.read().await.unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    #[test]
    fn short_secret_is_rejected() {
        let (short, long) = (Secret::new("short"), Secret::new("a secret of some length"));
        let error = |secret, previous| Psk::new(secret, previous).unwrap_err().to_string();
        assert!(error(&short, None).starts_with("cluster.secret: must have"));
        assert!(error(&long, Some(&short)).starts_with("cluster.previous-secret: must have"));
        assert_eq!(format!("{:?}", psk("a secret of some length")), "Psk(hidden)");
    }
}
