//! Response bodies.

use crate::error::Error;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use std::time::Duration;
use tokio::time::{Instant, timeout, timeout_at};

/// The unread body of a response.
#[derive(Debug)]
pub struct Body {
    pub(crate) incoming: Incoming,
    pub(crate) deadline: Instant,
    pub(crate) timeout: Duration,
}

impl Body {
    /// Reads the whole body within the timeout of its request.
    ///
    /// # Errors
    /// Returns an error if the body is incomplete, late, or larger than `max_bytes`.
    pub async fn bytes(mut self, max_bytes: usize) -> Result<Bytes, Error> {
        let mut bytes = Vec::new();
        let late = Error::Timeout(self.timeout);
        while let Some(chunk) = timeout_at(self.deadline, self.next()).await.map_err(|_| late.clone())?? {
            if chunk.len() > max_bytes - bytes.len() {
                return Err(Error::TooLarge(max_bytes));
            }
            bytes.extend_from_slice(&chunk);
        }
        Ok(bytes.into())
    }

    /// Returns the next part of a body of any size and duration, or `None` at its end.
    ///
    /// # Errors
    /// Returns an error if the body is incomplete, or if nothing arrives within `idle_timeout`.
    pub async fn chunk(&mut self, idle_timeout: Duration) -> Result<Option<Bytes>, Error> {
        timeout(idle_timeout, self.next()).await.map_err(|_| Error::Stalled(idle_timeout))?
    }

    async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let frame =
            self.incoming.frame().await.transpose().map_err(|error| Error::from_connection(&error))?;
        Ok(frame.and_then(|frame| frame.into_data().ok()))
    }
}
