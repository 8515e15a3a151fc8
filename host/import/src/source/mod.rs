//! Reads the data of a Nacos installation, from an SQL dump or over HTTP.
//!
//! Open a [`Dump`] or connect to a [`Server`], wrap it in a [`Source`], and [read](Source::read) its
//! [`Record`]s as often as needed. Contents are streamed. Reading never writes to the source.

mod error;
mod http;
mod normalize;
mod notice;
mod record;
mod selection;
mod sql;

pub use self::http::{Connection, Publication, Publishers, ServiceCache};
pub use self::http::{Digest, Endpoint, ItemProblem, Server, ServerOptions, Verification};
pub use error::Error;
pub use notice::{Effect, Notice, NoticeKind};
pub use record::{
    Config, Gray, History, Instance, Namespace, Password, Permission, Record, RoleBinding, Service,
    ServiceName, User, Version, is_encrypted,
};
pub use selection::Selection;
pub use sql::{Dialect, Dump, DumpOptions};

use tokio::sync::mpsc;

/// Maximum number of buffered records. Each may hold 10 MiB.
const READ_AHEAD: usize = 32;

/// A source of records.
#[derive(Clone, Debug)]
pub enum Source {
    /// An SQL dump.
    Dump(Dump),
    /// A running server.
    Server(Server),
}

impl Source {
    /// Starts a pass over the source in the background. Must be called within a Tokio runtime.
    #[allow(clippy::disallowed_methods, reason = "the task ends with its `Records`")]
    pub fn read(&self, selection: Selection) -> Records {
        let (sender, receiver) = mpsc::channel(READ_AHEAD);
        // Sending fails only if the consumer is gone, and then nobody needs the result.
        match self.clone() {
            Self::Dump(dump) => drop(std::thread::spawn(move || {
                let mut send =
                    |record| sender.blocking_send(Ok(Some(record))).map_err(|_| Error::Interrupted);
                let result = dump.for_each(&selection, &mut send);
                let _ = sender.blocking_send(result.map(|()| None));
            })),
            Self::Server(server) => drop(tokio::spawn(async move {
                tokio::select! {
                    result = Box::pin(server.send_all(&selection, &sender)) => {
                        let _ = sender.send(result.map(|()| None)).await;
                    }
                    () = sender.closed() => {}
                }
            })),
        }
        Records { receiver, is_complete: false }
    }
}

/// A pass over a source. Dropping it stops the reader.
#[derive(Debug)]
pub struct Records {
    receiver: mpsc::Receiver<Result<Option<Record>, Error>>,
    is_complete: bool,
}

impl Records {
    /// Returns the next record, or `None` after a complete pass. Cancel safe.
    ///
    /// # Errors
    /// Returns the reader's error, after which the pass is over.
    pub async fn next(&mut self) -> Result<Option<Record>, Error> {
        if self.is_complete {
            return Ok(None);
        }
        let record = self.receiver.recv().await.ok_or(Error::Interrupted)??;
        self.is_complete = record.is_none();
        Ok(record)
    }
}
