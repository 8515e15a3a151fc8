//! Responses with lists of configurations.
//!
//! Large lists are streamed and their concurrency is limited, which bounds memory however many clients
//! request one without reading it.

use super::search_result::Listed;
use super::slots::Slot;
use super::views::{Basic, Item, Known};
use muster_protocols::http::ApiError;
use muster_protocols::http::reply::{self, Body, enveloped};
use muster_protocols::http::router::Outcome;
use serde::Serialize;
use std::io::Write;

/// Returns whether a list of `count` configurations with `bytes` of content needs a permit.
pub(super) const fn is_long(count: usize, bytes: u64) -> bool {
    count > 1_000 || bytes > 1 << 20
}

/// Encodes a response off the serving threads. A large one is streamed, and holds `slot` until it is sent.
pub(super) async fn send_json<T: Serialize>(
    slot: Option<Slot>,
    make: impl FnOnce() -> T + Send + 'static,
) -> Outcome {
    if slot.is_some() {
        return Ok(reply::json_while_sent(move |source| {
            let _slot = slot;
            serde_json::to_writer(source, &make())
        }));
    }
    super::offload_if(true, move || reply::json(&make())).await?
}

/// Response format of a list.
#[derive(Clone, Copy)]
pub(super) enum Form {
    /// A page in v1 and v2.
    Page,
    /// A page in v3.
    V3Page,
    /// A whole namespace in v1.
    V1All,
    /// A whole namespace in the v2 envelope.
    V2All,
    /// A whole namespace in v3.
    V3All,
}

impl Listed {
    /// Builds the response, which is streamed if the list is large.
    pub(super) fn reply(self, form: Form) -> Outcome {
        if self.turn.is_some() {
            return Ok(reply::json_while_sent(move |source| self.write(form, source)));
        }
        let mut json = Vec::new();
        self.write(form, &mut json).map_err(|error| ApiError::fault(&error))?;
        Ok(reply::json_body(Body::of(json)))
    }

    fn write(&self, form: Form, out: impl Write) -> serde_json::Result<()> {
        let json = &mut serde_json::Serializer::new(out);
        match form {
            Form::Page => Item::page(self).serialize(json),
            Form::V3Page => enveloped(Basic::page(self)).serialize(json),
            Form::V1All => Known::all(self).serialize(json),
            Form::V2All => enveloped(Known::all(self)).serialize(json),
            Form::V3All => enveloped(Basic::all(self)).serialize(json),
        }
    }
}
