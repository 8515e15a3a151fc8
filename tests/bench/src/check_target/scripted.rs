//! Targets that answer the `REDIS`, `POSTGRES` and `DNS` checks with fixed responses.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};

/// Answers like an idle primary. Each request arrives in one read.
pub(super) async fn redis(mut stream: TcpStream) -> std::io::Result<()> {
    let info = "# Replication\r\nrole:master\r\nconnected_slaves:0\r\nmaster_repl_offset:0\r\n";
    let replies = format!("+PONG\r\n${}\r\n{info}\r\n$17\r\ncluster_enabled:0\r\n", info.len());
    let mut request = [0; 1024];
    while stream.read(&mut request).await? > 0 {
        stream.write_all(replies.as_bytes()).await?;
    }
    Ok(())
}

/// Answers like a primary that asks for no password.
pub(super) async fn postgres(mut stream: TcpStream) -> std::io::Result<()> {
    const LOGGED_IN: &[u8] = b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I";
    const ROW: &[u8] = b"D\0\0\0\x10\0\x02\0\0\0\x01f\0\0\0\x01fC\0\0\0\x0dSELECT 1\0Z\0\0\0\x05I";
    let mut request = [0; 1024];
    while stream.read(&mut request).await? > 0 && request[0] != b'X' {
        stream.write_all(if request[0] == b'Q' { ROW } else { LOGGED_IN }).await?;
    }
    Ok(())
}

/// Answers every query with one address record.
pub(super) async fn dns(socket: UdpSocket) -> anyhow::Result<()> {
    const RECORD: &[u8] = b"\xc0\x0c\0\x01\0\x01\0\0\0\x3c\0\x04\x7f\0\0\x01";
    let mut query = [0; 512];
    loop {
        let (length, peer) = socket.recv_from(&mut query).await?;
        let question = query.get(12..length).unwrap_or_default();
        socket
            .send_to(&[&query[..2], b"\x81\x80\0\x01\0\x01\0\0\0\0", question, RECORD].concat(), peer)
            .await?;
    }
}
