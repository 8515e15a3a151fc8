//! Real sockets, for testing a plugin natively against a real server.

use crate::net::{Connection, DialError, FetchError, Net, Request, Response};
use crate::udp::Datagrams;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream, UdpSocket};
use std::time::Duration;

/// A [`Net`] that opens real TCP connections and UDP sockets to one address. TLS and HTTP are not supported.
#[derive(Clone, Copy, Debug)]
pub struct StdNet {
    target: SocketAddr,
    timeout: Duration,
}

impl StdNet {
    /// Creates a network that connects to `target`. `timeout` applies to each connect, read and write.
    pub const fn new(target: SocketAddr, timeout: Duration) -> Self {
        Self { target, timeout }
    }
}

impl Net for StdNet {
    type Connection = StdConnection;

    fn connect(&self, timeout: Option<Duration>) -> Result<StdConnection, DialError> {
        let stream = TcpStream::connect_timeout(&self.target, timeout.unwrap_or(self.timeout))?;
        stream.set_read_timeout(Some(self.timeout))?;
        stream.set_write_timeout(Some(self.timeout))?;
        Ok(StdConnection(stream))
    }

    fn fetch(&self, _request: &Request) -> Result<Response, FetchError> {
        Err(FetchError::Denied)
    }

    fn udp(&self) -> Result<Box<dyn Datagrams + '_>, DialError> {
        let any: IpAddr =
            if self.target.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        let socket = UdpSocket::bind((any, 0))?;
        socket.connect(self.target)?;
        Ok(Box::new(StdDatagrams { socket, timeout: self.timeout }))
    }

    fn remaining(&self) -> Duration {
        self.timeout
    }
}

/// A TCP connection opened by [`StdNet`].
#[derive(Debug)]
pub struct StdConnection(TcpStream);

impl Read for StdConnection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer)
    }
}

impl Write for StdConnection {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

impl Connection for StdConnection {
    fn start_tls(&mut self, _server_name: Option<&str>, _verify: bool) -> Result<(), DialError> {
        Err(DialError::Tls("TLS is not supported in native tests".to_owned()))
    }
}

struct StdDatagrams {
    socket: UdpSocket,
    timeout: Duration,
}

impl Datagrams for StdDatagrams {
    fn send(&mut self, datagram: &[u8]) -> Result<(), DialError> {
        Ok(self.socket.send(datagram).map(drop)?)
    }

    fn receive(&mut self, timeout: Option<Duration>) -> Result<Vec<u8>, DialError> {
        self.socket.set_read_timeout(Some(timeout.unwrap_or(self.timeout).max(Duration::from_millis(1))))?;
        let mut datagram = vec![0; usize::from(u16::MAX)];
        let length = self.socket.recv(&mut datagram)?;
        datagram.truncate(length);
        Ok(datagram)
    }
}
