//! `muster serve`.

use super::log::LogControl;
use super::signals::Signals;
use super::{Failure, exit, print_line};
use muster_base::logs;
use muster_registry::secrets::Secrets;
use muster_server::node::{Node, PortsTls};
use muster_settings::Settings;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::convert::Infallible;
use std::path::Path;
use std::time::Duration;

/// Interval between releases of unused memory.
const GIVE_BACK_EVERY: Duration = Duration::from_secs(1);

pub(super) fn run(config: &Path, give_back: fn()) -> Result<u8, Failure> {
    let settings = Settings::load(config).map_err(|error| Failure::new(exit::USAGE, error))?;
    let log = LogControl::start(&settings.log)?;
    for hint in &settings.hints {
        tracing::warn!("{hint}");
    }
    open_many_files();
    let runtime = tokio::runtime::Builder::new_multi_thread().thread_name("muster").enable_all().build();
    let runtime = runtime.map_err(|error| Failure::new(exit::FAILED, format!("cannot start: {error}")))?;
    let ended = runtime.block_on(serve(config, settings, log, give_back));
    // Everything important has been drained, so do not wait for stuck tasks.
    runtime.shutdown_background();
    ended
}

/// Raises the soft limit on open files to the hard limit. Every connection needs a descriptor, and the usual
/// 1,024 is too few.
fn open_many_files() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, "failed to raise the open file limit");
    }
}

async fn serve(file: &Path, settings: Settings, log: LogControl, give_back: fn()) -> Result<u8, Failure> {
    let failed = |error: &dyn std::error::Error| Failure::new(exit::FAILED, error);
    let mut signals = Signals::new().map_err(|error| failed(&error))?;
    let started = tokio::select! {
        started = Node::start(&settings) => started,
        () = signals.stop() => return Err(Failure::new(exit::FAILED, "received a stop signal before the node was ready")),
    };
    let node = started.map_err(|error| {
        let code = if error.is_of_settings() { exit::USAGE } else { exit::FAILED };
        Failure::new(code, error)
    })?;
    print_line(node.ready_line());
    let mut reread = Reread { file, settings, log, tls: node.tls(), secrets: node.secrets() };
    let (told, tell) = tokio::sync::oneshot::channel();
    let running = node.run(async {
        // A dropped sender also stops the node.
        let _ = tell.await;
    });
    let signalled = async {
        signals.stop_or(|| reread.all()).await;
        // The node may have stopped already.
        let _ = told.send(());
        signals.stop_again().await;
    };
    tokio::select! {
        ended = running => ended.map(|()| exit::OK).map_err(|error| failed(&error)),
        () = signalled => Err(Failure::new(exit::CUT_OFF, "received a second stop signal; exiting immediately")),
        never = logs::tell() => match never {},
        never = keep_small(give_back) => match never {},
    }
}

async fn keep_small(give_back: fn()) -> Infallible {
    loop {
        give_back();
        tokio::time::sleep(GIVE_BACK_EVERY).await;
    }
}

/// State that is reloaded on SIGHUP.
struct Reread<'f> {
    file: &'f Path,
    /// The settings as last read. Other sections take effect only after a restart.
    settings: Settings,
    log: LogControl,
    tls: PortsTls,
    secrets: Secrets,
}

impl Reread<'_> {
    /// Reloads the log settings, certificates and secrets. Whatever fails to load keeps its previous value.
    fn all(&mut self) {
        match Settings::load(self.file) {
            Ok(settings) => self.settings = settings,
            Err(error) => tracing::error!(%error, "failed to reload settings; keeping the previous values"),
        }
        for (current, read) in [
            (&self.tls.grpc, muster_server::node::grpc_tls(&self.settings)),
            (&self.tls.http, muster_server::node::http_tls(&self.settings)),
        ] {
            match read {
                Ok(tls) => current.replace(tls),
                Err(error) => {
                    tracing::error!(%error, "failed to reload certificates; keeping the previous ones")
                }
            }
        }
        if let Err(error) = self.secrets.read_again(&self.settings.secrets) {
            tracing::error!(%error, "failed to reload secrets; keeping the previous values");
        }
        // Log before the level changes, so that the old level applies.
        tracing::info!(
            log = self.settings.log.level,
            "reloaded log settings, certificates and secrets"
        );
        self.log.set(&self.settings.log);
    }
}
