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

/// Time between looks for memory that nothing uses.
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
    // Whatever hangs must not keep the process: everything that matters has been drained.
    runtime.shutdown_background();
    ended
}

/// Every connection is an open file, and the usual bound of 1,024 is for programs that cannot take more. A process may raise
/// it up to the bound that the system has set for it.
fn open_many_files() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::warn!(%error, "the number of open files stays as it is");
    }
}

async fn serve(file: &Path, settings: Settings, log: LogControl, give_back: fn()) -> Result<u8, Failure> {
    let failed = |error: &dyn std::error::Error| Failure::new(exit::FAILED, error);
    let mut signals = Signals::new().map_err(|error| failed(&error))?;
    let started = tokio::select! {
        started = Node::start(&settings) => started,
        () = signals.stop() => return Err(Failure::new(exit::FAILED, "told to stop before the node was ready")),
    };
    let node = started.map_err(|error| {
        let code = if error.is_of_settings() { exit::USAGE } else { exit::FAILED };
        Failure::new(code, error)
    })?;
    print_line(node.ready_line());
    let mut reread = Reread { file, settings, log, tls: node.tls(), secrets: node.secrets() };
    let (told, tell) = tokio::sync::oneshot::channel();
    let running = node.run(async {
        // An error means that the sender is gone, which ends the node as well.
        let _ = tell.await;
    });
    let signalled = async {
        signals.stop_or(|| reread.all()).await;
        // The node may have ended by itself.
        let _ = told.send(());
        signals.stop_again().await;
    };
    tokio::select! {
        ended = running => ended.map(|()| exit::OK).map_err(|error| failed(&error)),
        () = signalled => Err(Failure::new(exit::CUT_OFF, "told to stop a second time, ended at once")),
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

/// What a running node reads again when it is told to (SIGHUP).
struct Reread<'f> {
    file: &'f Path,
    /// as they were last read; of the rest of them nothing changes before a restart
    settings: Settings,
    log: LogControl,
    tls: PortsTls,
    secrets: Secrets,
}

impl Reread<'_> {
    /// Whatever cannot be read leaves in force what was there before.
    fn all(&mut self) {
        match Settings::load(self.file) {
            Ok(settings) => self.settings = settings,
            Err(error) => tracing::error!(%error, "the settings were not read again; those of before count"),
        }
        for (current, read) in [
            (&self.tls.grpc, muster_server::node::grpc_tls(&self.settings)),
            (&self.tls.http, muster_server::node::http_tls(&self.settings)),
        ] {
            match read {
                Ok(tls) => current.replace(tls),
                Err(error) => {
                    tracing::error!(%error, "the certificates were not read again; those of before count")
                }
            }
        }
        if let Err(error) = self.secrets.read_again(&self.settings.secrets) {
            tracing::error!(%error, "the secrets were not read again; those of before count");
        }
        // before the level changes, so that it is seen if it was to be
        tracing::info!(
            log = self.settings.log.level,
            "log settings, certificates and secrets were read again"
        );
        self.log.set(&self.settings.log);
    }
}
