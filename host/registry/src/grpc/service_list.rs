//! `ServiceListRequest`. Source: Nacos `ServiceListRequestHandler`.
//!
//! A page is never shortened: gateways ask for all names in one page, and ignore `count`.

use super::GrpcNaming;
use super::messages::ListRequest;
use crate::catalog::{CatalogCaller, SearchError, ServiceSearch};
use bytes::Bytes;
use muster_core::ServiceKey;
use muster_protocols::grpc::{GrpcContext, GrpcFailure, GrpcResult, HandlerError, codes};
use muster_protocols::http::PageRequest;
use muster_protocols::incident::incident;
use muster_protocols::slots::RequestSlot;
use serde::Serialize;

/// Maximum size of the names of a page: the 10 MiB that Nacos allows a message, less room for the envelope.
const MAX_PAGE_BYTES: usize = (10 << 20) - 1_024;
/// A larger page is encoded on a blocking thread, and occupies a slot until the client has read it.
const MAX_INLINE_BYTES: usize = 256 << 10;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ServiceListResponse<T> {
    count: usize,
    service_names: T,
}

/// The JSON of a large page. Its slot limits the memory that unread responses take.
struct EncodedNames {
    json: Vec<u8>,
    _slot: RequestSlot,
}

impl AsRef<[u8]> for EncodedNames {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}

pub(super) async fn list(call: &GrpcContext<'_, GrpcNaming>, request: ListRequest) -> GrpcResult {
    let scope = ServiceKey::new(&request.namespace, &request.group_name, "");
    call.app.options.limits.relaxed().check_service(&scope)?;
    let number = usize::try_from(request.page_no).unwrap_or(1);
    let page = PageRequest { number, size: usize::try_from(request.page_size).unwrap_or(0) };
    let namespace = Some(scope.namespace().to_owned());
    let group = Some(scope.group().to_owned());
    let search = ServiceSearch { namespace, group, ..ServiceSearch::default() };
    let caller = CatalogCaller { principal: call.principal.clone(), address: call.connection.ip.to_string() };
    let catalog = call.app.lists.catalog();
    let found = catalog.find(&caller, search.clone(), page).await?;
    if may_fit(&found.keys, MAX_INLINE_BYTES) {
        return Ok(call.reply(ServiceListResponse { count: found.total, service_names: names(&found.keys) }));
    }
    // The page is read again, so that requests hold no memory while they wait.
    drop(found);
    let slot = catalog.download_slot(&caller).await.map_err(SearchError::Busy)?;
    let found = catalog.find(&caller, search, page).await?;
    let envelope = ServiceListResponse { count: found.total, service_names: "" };
    let json = catalog.offload(&caller, move || encode(&found.keys)).await?.map_err(HandlerError::Generic)?;
    call.reply_spliced(envelope, "serviceNames", Bytes::from_owner(EncodedNames { json, _slot: slot }))
}

fn names(keys: &[ServiceKey]) -> Vec<&str> {
    keys.iter().map(ServiceKey::name).collect()
}

/// Returns whether the JSON of the names, without its escapes, has at most `limit` bytes.
fn may_fit(keys: &[ServiceKey], limit: usize) -> bool {
    keys.iter().try_fold(limit, |room, key| room.checked_sub(key.name().len() + r#""","#.len())).is_some()
}

fn encode(keys: &[ServiceKey]) -> Result<Vec<u8>, GrpcFailure> {
    let json = may_fit(keys, MAX_PAGE_BYTES).then(|| serde_json::to_vec(&names(keys))).transpose();
    let json = json.map_err(|error| GrpcFailure::coded(codes::FAIL, incident(&error)))?;
    json.filter(|json| json.len() <= MAX_PAGE_BYTES).ok_or_else(|| {
        let services = keys.len();
        tracing::warn!(services, "refused a list of services that does not fit into a gRPC message");
        let message = format!(
            "the names of {services} services do not fit into a message of 10 MiB: use a smaller pageSize, \
             or divide the services among groups"
        );
        GrpcFailure::coded(codes::INVALID, message)
    })
}
