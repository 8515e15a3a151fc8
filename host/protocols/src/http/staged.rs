//! A socket whose task lets others go first before it writes.
//!
//! All connections that are ready are answered, then all answers are written: the kernel's code for a write and ours for an answer
//! each stay in the processor's caches, which do not hold both. That saves about a tenth of a short request. One that comes alone
//! waits for nobody, and pays one look for other work.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::mem::MaybeUninit;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Up to so many bytes, pieces are copied together: the system call for one piece costs less than that for several.
const JOINED: usize = 8 << 10;

/// Can be used only within [`Turn::drive`].
pub(super) struct Staged<I> {
    socket: I,
    turn: Arc<Turn>,
}

/// When a socket may be written. Only one task has it.
#[derive(Default)]
pub(super) struct Turn {
    is_wanted: AtomicBool,
    has_come: AtomicBool,
    /// the client sends nothing more
    is_last: AtomicBool,
    /// and there was a turn since
    is_over: AtomicBool,
}

impl<I> Staged<I> {
    pub(super) fn new(socket: I) -> (Self, Arc<Turn>) {
        let turn = Arc::<Turn>::default();
        (Self { socket, turn: turn.clone() }, turn)
    }
}

impl Turn {
    /// Polls `work`, which writes the socket, to its end. May be cancelled, and begun again.
    pub(super) async fn drive<T>(&self, mut work: Pin<&mut (dyn Future<Output = T> + Send + '_)>) -> T {
        loop {
            let until_it_writes = poll_fn(|context| {
                self.is_wanted.store(false, Relaxed);
                let done = work.as_mut().poll(context);
                let writes = done.is_pending() && self.is_wanted.load(Relaxed);
                if self.has_come.load(Relaxed) && self.is_last.load(Relaxed) {
                    self.is_over.store(true, Relaxed);
                }
                self.has_come.store(writes, Relaxed);
                if writes { Poll::Ready(None) } else { done.map(Some) }
            });
            match until_it_writes.await {
                Some(done) => return done,
                None => tokio::task::yield_now().await,
            }
        }
    }
}

impl<I: AsyncRead + Unpin> AsyncRead for Staged<I> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        into: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let room = into.remaining();
        ready!(Pin::new(&mut self.socket).poll_read(context, into))?;
        if into.remaining() < room || self.turn.is_over.load(Relaxed) {
            return Poll::Ready(Ok(()));
        }
        // hyper drops an answer when it reads the end, which scripts send right behind their request: it hears of it a turn later.
        self.turn.is_last.store(true, Relaxed);
        self.turn.is_wanted.store(true, Relaxed);
        Poll::Pending
    }
}

impl<I: AsyncWrite + Unpin> AsyncWrite for Staged<I> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if !self.turn.has_come.load(Relaxed) {
            // Nobody has to be woken: `drive` sees this.
            self.turn.is_wanted.store(true, Relaxed);
            return Poll::Pending;
        }
        let socket = Pin::new(&mut self.socket);
        if pieces.iter().map(|piece| piece.len()).sum::<usize>() > JOINED {
            return socket.poll_write_vectored(context, pieces);
        }
        let mut room = [MaybeUninit::uninit(); JOINED];
        let mut joined = ReadBuf::uninit(&mut room);
        pieces.iter().for_each(|piece| joined.put_slice(piece));
        socket.poll_write(context, joined.filled())
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Buf;
    use futures_util::FutureExt;
    use std::pin::pin;
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    #[tokio::test]
    async fn all_pieces_arrive_in_order_over_a_narrow_line() {
        for length in [1, JOINED - 4, JOINED - 3, 5 * JOINED] {
            let (near, mut far) = duplex(1_000);
            let (mut socket, turn) = Staged::new(near);
            let (body, mut got): (Vec<u8>, _) = ((0..=250).cycle().take(length).collect(), Vec::new());
            let mut pieces = Buf::chain(&b"head"[..], &body[..]);
            let work = pin!(async move { socket.write_all_buf(&mut pieces).await });
            tokio::try_join!(turn.drive(work), far.read_to_end(&mut got)).unwrap();
            assert_eq!(got, [b"head", &body[..]].concat());
        }
    }

    #[tokio::test]
    async fn an_answer_waits_for_its_turn_and_is_written_also_when_the_node_stops_meanwhile() {
        let (near, mut far) = duplex(10);
        let (mut socket, turn) = Staged::new(near);
        let mut work = pin!(socket.write_u8(7));
        assert!(turn.drive(work.as_mut()).now_or_never().is_none());
        assert!(far.read_u8().now_or_never().is_none());
        turn.drive(work).await.unwrap();
        assert_eq!(far.read_u8().await.unwrap(), 7);
    }

    #[tokio::test]
    async fn a_client_that_has_closed_its_half_gets_an_answer_that_is_ready_and_waits_for_no_other() {
        for is_ready in [true, false] {
            let (near, mut far) = duplex(1_000);
            far.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
            far.shutdown().await.unwrap();
            let service = hyper::service::service_fn(move |_| {
                poll_fn(move |_| {
                    if is_ready {
                        Poll::Ready(io::Result::Ok(crate::http::reply::ok()))
                    } else {
                        Poll::Pending
                    }
                })
            });
            let (socket, turn) = Staged::new(near);
            let socket = hyper_util::rt::TokioIo::new(socket);
            let serving = hyper::server::conn::http1::Builder::new().serve_connection(socket, service);
            drop(turn.drive(pin!(serving)).await);
            let mut got = String::new();
            far.read_to_string(&mut got).await.unwrap();
            assert_eq!(got.ends_with("ok"), is_ready, "{got}");
        }
    }
}
