//! The least that telling listeners takes: one commit of redb, then one write to each socket. No protocol, no Raft, no tasks.

use crate::durable::commit;
use crate::process::Server;
use crate::report::say;
use redb::Database;
use std::ffi::OsStr;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;

/// About as long as what a node sends: when TCP acknowledges depends on that.
const NOTICE: [u8; 140] = [0; 140];
const ANSWER: [u8; 500] = [0; 500];

/// Accepts a publisher and then `count` listeners, and serves until the publisher goes.
///
/// # Errors
/// Those of the disk and of sockets.
pub(crate) fn serve(folder: &Path, count: usize) -> anyhow::Result<()> {
    let database = Database::create(folder.join("baseline.redb"))?;
    let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    say(&format!("bare server ready http={}", port.local_addr()?));
    let (mut publisher, _) = port.accept()?;
    let mut listeners = Vec::new();
    for _ in 0..count {
        let (mut listener, _) = port.accept()?;
        listener.set_nodelay(true)?;
        listener.write_all(&[0])?;
        listeners.push(listener);
    }
    loop {
        for listener in &mut listeners {
            listener.read_exact(&mut [0])?;
            listener.write_all(&ANSWER)?;
        }
        if publisher.read(&mut [0])? == 0 {
            return Ok(());
        }
        commit(&database, 0)?;
        listeners.iter_mut().try_for_each(|listener| listener.write_all(&NOTICE))?;
    }
}

/// That server, and its clients.
pub(crate) struct Herald {
    _server: (Server, TempDir),
    publisher: TcpStream,
    listeners: Vec<TcpStream>,
}

impl Herald {
    /// With `count` listeners.
    ///
    /// # Errors
    /// It does not start.
    pub(crate) async fn start(count: usize) -> anyhow::Result<Self> {
        let folder = tempfile::tempdir()?;
        let server =
            Server::ourselves(&[OsStr::new("herald"), folder.path().as_ref(), count.to_string().as_ref()])?;
        let (publisher, mut listeners) = (TcpStream::connect(server.address).await?, Vec::new());
        publisher.set_nodelay(true)?;
        for _ in 0..count {
            let mut listener = TcpStream::connect(server.address).await?;
            listener.read_u8().await?;
            listeners.push(listener);
        }
        Ok(Self { _server: (server, folder), publisher, listeners })
    }

    /// The time from before a publication until the last listener is told.
    ///
    /// # Errors
    /// The server has gone.
    pub(crate) async fn change(&mut self) -> anyhow::Result<Duration> {
        // Each asks something between two changes, as those of a node do.
        for listener in &mut self.listeners {
            listener.write_u8(0).await?;
            listener.read_exact(&mut [0; ANSWER.len()]).await?;
        }
        let began = Instant::now();
        self.publisher.write_u8(0).await?;
        for listener in &mut self.listeners {
            listener.read_exact(&mut [0; NOTICE.len()]).await?;
        }
        Ok(began.elapsed())
    }
}
