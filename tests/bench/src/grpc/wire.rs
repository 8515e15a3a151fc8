//! A minimal HTTP/2 client for gRPC, written by hand so that it costs little next to the server.
//!
//! Requests are encoded once, response headers are not decoded, and settings and pings are acknowledged.

use anyhow::Context;
use bytes::{Buf, Bytes, BytesMut};
use std::net::{Ipv4Addr, SocketAddr};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};

/// Number of received bytes after which a connection-level `WINDOW_UPDATE` is sent.
const WINDOW_UPDATE_THRESHOLD: u32 = 1 << 30;
/// The receive window: the maximum.
const WINDOW: u32 = (1 << 31) - 1;
/// The protocol's initial window.
const INITIAL_WINDOW: u32 = 65_535;
/// Default maximum frame size. Source: RFC 9113, SETTINGS_MAX_FRAME_SIZE.
const MAX_FRAME_BYTES: usize = 16_384;
/// Size of the buffer for one read.
const READ_BYTES: usize = 64 * 1024;

/// Frame types and flags. Source: RFC 9113, section 6.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const ACK: u8 = 1;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

/// One HTTP/2 connection.
#[derive(Debug)]
pub(crate) struct Transport {
    socket: TcpStream,
    /// The dialled address with its port. Without the port, a node takes a loopback client for a trusted proxy.
    authority: String,
    received: BytesMut,
    out: Vec<u8>,
    next_stream: u32,
    unacknowledged_bytes: u32,
    read_bytes: usize,
    accepts_gzip: bool,
}

/// A received frame.
#[derive(Debug)]
pub(crate) enum Frame {
    /// Part of a message.
    Data(u32, Bytes),
    /// The end of a response.
    End(u32),
    /// The server closed the connection.
    Closed,
}

impl Transport {
    /// Connects. The preface is sent with the first request.
    pub(crate) async fn connect(address: SocketAddr) -> anyhow::Result<Self> {
        Self::new(TcpStream::connect(address).await?)
    }

    /// Like [`Transport::connect`], from the address `source`.
    pub(crate) async fn connect_from(source: Ipv4Addr, address: SocketAddr) -> anyhow::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((source, 0).into())?;
        Self::new(socket.connect(address).await?)
    }

    fn new(socket: TcpStream) -> anyhow::Result<Self> {
        socket.set_nodelay(true)?;
        let mut out = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        let mut settings = vec![0, 2, 0, 0, 0, 0, 0, 4];
        settings.extend_from_slice(&WINDOW.to_be_bytes());
        frame(&mut out, SETTINGS, 0, 0, &settings);
        frame(&mut out, WINDOW_UPDATE, 0, 0, &(WINDOW - INITIAL_WINDOW).to_be_bytes());
        Ok(Self {
            authority: socket.peer_addr()?.to_string(),
            socket,
            received: BytesMut::new(),
            out,
            next_stream: 1,
            unacknowledged_bytes: 0,
            read_bytes: 0,
            accepts_gzip: false,
        })
    }

    /// Sets whether requests have the header `grpc-accept-encoding: gzip`, as those of the Java SDK do.
    pub(crate) fn accept_gzip(self, accepts_gzip: bool) -> Self {
        Self { accepts_gzip, ..self }
    }

    /// Returns the number of bytes that were read from the socket since the last call.
    pub(crate) fn take_read_bytes(&mut self) -> usize {
        std::mem::take(&mut self.read_bytes)
    }

    /// Opens a stream with one framed message; `last` also ends the request.
    pub(crate) fn open(&mut self, path: &str, message: &[u8], last: bool) -> u32 {
        let stream = self.next_stream;
        self.next_stream += 2;
        frame(&mut self.out, HEADERS, END_HEADERS, stream, &head(path, &self.authority, self.accepts_gzip));
        self.send(stream, message, last);
        stream
    }

    /// Adds a framed message to a request.
    pub(crate) fn send(&mut self, stream: u32, message: &[u8], last: bool) {
        let mut pieces = message.chunks(MAX_FRAME_BYTES).peekable();
        while let Some(piece) = pieces.next() {
            let end = if last && pieces.peek().is_none() { END_STREAM } else { 0 };
            frame(&mut self.out, DATA, end, stream, piece);
        }
    }

    /// Writes the queued frames.
    pub(crate) async fn flush(&mut self) -> anyhow::Result<()> {
        if !self.out.is_empty() {
            self.socket.write_all(&self.out).await?;
            self.out.clear();
        }
        Ok(())
    }

    /// Returns the next frame that concerns a stream. Can be cancelled while it waits for the server.
    pub(crate) async fn frame(&mut self) -> anyhow::Result<Frame> {
        loop {
            while let Some((kind, flags, stream, payload)) = self.split_frame() {
                match kind {
                    DATA => {
                        self.unacknowledged_bytes += u32::try_from(payload.len())?;
                        self.update_window();
                        return Ok(Frame::Data(stream, payload));
                    }
                    HEADERS if flags & END_STREAM != 0 => return Ok(Frame::End(stream)),
                    SETTINGS if flags & ACK == 0 => frame(&mut self.out, SETTINGS, ACK, 0, &[]),
                    PING if flags & ACK == 0 => frame(&mut self.out, PING, ACK, 0, &payload),
                    RESET => anyhow::bail!("stream {stream} was reset: {payload:?}"),
                    GOAWAY => return Ok(Frame::Closed),
                    _ => {}
                }
            }
            self.flush().await?;
            // Idle connections hold no buffer, so the allocator reuses one that is still in the CPU's cache.
            if self.received.is_empty() {
                self.received = BytesMut::new();
            }
            self.socket.readable().await?;
            self.received.reserve(READ_BYTES - self.received.len().min(MAX_FRAME_BYTES));
            match self.socket.read_buf(&mut self.received).await? {
                0 => return Ok(Frame::Closed),
                count => self.read_bytes += count,
            }
        }
    }

    fn split_frame(&mut self) -> Option<(u8, u8, u32, Bytes)> {
        let [a, b, c, kind, flags, rest @ ..] = self.received.get(..9)?.first_chunk::<9>()?;
        let length = u32::from_be_bytes([0, *a, *b, *c]) as usize;
        let (kind, flags, stream) = (*kind, *flags, u32::from_be_bytes(*rest) & 0x7fff_ffff);
        if self.received.len() < 9 + length {
            return None;
        }
        self.received.advance(9);
        Some((kind, flags, stream, self.received.split_to(length).freeze()))
    }

    fn update_window(&mut self) {
        if self.unacknowledged_bytes >= WINDOW_UPDATE_THRESHOLD {
            let increment = std::mem::take(&mut self.unacknowledged_bytes);
            frame(&mut self.out, WINDOW_UPDATE, 0, 0, &increment.to_be_bytes());
        }
    }

    /// Makes a unary call and returns the response message. Data of other streams goes to `other`.
    pub(crate) async fn call(
        &mut self,
        path: &str,
        message: &[u8],
        mut other: impl FnMut(&[u8]),
    ) -> anyhow::Result<Bytes> {
        let call = self.open(path, message, true);
        self.flush().await?;
        let mut response = Messages::default();
        loop {
            match self.frame().await? {
                Frame::Data(stream, data) if stream == call => response.extend(&data),
                Frame::Data(_, data) => other(&data),
                Frame::End(stream) if stream == call => break,
                Frame::End(_) | Frame::Closed => {
                    anyhow::bail!("the connection closed during a call of {path}")
                }
            }
        }
        response.pop().with_context(|| format!("{path} returned an error status"))
    }
}

fn frame(out: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    let length = u32::try_from(payload.len()).unwrap_or(u32::MAX).to_be_bytes();
    out.extend_from_slice(&[length[1], length[2], length[3], kind, flags]);
    out.extend_from_slice(&stream.to_be_bytes());
    out.extend_from_slice(payload);
}

/// Encodes request headers without the dynamic table.
/// Source: RFC 7541, appendix A (static indices) and section 6.2.2 (literals).
fn head(path: &str, authority: &str, accepts_gzip: bool) -> Vec<u8> {
    let mut head = vec![0x83, 0x86];
    let mut literal = |name: &[u8], value: &str| {
        head.extend_from_slice(name);
        head.push(u8::try_from(value.len()).unwrap_or(0x7f));
        head.extend_from_slice(value.as_bytes());
    };
    literal(&[0x04], path);
    literal(&[0x01], authority);
    literal(&[0x0f, 0x10], "application/grpc");
    literal(b"\x00\x02te", "trailers");
    literal(&[0x0f, 0x2b], "grpc-java-netty/1.50.2");
    if accepts_gzip {
        literal(b"\x00\x14grpc-accept-encoding", "gzip");
    }
    head
}

/// Encodes `message` with the five-byte prefix of gRPC.
pub(crate) fn framed(message: &impl prost::Message) -> Bytes {
    let length = u32::try_from(message.encoded_len()).unwrap_or(u32::MAX);
    [&[0][..], &length.to_be_bytes(), &message.encode_to_vec()].concat().into()
}

/// A received message, without its prefix.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) is_compressed: bool,
    pub(crate) content: Bytes,
}

/// Reassembles the messages of a stream.
#[derive(Debug, Default)]
pub(crate) struct Messages(BytesMut);

impl Messages {
    pub(crate) fn extend(&mut self, data: &[u8]) {
        if let (true, Some([_, length @ ..])) = (self.0.is_empty(), data.first_chunk::<5>()) {
            self.0.reserve(5 + u32::from_be_bytes(*length) as usize);
        }
        self.0.extend_from_slice(data);
    }

    /// Returns the next complete message, without its prefix.
    pub(crate) fn pop(&mut self) -> Option<Bytes> {
        self.pop_message().map(|message| message.content)
    }

    /// Like [`Messages::pop`], for a stream that accepts compressed messages.
    pub(crate) fn pop_message(&mut self) -> Option<Message> {
        let [flag, length @ ..] = *self.0.first_chunk::<5>()?;
        let end = 5 + u32::from_be_bytes(length) as usize;
        let message = match self.0.len().checked_sub(end)? {
            0 => std::mem::take(&mut self.0),
            _ => self.0.split_to(end),
        };
        Some(Message { is_compressed: flag == 1, content: message.freeze().slice(5..) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_are_reassembled_across_frames() {
        let message = framed(&"content".to_owned());
        let both = [&message[..], &message[..]].concat();
        let mut messages = Messages::default();
        messages.extend(&both[..7]);
        assert_eq!(messages.pop(), None);
        messages.extend(&both[7..]);
        assert_eq!(
            [(); 3].map(|()| messages.pop()),
            [Some(message.slice(5..)), Some(message.slice(5..)), None]
        );
    }
}
