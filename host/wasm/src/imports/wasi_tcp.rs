//! `wasi:sockets/tcp`, forwarded to wasmtime. Its errors then pass through `wasi_names`, which notes those
//! that the node caused.

use crate::sandbox::guest_state::GuestState;
use wasmtime::component::Resource;
use wasmtime_wasi::p2::bindings::sockets::network::{ErrorCode, IpAddressFamily, IpSocketAddress, Network};
use wasmtime_wasi::p2::bindings::sockets::tcp::{Host, HostTcpSocket, ShutdownType, TcpSocket};
use wasmtime_wasi::p2::bindings::sockets::tcp_create_socket;
use wasmtime_wasi::p2::{DynInputStream, DynOutputStream, DynPollable, SocketResult};
use wasmtime_wasi::sockets::WasiSocketsView as _;

type Socket = Resource<TcpSocket>;

impl tcp_create_socket::Host for GuestState {
    fn create_tcp_socket(&mut self, family: IpAddressFamily) -> SocketResult<Socket> {
        self.deny_ungranted_sockets();
        self.sockets().create_tcp_socket(family).map_err(|error| match error.downcast_ref() {
            // Wasmtime has no code for a lack of file descriptors.
            Some(ErrorCode::Unknown) => ErrorCode::NewSocketLimit.into(),
            _ => error,
        })
    }
}

macro_rules! forward {
    ($($name:ident($($argument:ident: $kind:ty),*) -> $output:ty;)+) => {
        $(fn $name(&mut self, this: Socket, $($argument: $kind),*) -> $output {
            HostTcpSocket::$name(&mut self.sockets(), this, $($argument),*)
        })+
    };
}

impl Host for GuestState {}

impl HostTcpSocket for GuestState {
    async fn start_bind(
        &mut self,
        this: Socket,
        network: Resource<Network>,
        address: IpSocketAddress,
    ) -> SocketResult<()> {
        self.sockets().start_bind(this, network, address).await
    }

    async fn start_listen(&mut self, this: Socket) -> SocketResult<()> {
        self.sockets().start_listen(this).await
    }

    fn start_connect(
        &mut self,
        this: Socket,
        network: Resource<Network>,
        address: IpSocketAddress,
    ) -> SocketResult<()> {
        let address = self.call.scope.route().map_or(address, |route| route.redirect(address.into()).into());
        HostTcpSocket::start_connect(&mut self.sockets(), this, network, address)
    }

    fn finish_connect(
        &mut self,
        this: Socket,
    ) -> SocketResult<(Resource<DynInputStream>, Resource<DynOutputStream>)> {
        let streams = HostTcpSocket::finish_connect(&mut self.sockets(), this)?;
        // The host does not see the reads, so the connection stands for the answer.
        self.call.notes.note_answer();
        Ok(streams)
    }

    forward! {
        finish_bind() -> SocketResult<()>;
        finish_listen() -> SocketResult<()>;
        accept() -> SocketResult<(Socket, Resource<DynInputStream>, Resource<DynOutputStream>)>;
        local_address() -> SocketResult<IpSocketAddress>;
        remote_address() -> SocketResult<IpSocketAddress>;
        is_listening() -> wasmtime::Result<bool>;
        address_family() -> wasmtime::Result<IpAddressFamily>;
        set_listen_backlog_size(value: u64) -> SocketResult<()>;
        keep_alive_enabled() -> SocketResult<bool>;
        set_keep_alive_enabled(value: bool) -> SocketResult<()>;
        keep_alive_idle_time() -> SocketResult<u64>;
        set_keep_alive_idle_time(value: u64) -> SocketResult<()>;
        keep_alive_interval() -> SocketResult<u64>;
        set_keep_alive_interval(value: u64) -> SocketResult<()>;
        keep_alive_count() -> SocketResult<u32>;
        set_keep_alive_count(value: u32) -> SocketResult<()>;
        hop_limit() -> SocketResult<u8>;
        set_hop_limit(value: u8) -> SocketResult<()>;
        receive_buffer_size() -> SocketResult<u64>;
        set_receive_buffer_size(value: u64) -> SocketResult<()>;
        send_buffer_size() -> SocketResult<u64>;
        set_send_buffer_size(value: u64) -> SocketResult<()>;
        subscribe() -> wasmtime::Result<Resource<DynPollable>>;
        shutdown(direction: ShutdownType) -> SocketResult<()>;
        drop() -> wasmtime::Result<()>;
    }
}
