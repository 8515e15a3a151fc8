//! `wasi:sockets/ip-name-lookup` without a name server: it resolves addresses, and the name of
//! a check's target.

use crate::own_trouble::OwnTrouble;
use crate::sandbox::guest_state::GuestState;
use std::net::IpAddr;
use wasmtime::component::Resource;
use wasmtime_wasi::p2::bindings::sockets::ip_name_lookup::{
    Host, HostResolveAddressStream, ResolveAddressStream,
};
use wasmtime_wasi::p2::bindings::sockets::network::{self, ErrorCode, IpAddress, Network};
use wasmtime_wasi::p2::{DynPollable, SocketError};
use wasmtime_wasi::sockets::WasiSocketsView;

impl Host for GuestState {
    fn resolve_addresses(
        &mut self,
        network: Resource<Network>,
        name: String,
    ) -> Result<Resource<ResolveAddressStream>, SocketError> {
        self.deny_ungranted_sockets();
        let is_target = self.call.target_name().is_some_and(|target| target.eq_ignore_ascii_case(&name));
        let target = self.call.target().filter(|_| is_target).map(|target| target.ip());
        let Some(address) = name.parse::<IpAddr>().ok().or(target) else {
            self.call.forbid("wasi-sockets cannot resolve names other than the target's".into());
            return Err(ErrorCode::PermanentResolverFailure.into());
        };
        // Wasmtime asks no name server for an address.
        WasiSocketsView::sockets(self).resolve_addresses(network, address.to_string())
    }
}

impl HostResolveAddressStream for GuestState {
    fn resolve_next_address(
        &mut self,
        stream: Resource<ResolveAddressStream>,
    ) -> Result<Option<IpAddress>, SocketError> {
        WasiSocketsView::sockets(self).resolve_next_address(stream)
    }

    fn subscribe(
        &mut self,
        stream: Resource<ResolveAddressStream>,
    ) -> wasmtime::Result<Resource<DynPollable>> {
        HostResolveAddressStream::subscribe(&mut WasiSocketsView::sockets(self), stream)
    }

    async fn drop(&mut self, stream: Resource<ResolveAddressStream>) -> wasmtime::Result<()> {
        HostResolveAddressStream::drop(&mut WasiSocketsView::sockets(self), stream).await
    }
}

/// Converts the errors of name lookups and TCP sockets.
impl network::Host for GuestState {
    fn convert_error_code(&mut self, error: SocketError) -> wasmtime::Result<ErrorCode> {
        let code = error.downcast()?;
        match code {
            ErrorCode::NewSocketLimit
            | ErrorCode::OutOfMemory
            | ErrorCode::AddressInUse
            | ErrorCode::AddressNotBindable => self.call.notes.trouble = Some(OwnTrouble::out_of_sockets()),
            ErrorCode::ConnectionRefused | ErrorCode::RemoteUnreachable => self.call.notes.trouble = None,
            _ => {}
        }
        Ok(code)
    }

    fn network_error_code(
        &mut self,
        error: Resource<wasmtime::Error>,
    ) -> wasmtime::Result<Option<ErrorCode>> {
        network::Host::network_error_code(&mut WasiSocketsView::sockets(self), error)
    }
}

impl network::HostNetwork for GuestState {
    fn drop(&mut self, network: Resource<Network>) -> wasmtime::Result<()> {
        network::HostNetwork::drop(&mut WasiSocketsView::sockets(self), network)
    }
}
