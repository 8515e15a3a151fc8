//! Responses with lists of configurations.
//!
//! Large lists are streamed and their concurrency is limited, which bounds memory however many clients
//! request one without reading it.

use super::search_result::ConfigList;
use super::views::{ConfigListItem, HistoryConfigView, basic_infos, page};
use muster_protocols::http::reply::{self, ResponseBody, enveloped};
use muster_protocols::http::router::HttpResult;
use muster_protocols::http::{ApiError, wants_gzip};
use muster_protocols::slots::RequestSlot;
use serde::Serialize;
use std::io::Write;

/// Returns whether a list of `count` configurations with `bytes` of content needs a permit.
pub(super) const fn is_large(count: usize, bytes: u64) -> bool {
    count > 1_000 || bytes > 1 << 20
}

/// Encodes a response on a blocking thread. A large one is streamed, and holds `slot` until it is sent.
pub(super) async fn send_json<T: Serialize>(
    slot: Option<RequestSlot>,
    build: impl FnOnce() -> T + Send + 'static,
) -> HttpResult {
    if slot.is_some() {
        return Ok(reply::json_streamed(move |writer| {
            let _slot = slot;
            serde_json::to_writer(writer, &build())
        }));
    }
    super::offload_if(true, move || reply::json(&build())).await?
}

/// Like [`send_json`], but compresses a large response for the console.
pub(super) async fn send_compressible<T: Serialize>(
    head: &http::request::Parts,
    slot: Option<RequestSlot>,
    build: impl FnOnce() -> T + Send + 'static,
) -> HttpResult {
    if slot.is_some() && wants_gzip(head) {
        return Ok(reply::json_gzipped(build, slot));
    }
    send_json(slot, build).await
}

/// Response format of a list.
#[derive(Clone, Copy)]
pub(super) enum ListFormat {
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

impl ConfigList {
    /// Builds the response, which is streamed if the list is large.
    pub(super) fn reply(self, format: ListFormat) -> HttpResult {
        if self.slot.is_some() {
            return Ok(reply::json_streamed(move |writer| self.write(format, writer)));
        }
        let mut json = Vec::new();
        self.write(format, &mut json).map_err(|error| ApiError::server_error(&error))?;
        Ok(reply::json_body(ResponseBody::new(json)))
    }

    fn write(&self, format: ListFormat, out: impl Write) -> serde_json::Result<()> {
        let json = &mut serde_json::Serializer::new(out);
        match format {
            ListFormat::Page => ConfigListItem::page(self).serialize(json),
            ListFormat::V3Page => enveloped(page(self.total, self.page, basic_infos(self))).serialize(json),
            ListFormat::V1All => HistoryConfigView::all(self).serialize(json),
            ListFormat::V2All => enveloped(HistoryConfigView::all(self)).serialize(json),
            ListFormat::V3All => enveloped(basic_infos(self)).serialize(json),
        }
    }
}
