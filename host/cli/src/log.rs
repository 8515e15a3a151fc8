//! Logging to standard error.

mod escaping;

use super::{Failure, exit};
use escaping::{EscapedFields, EscapedJson};
use muster_base::log_dedup::LogDedupLayer;
use muster_settings::{LogFormat, LogSettings};
use std::io::{IsTerminal, stderr};
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt, reload};

/// Keeps libraries at `warn` when `log.level` is a plain level. Explicit directives can enable them.
const LIBRARY_DIRECTIVES: &str = "openraft=warn,wasmtime=warn,cranelift_codegen=warn,h2=warn,hyper=warn";

/// Handle for changing the log level at runtime.
pub(super) struct LogControl {
    filter: reload::Handle<EnvFilter, Registry>,
}

impl LogControl {
    /// Installs the global subscriber.
    pub(super) fn start(settings: &LogSettings) -> Result<Self, Failure> {
        let invalid = |error| Failure::new(exit::USAGE, format!("log.level: {error}"));
        let (filter, handle) = reload::Layer::new(filter(&settings.level).map_err(invalid)?);
        // If the reader has gone away, drop the lines and keep running.
        let layer =
            fmt::layer().with_writer(stderr).with_ansi(stderr().is_terminal()).log_internal_errors(false);
        let layer = match settings.format {
            LogFormat::Text => layer.fmt_fields(EscapedFields).boxed(),
            LogFormat::Json => layer.json().flatten_event(true).with_writer(|| EscapedJson(stderr())).boxed(),
        };
        let result = tracing_subscriber::registry().with(filter).with(LogDedupLayer).with(layer).try_init();
        result.map_err(|error| Failure::new(exit::FAILED, format!("cannot initialize logging: {error}")))?;
        Ok(Self { filter: handle })
    }

    pub(super) fn set_level(&self, level: &str) {
        let result = filter(level).map_err(|error| error.to_string());
        let result = result.and_then(|filter| self.filter.reload(filter).map_err(|error| error.to_string()));
        if let Err(error) = result {
            tracing::error!(error, "failed to change the log level; keeping the previous one");
        }
    }
}

fn filter(level: &str) -> Result<EnvFilter, ParseError> {
    LogDedupLayer::set_directives(level);
    if ["warn", "info", "debug", "trace"].contains(&level) {
        EnvFilter::try_new(format!("{level},{LIBRARY_DIRECTIVES}"))
    } else {
        EnvFilter::try_new(level)
    }
}
