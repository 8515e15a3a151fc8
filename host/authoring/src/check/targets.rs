//! Misbehaving loopback targets for conformance checks.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UdpSocket};

/// The reaction of a target to a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TargetBehavior {
    /// Reads and never responds.
    Silent,
    /// Closes immediately.
    Closes,
    /// Sends 64 KiB of random bytes and closes.
    Noise,
    /// Sends a byte every 10 ms, forever.
    Trickles,
    /// Echoes what it receives.
    Echoes,
    /// Sends an HTTP response with this status and an empty body.
    Responds(u16),
}

/// Starts a target that runs until the runtime shuts down.
pub(super) async fn open(behavior: TargetBehavior) -> io::Result<SocketAddr> {
    let (listener, socket) = bind().await?;
    let address = listener.local_addr()?;
    #[allow(clippy::disallowed_methods, reason = "the task ends with the command's own runtime")]
    tokio::spawn(serve_datagrams(socket, behavior));
    #[allow(clippy::disallowed_methods, reason = "the task ends with the command's own runtime")]
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                // The peer may disconnect at any time.
                let _ = serve_connection(stream, behavior).await;
            });
        }
    });
    Ok(address)
}

/// Binds the same free port for TCP and UDP.
async fn bind() -> io::Result<(TcpListener, UdpSocket)> {
    let mut attempts = 0;
    loop {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        match UdpSocket::bind(listener.local_addr()?).await {
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && attempts < 16 => attempts += 1,
            socket => return Ok((listener, socket?)),
        }
    }
}

async fn serve_datagrams(socket: UdpSocket, behavior: TargetBehavior) -> io::Result<()> {
    let mut datagram = vec![0; usize::from(u16::MAX)];
    loop {
        let (length, peer) = socket.recv_from(&mut datagram).await?;
        let response = match behavior {
            TargetBehavior::Silent | TargetBehavior::Responds(_) => continue,
            TargetBehavior::Closes => Vec::new(),
            TargetBehavior::Noise => noise(512),
            TargetBehavior::Trickles => b"x".to_vec(),
            TargetBehavior::Echoes => datagram[..length].to_vec(),
        };
        socket.send_to(&response, peer).await?;
    }
}

async fn serve_connection(mut stream: TcpStream, behavior: TargetBehavior) -> io::Result<()> {
    let (mut reader, mut writer) = stream.split();
    match behavior {
        TargetBehavior::Closes => {}
        TargetBehavior::Silent => drop(tokio::io::copy(&mut reader, &mut tokio::io::sink()).await?),
        TargetBehavior::Echoes => drop(tokio::io::copy(&mut reader, &mut writer).await?),
        TargetBehavior::Noise => {
            writer.write_all(&noise(64 << 10)).await?;
            writer.shutdown().await?;
            // Wait for the peer to close, so that a reset does not discard the data.
            reader.read_to_end(&mut Vec::new()).await?;
        }
        TargetBehavior::Responds(status) => {
            // Wait for the request to begin.
            reader.read_u8().await?;
            writer
                .write_all(format!("HTTP/1.1 {status} Test\r\ncontent-length: 0\r\n\r\n").as_bytes())
                .await?;
            reader.read_to_end(&mut Vec::new()).await?;
        }
        TargetBehavior::Trickles => loop {
            writer.write_all(b"x").await?;
            tokio::time::sleep(Duration::from_millis(10)).await;
        },
    }
    Ok(())
}

/// Returns deterministic pseudo-random bytes, so that failures are reproducible.
pub(super) fn noise(length: usize) -> Vec<u8> {
    let mut state = 0x9e37_79b9_7f4a_7c15_u64;
    let next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()[3]
    };
    std::iter::repeat_with(next).take(length).collect()
}

/// Returns the address of a closed port.
pub(super) async fn closed() -> io::Result<SocketAddr> {
    bind().await?.0.local_addr()
}
