//! HTTP front end: filters a request, parses its parameters and calls its route's handler.
//!
//! Handlers are registered in a [`Table`], each with its state and required permission.

mod admission;
mod bodies;
mod body;
mod call;
mod catalog;
mod client_address;
pub mod codes;
mod credentials;
pub mod error;
mod front;
mod half_close;
mod header;
pub mod lenient;
mod page;
pub mod params;
mod recorder;
pub mod reply;
pub mod router;
mod server;
mod settings;
pub mod stream;

pub use bodies::Bodies;
pub use call::{Asked, Call, agent};
pub use client_address::client_address;
pub use error::{ApiError, Dialect};
pub use front::{Front, Gate, Otherwise};
pub use header::header_text;
pub use page::{Page, page, required_page};
pub use recorder::{Recorder, Unchanged};
pub use router::{Answer, Outcome, Router, Routes, Run, Table};
pub use server::serve;
pub use settings::{Compatibility, Limits, Settings};

/// Creates a [`Run`] from an async function that takes a [`Call`] and any extra arguments.
#[macro_export]
macro_rules! later {
    ($handler:path $(, $more:expr)*) => {
        $crate::http::Run::Later(|call| Box::pin(async move { $handler(&call $(, $more)*).await }))
    };
}

/// Creates a [`Run`] that tries a synchronous fast path, and falls back to `later!(handler)`.
#[macro_export]
macro_rules! soon {
    ($at_once:path, $handler:path) => {
        $crate::http::Run::Soon($at_once, |call| Box::pin(async move { $handler(&call).await }))
    };
}
