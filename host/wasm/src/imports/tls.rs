//! The `tls` interface: collects TLS options for a later handshake. These calls are not recorded in traces.

use crate::bindings::since_v0_1_8::tls::{Host, HostWishes};
use crate::net::tls::GuestTlsOptions;
use crate::sandbox::guest_state::GuestState;
use wasmtime::component::Resource;

impl Host for GuestState {}

impl HostWishes for GuestState {
    fn new(&mut self) -> wasmtime::Result<Resource<GuestTlsOptions>> {
        Ok(self.table.push(GuestTlsOptions::default())?)
    }

    fn server_name(&mut self, this: Resource<GuestTlsOptions>, name: String) -> wasmtime::Result<()> {
        self.table.get_mut(&this)?.server_name = Some(name);
        Ok(())
    }

    fn any_name(&mut self, this: Resource<GuestTlsOptions>) -> wasmtime::Result<()> {
        self.table.get_mut(&this)?.any_name = true;
        Ok(())
    }

    fn any_certificate(&mut self, this: Resource<GuestTlsOptions>) -> wasmtime::Result<()> {
        self.table.get_mut(&this)?.any_certificate = true;
        Ok(())
    }

    fn authorities(&mut self, this: Resource<GuestTlsOptions>, setting: String) -> wasmtime::Result<()> {
        self.table.get_mut(&this)?.authorities = Some(setting);
        Ok(())
    }

    fn identity(
        &mut self,
        this: Resource<GuestTlsOptions>,
        certificate: String,
        key: String,
    ) -> wasmtime::Result<()> {
        self.table.get_mut(&this)?.identity = Some((certificate, key));
        Ok(())
    }

    fn protocols(&mut self, this: Resource<GuestTlsOptions>, names: Vec<String>) -> wasmtime::Result<()> {
        self.table.get_mut(&this)?.protocols = names;
        Ok(())
    }

    fn drop(&mut self, this: Resource<GuestTlsOptions>) -> wasmtime::Result<()> {
        self.table.delete(this)?;
        Ok(())
    }
}
