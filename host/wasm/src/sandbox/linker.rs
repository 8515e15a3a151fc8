//! Links the host functions that a manifest grants.

use crate::bindings::since_v0_1_8::{
    candidates, dial, fetch, files, host, names, ports, question, state, tls, udp, usage, validation,
};
use crate::policy::manifest::PluginManifest;
use crate::sandbox::guest_state::GuestState;
use muster_core::verdicts::plugin::PluginKind;
use wasmtime::{
    Engine,
    component::{HasSelf, Linker},
};
use wasmtime_wasi::{
    cli::{WasiCli, WasiCliView as _},
    clocks::{WasiClocks, WasiClocksView as _},
    filesystem::{WasiFilesystem, WasiFilesystemView as _},
    p2::bindings as wasi,
    random::WasiRandom,
    sockets::{WasiSockets, WasiSocketsView as _},
};

/// WASI interfaces that every guest may import. Some runtimes import sockets whether they use them or not, so
/// that grant is checked when they are used.
const INERT_INTERFACES: [&str; 6] =
    ["wasi:cli/", "wasi:io/", "wasi:clocks/", "wasi:random/", "wasi:filesystem/", "wasi:sockets/"];

/// Checks that `import` (such as `muster:plugin/dial@0.1.0`) is granted. The error says how to grant it.
pub(crate) fn check_import(manifest: &PluginManifest, import: &str) -> Result<(), String> {
    use PluginKind::{EventHook, HealthCheck, MemberLookup, PushFilter};
    let interface = import.split('@').next().unwrap_or(import);
    // These need the same grants as `fetch`.
    let is_wasi_http = matches!(interface, "wasi:http/types" | "wasi:http/outgoing-handler");
    let interface = if is_wasi_http { "muster:plugin/fetch" } else { interface };
    let grants = &manifest.grants;
    let require = |granted: bool, line: &str| {
        if granted { Ok(()) } else { Err(format!("add to [grants] in the manifest: {line}")) }
    };
    match (interface, manifest.plugin.kind) {
        ("muster:plugin/types" | "muster:plugin/host", _) => Ok(()),
        // Each port is checked when it is selected.
        (
            "muster:plugin/question"
            | "muster:plugin/ports"
            | "muster:plugin/state"
            | "muster:plugin/usage"
            | "muster:plugin/validation",
            HealthCheck,
        ) => Ok(()),
        (
            "muster:plugin/dial" | "muster:plugin/fetch" | "muster:plugin/tls" | "muster:plugin/udp",
            HealthCheck,
        ) => require(grants.dial, "dial = true"),
        ("muster:plugin/fetch" | "muster:plugin/tls", MemberLookup | EventHook) => {
            require(!grants.fetch.is_empty(), "fetch = [\"the setting that holds the URL\"]")
        }
        ("muster:plugin/files", MemberLookup) => {
            require(!grants.files.is_empty(), "files = [\"the name of the file\"]")
        }
        ("muster:plugin/names", MemberLookup) => {
            require(!grants.names.is_empty(), "names = [\"the setting that holds the name\"]")
        }
        ("muster:plugin/candidates", PushFilter) => Ok(()),
        (interface, _) if INERT_INTERFACES.iter().any(|prefix| interface.starts_with(prefix)) => Ok(()),
        (_, kind) => Err(format!("it cannot be granted to {}", kind.with_article())),
    }
}

/// Builds a linker with exactly the interfaces that the manifest grants.
pub(crate) fn linker(engine: &Engine, manifest: &PluginManifest) -> wasmtime::Result<Linker<GuestState>> {
    let mut linker = Linker::new(engine);
    inert_wasi(&mut linker)?;
    host::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
    let grants = &manifest.grants;
    if manifest.plugin.kind == PluginKind::HealthCheck {
        state::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
        ports::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
        usage::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
        validation::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
        question::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
    }
    match manifest.plugin.kind {
        PluginKind::HealthCheck if grants.dial => {
            tls::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
            dial::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
            udp::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
            fetch::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
        }
        PluginKind::MemberLookup | PluginKind::EventHook => {
            if !grants.fetch.is_empty() {
                tls::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
                fetch::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
            }
            if !grants.files.is_empty() {
                files::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
            }
            if !grants.names.is_empty() {
                names::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
            }
        }
        PluginKind::PushFilter => {
            candidates::add_to_linker::<_, HasSelf<GuestState>>(&mut linker, |state| state)?;
        }
        PluginKind::HealthCheck | PluginKind::ConfigValidator => {}
    }
    if grants.dial || !grants.fetch.is_empty() {
        wasmtime_wasi_http::p2::add_only_http_to_linker_async(&mut linker)?;
    }
    sockets(&mut linker)?;
    Ok(linker)
}

fn inert_wasi(linker: &mut Linker<GuestState>) -> wasmtime::Result<()> {
    wasmtime_wasi_io(linker)?;
    wasi::clocks::wall_clock::add_to_linker::<_, WasiClocks>(linker, GuestState::clocks)?;
    wasi::clocks::monotonic_clock::add_to_linker::<_, HasSelf<GuestState>>(linker, |state| state)?;
    wasi::filesystem::types::add_to_linker::<_, WasiFilesystem>(linker, GuestState::filesystem)?;
    wasi::filesystem::preopens::add_to_linker::<_, WasiFilesystem>(linker, GuestState::filesystem)?;
    wasi::random::random::add_to_linker::<_, WasiRandom>(linker, random)?;
    wasi::random::insecure::add_to_linker::<_, WasiRandom>(linker, random)?;
    wasi::random::insecure_seed::add_to_linker::<_, WasiRandom>(linker, random)?;
    wasi::cli::exit::add_to_linker::<_, WasiCli>(linker, GuestState::cli)?;
    wasi::cli::environment::add_to_linker::<_, WasiCli>(linker, GuestState::cli)?;
    wasi::cli::stdin::add_to_linker::<_, WasiCli>(linker, GuestState::cli)?;
    wasi::cli::stdout::add_to_linker::<_, WasiCli>(linker, GuestState::cli)?;
    wasi::cli::stderr::add_to_linker::<_, WasiCli>(linker, GuestState::cli)?;
    wasi::cli::terminal_input::add_to_linker::<_, WasiCli>(linker, GuestState::cli)?;
    wasi::cli::terminal_output::add_to_linker::<_, WasiCli>(linker, GuestState::cli)?;
    wasi::cli::terminal_stdin::add_to_linker::<_, WasiCli>(linker, GuestState::cli)?;
    wasi::cli::terminal_stdout::add_to_linker::<_, WasiCli>(linker, GuestState::cli)?;
    wasi::cli::terminal_stderr::add_to_linker::<_, WasiCli>(linker, GuestState::cli)
}

fn wasmtime_wasi_io(linker: &mut Linker<GuestState>) -> wasmtime::Result<()> {
    use wasmtime::component::ResourceTable;
    type Io = HasSelf<ResourceTable>;
    wasi::io::error::add_to_linker::<_, Io>(linker, |state| &mut state.table)?;
    wasi::io::poll::add_to_linker::<_, HasSelf<GuestState>>(linker, |state| state)?;
    wasi::io::streams::add_to_linker::<_, Io>(linker, |state| &mut state.table)
}

fn random(state: &mut GuestState) -> &mut wasmtime_wasi::random::WasiRandomCtx {
    wasmtime_wasi::WasiView::ctx(state).ctx.random()
}

fn sockets(linker: &mut Linker<GuestState>) -> wasmtime::Result<()> {
    let options = wasi::sockets::network::LinkOptions::default();
    wasi::sockets::network::add_to_linker::<_, WasiSockets>(linker, &options, GuestState::sockets)?;
    wasi::sockets::instance_network::add_to_linker::<_, WasiSockets>(linker, GuestState::sockets)?;
    wasi::sockets::ip_name_lookup::add_to_linker::<_, HasSelf<GuestState>>(linker, |state| state)?;
    wasi::sockets::tcp_create_socket::add_to_linker::<_, HasSelf<GuestState>>(linker, |state| state)?;
    wasi::sockets::tcp::add_to_linker::<_, HasSelf<GuestState>>(linker, |state| state)?;
    // The WASI context refuses every UDP socket.
    wasi::sockets::udp_create_socket::add_to_linker::<_, WasiSockets>(linker, |state| {
        state.call.forbid("wasi-sockets has no UDP; use the `udp` interface (`Net::udp` in Rust)".into());
        state.sockets()
    })?;
    wasi::sockets::udp::add_to_linker::<_, WasiSockets>(linker, GuestState::sockets)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(kind: PluginKind) -> PluginManifest {
        PluginManifest::bundled("x", kind)
    }

    #[test]
    fn ungranted_import_reports_the_manifest_line_to_add() {
        let mut without_dial = manifest(PluginKind::HealthCheck);
        without_dial.grants.dial = false;
        let hint = check_import(&without_dial, "muster:plugin/dial@0.1.0").unwrap_err();
        assert!(hint.ends_with("dial = true"), "{hint}");
        let hint =
            check_import(&manifest(PluginKind::MemberLookup), "muster:plugin/files@0.1.0").unwrap_err();
        assert!(hint.contains("files = ["), "{hint}");
        let hint =
            check_import(&manifest(PluginKind::MemberLookup), "muster:plugin/names@0.1.1").unwrap_err();
        assert!(hint.contains("names = ["), "{hint}");
        assert!(check_import(&without_dial, "muster:plugin/names@0.1.1").is_err());
        let hint =
            check_import(&manifest(PluginKind::PushFilter), "wasi:http/outgoing-handler@0.2.0").unwrap_err();
        assert_eq!(hint, "it cannot be granted to a push-filter");
        assert!(check_import(&manifest(PluginKind::PushFilter), "muster:plugin/dial@0.1.0").is_err());
    }
}
