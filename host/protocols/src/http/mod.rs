//! HTTP front end: filters a request, parses its parameters and calls its route's handler.
//!
//! Handlers are registered in a [`HttpRouteTable`], each with its state and required permission.

mod admission;
mod auditor;
mod body;
mod body_reader;
mod browser;
mod call;
mod catalog;
mod client_address;
mod credentials;
mod denial;
pub mod error;
mod frontend;
mod half_close;
mod header;
mod page;
pub mod params;
pub mod reply;
pub mod router;
mod server;
mod settings;
mod staleness;
pub mod stream;
mod typed;
mod typed_params;

pub use auditor::{Auditor, Unchanged};
pub use body_reader::BodyReader;
pub use browser::{accepts_gzip, is_foreign, wants_gzip};
pub use call::{HttpCall, HttpRequest, agent};
pub(crate) use client_address::{is_forwarded, parse_address};
pub use error::{ApiError, ErrorFormat};
pub use frontend::{FallbackHandler, HttpFrontend, RequestFilter};
pub use header::header_text;
pub use muster_api::codes;
pub use page::{PageRequest, page, required_page};
pub use router::{HttpFuture, HttpResult, HttpRouteTable, HttpRoutes, RouteHandler, Router, V3};
pub use server::serve;
pub use settings::{ApiCompatibility, FrontendSettings, HttpLimits};
pub use typed::respond;

/// Creates a [`RouteHandler`] from an async function that takes a [`HttpCall`] and any extra arguments.
#[macro_export]
macro_rules! async_handler {
    ($handler:path $(, $more:expr)*) => {
        $crate::http::RouteHandler::Async(|call| Box::pin(async move { $handler(&call $(, $more)*).await }))
    };
}

/// Creates a [`RouteHandler`] that tries a synchronous fast path, and falls back to
/// `async_handler!(handler)`.
#[macro_export]
macro_rules! fast_path_handler {
    ($fast_path:path, $handler:path) => {
        $crate::http::RouteHandler::FastPath($fast_path, |call| {
            Box::pin(async move { $handler(&call).await })
        })
    };
}
