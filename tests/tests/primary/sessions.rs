//! Minimal database clients. Starting a client program for each row would load the machine more than the drill does.

use muster_tests::redis;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy)]
pub(crate) enum Protocol {
    Mysql,
    Postgres,
    Redis,
}

/// A connection of the user `writer`, who has no password, or of the default user of Redis.
pub(crate) struct Session {
    protocol: Protocol,
    stream: BufReader<TcpStream>,
}

impl Session {
    pub(crate) fn open(protocol: Protocol, port: u16) -> io::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let mut session = Self { protocol, stream: BufReader::new(stream) };
        match protocol {
            Protocol::Mysql => {
                session.read_mysql()?;
                // CLIENT_PROTOCOL_41 and CLIENT_SECURE_CONNECTION, packets of 16 MiB, and utf8.
                let options = [0, 0x82, 0, 0, 0, 0, 0, 1, 33];
                session.call_mysql(1, &[&options[..], &[0; 23], b"writer\0\0"].concat())?;
            }
            Protocol::Postgres => {
                session.call_postgres(b"", b"\0\x03\0\0user\0writer\0database\0postgres\0\0")?
            }
            Protocol::Redis => session.call_redis(&format!("AUTH {}", redis::PASSWORD))?,
        }
        Ok(session)
    }

    /// Inserts a row, and fails unless the server acknowledges it.
    pub(crate) fn insert(&mut self) -> io::Result<()> {
        match self.protocol {
            Protocol::Mysql => self.call_mysql(0, b"\x03insert into shop.orders values (1)"),
            Protocol::Postgres => self.call_postgres(b"Q", b"insert into orders values (1)\0"),
            Protocol::Redis => self.call_redis("RPUSH orders 1"),
        }
    }

    fn call_mysql(&mut self, sequence: u8, payload: &[u8]) -> io::Result<()> {
        let length = u8::try_from(payload.len()).expect("a short packet");
        self.stream.get_mut().write_all(&[&[length, 0, 0, sequence], payload].concat())?;
        let reply = self.read_mysql()?;
        if reply.first() == Some(&0) { Ok(()) } else { Err(refusal(&reply)) }
    }

    fn read_mysql(&mut self) -> io::Result<Vec<u8>> {
        let header = self.read(4)?;
        self.read(u32::from_le_bytes([header[0], header[1], header[2], 0]))
    }

    fn call_postgres(&mut self, kind: &[u8], payload: &[u8]) -> io::Result<()> {
        let length = u32::try_from(payload.len() + 4).expect("a short message");
        self.stream.get_mut().write_all(&[kind, &length.to_be_bytes(), payload].concat())?;
        loop {
            let header = self.read(5)?;
            let body = self.read(u32::from_be_bytes([header[1], header[2], header[3], header[4]]) - 4)?;
            match header[0] {
                b'E' => return Err(refusal(&body)),
                b'Z' => return Ok(()),
                _ => {}
            }
        }
    }

    fn call_redis(&mut self, command: &str) -> io::Result<()> {
        self.stream.get_mut().write_all(format!("{command}\r\n").as_bytes())?;
        let mut reply = String::new();
        self.stream.read_line(&mut reply)?;
        if reply.starts_with(['+', ':']) { Ok(()) } else { Err(refusal(reply.as_bytes())) }
    }

    fn read(&mut self, length: u32) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length as usize];
        self.stream.read_exact(&mut bytes)?;
        Ok(bytes)
    }
}

fn refusal(reply: &[u8]) -> io::Error {
    io::Error::other(String::from_utf8_lossy(reply))
}
