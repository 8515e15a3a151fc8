//! `muster serve`.

use super::local_node::EndpointFile;
use super::log::LogControl;
use super::reload::ReloadFile;
use super::signals::Signals;
use super::systemd::Notifier;
use super::{Failure, exit, print_line};
use muster_server::log_dedup;
use muster_server::node::Node;
use muster_settings::Settings;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

/// Interval between releases of unused memory.
const MEMORY_RELEASE_INTERVAL: Duration = Duration::from_secs(1);
/// The limit of open files to ask for if there is no hard limit. macOS has none, but may refuse an unlimited
/// soft one. Source: its setrlimit(2).
const MACOS_OPEN_MAX: u64 = 10_240;

pub(super) fn run(config: Option<&Path>, release_memory: fn()) -> Result<u8, Failure> {
    let settings = Settings::discover(config).map_err(Failure::usage)?;
    let log = LogControl::start(&settings.log)?;
    let data_dir =
        std::path::absolute(&settings.node.data_dir).unwrap_or_else(|_| settings.node.data_dir.clone());
    let file = settings.file.as_deref().unwrap_or(Path::new("none"));
    tracing::info!(settings_file = %file.display(), data_dir = %data_dir.display(), "starting");
    for hint in &settings.hints {
        tracing::warn!("{hint}");
    }
    raise_open_file_limit();
    let runtime = tokio::runtime::Builder::new_multi_thread().thread_name("muster").enable_all().build();
    let runtime = runtime.map_err(|error| Failure::failed(format!("cannot start: {error}")))?;
    let result = runtime.block_on(serve(settings, log, release_memory));
    // Everything important has been drained, so do not wait for stuck tasks.
    runtime.shutdown_background();
    result
}

/// Raises the soft limit on open files to the hard limit. Every connection needs a descriptor, and the usual
/// 1,024 is too few.
fn raise_open_file_limit() {
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let raised = maximum.or(current.map(|soft| soft.max(MACOS_OPEN_MAX)));
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: raised, maximum }) {
        tracing::warn!(%error, "failed to raise the open file limit");
    }
}

async fn serve(settings: Settings, log: LogControl, release_memory: fn()) -> Result<u8, Failure> {
    let mut signals = Signals::new().map_err(Failure::failed)?;
    let systemd = Notifier::from_environment();
    let started = tokio::select! {
        started = Node::start(&settings, muster_console::FILES) => started,
        () = signals.stop() => {
            tracing::info!("stopped before the node was ready");
            return Ok(exit::OK);
        }
        never = systemd.extend_start_timeout() => match never {},
    };
    let node = started.map_err(|error| {
        if error.is_caused_by_settings() { Failure::usage(error) } else { Failure::failed(error) }
    })?;
    let reloader = node.reloader();
    let mut endpoint = EndpointFile::create(&settings, node.http(), reloader.http_certificate());
    let mut reloads = ReloadFile::create(&settings);
    print_line(node.ready_line());
    let status = node.status();
    let naming = node.naming();
    systemd.ready(&status);
    let reload = async || {
        systemd.reloading();
        reloads.begin();
        let outcome = reloader.reload().await;
        endpoint.update_tls(&outcome.settings, reloader.http_certificate());
        // Last, so that the result is logged at the previous level.
        log.reload(&outcome.settings.log);
        systemd.reloaded();
        reloads.finish(outcome);
    };
    let (stop_tx, stop_rx) = tokio::sync::oneshot::channel();
    let running = node.run(async {
        // A dropped sender also stops the node.
        let _ = stop_rx.await;
    });
    let signalled = async {
        tokio::select! {
            () = signals.stop_or(reload) => systemd.stopping(),
            never = systemd.report_status(&status) => match never {},
        }
        // The node may have stopped already.
        let _ = stop_tx.send(());
        signals.stop_again().await;
    };
    tokio::select! {
        result = running => result.map(|()| exit::OK).map_err(Failure::failed),
        () = signalled => Err(Failure::Interrupted),
        never = systemd.feed_watchdog(async || naming.ping().await.is_ok()) => match never {},
        never = log_dedup::report_suppressed() => match never {},
        never = release_memory_periodically(release_memory) => match never {},
    }
}

async fn release_memory_periodically(release_memory: fn()) -> Infallible {
    loop {
        release_memory();
        tokio::time::sleep(MEMORY_RELEASE_INTERVAL).await;
    }
}
