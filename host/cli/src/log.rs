//! The log of a node: lines on standard error.

mod escaping;

use super::{Failure, exit};
use escaping::{EscapedFields, EscapedJson};
use muster_base::logs::Quiet;
use muster_settings::{Log, LogFormat};
use std::io::{IsTerminal, stderr};
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt, reload};

/// What a bare level does not turn on: the inner life of libraries. Directives name them if they are wanted.
const QUIET: &str = "openraft=warn,wasmtime=warn,cranelift_codegen=warn,h2=warn,hyper=warn";

/// Changes a log that has been set up.
pub(super) struct LogControl {
    filter: reload::Handle<EnvFilter, Registry>,
    format: LogFormat,
}

impl LogControl {
    /// Sets up the log of this process.
    pub(super) fn start(settings: &Log) -> Result<Self, Failure> {
        let wrong = |error| Failure::new(exit::USAGE, format!("log.level: {error}"));
        let (filter, handle) = reload::Layer::new(filter(&settings.level).map_err(wrong)?);
        // Whoever read the lines may have gone: then they are lost, and the node goes on.
        let lines =
            fmt::layer().with_writer(stderr).with_ansi(stderr().is_terminal()).log_internal_errors(false);
        let lines = match settings.format {
            LogFormat::Text => lines.fmt_fields(EscapedFields).boxed(),
            LogFormat::Json => lines.json().flatten_event(true).with_writer(|| EscapedJson(stderr())).boxed(),
        };
        let set = tracing_subscriber::registry().with(filter).with(Quiet).with(lines).try_init();
        set.map_err(|error| Failure::new(exit::FAILED, format!("cannot set up the log: {error}")))?;
        Ok(Self { filter: handle, format: settings.format })
    }

    /// Another level; another format has to wait for the next start.
    pub(super) fn set(&self, settings: &Log) {
        let set = filter(&settings.level).map_err(|error| error.to_string());
        let set = set.and_then(|filter| self.filter.reload(filter).map_err(|error| error.to_string()));
        if let Err(error) = set {
            tracing::error!(error, "the log level stays as it was");
        }
        if settings.format != self.format {
            tracing::warn!("log.format counts from the next start on");
        }
    }
}

fn filter(level: &str) -> Result<EnvFilter, ParseError> {
    Quiet::follow(level);
    if ["warn", "info", "debug", "trace"].contains(&level) {
        EnvFilter::try_new(format!("{level},{QUIET}"))
    } else {
        EnvFilter::try_new(level)
    }
}
