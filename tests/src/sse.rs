//! A client of a node's stream of server-sent events.

use crate::Node;
use serde_json::Value;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::time::Duration;

const READ_TIMEOUT: Duration = Duration::from_secs(60);

/// An open stream. HTTP/1.0 spares it the chunked encoding.
pub struct EventStream {
    reader: BufReader<TcpStream>,
    /// The HTTP status.
    pub status: u16,
    /// The latest id.
    pub last_id: String,
    /// The messages read so far, each as its name (`message` for an event) and data.
    pub seen: Vec<(String, Value)>,
}

impl EventStream {
    /// Requests the stream with additional headers.
    pub fn open(node: &Node, headers: &[(&str, &str)]) -> Self {
        let mut socket = TcpStream::connect(node.addr).expect("the node accepts");
        socket.set_read_timeout(Some(READ_TIMEOUT)).expect("a valid timeout");
        let headers: String = headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
        let request =
            format!("GET /nacos/v3/admin/muster/events HTTP/1.0\r\nHost: {}\r\n{headers}\r\n", node.addr);
        socket.write_all(request.as_bytes()).expect("the request is sent");
        let mut stream =
            Self { reader: BufReader::new(socket), status: 0, last_id: String::new(), seen: Vec::new() };
        let head = stream.block();
        stream.status =
            head[0].split(' ').nth(1).and_then(|status| status.parse().ok()).expect("a status line");
        stream
    }

    /// Returns the next message, or `None` at the end of the stream.
    pub fn read(&mut self) -> Option<(String, Value)> {
        let lines = self.block();
        let field = |name: &str| lines.iter().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "));
        if let Some(id) = field("id") {
            id.clone_into(&mut self.last_id);
        }
        let data = serde_json::from_str(field("data")?).expect("JSON data");
        self.seen.push((field("event").unwrap_or("message").to_owned(), data));
        self.seen.last().cloned()
    }

    /// Reads up to an event of this kind, or a message of this name, and returns its data.
    #[track_caller]
    pub fn wait_for(&mut self, kind: &str) -> Value {
        let mut pings = 0;
        while let Some((name, data)) = self.read().filter(|_| pings < 3) {
            if name == kind || data["kind"] == kind {
                return data;
            }
            pings += usize::from(name == "ping");
        }
        unreachable!("no {kind} in {:?}", self.seen)
    }

    /// Reads up to the end of the stream.
    #[track_caller]
    pub fn wait_for_end(&mut self) {
        let pings = std::iter::from_fn(|| self.read()).filter(|(name, _)| name == "ping").take(3).count();
        assert!(pings < 3, "the stream is still open: {:?}", self.seen);
    }

    fn block(&mut self) -> Vec<String> {
        let lines = (&mut self.reader).lines().map(|line| line.expect("the stream continues or ends"));
        lines.take_while(|line| !line.is_empty()).collect()
    }
}
