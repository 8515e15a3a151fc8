//! Logging to standard error.

mod escaping;

use super::Failure;
use escaping::{EscapedFields, EscapedJson};
use muster_base::request_trace::{ACCESS_LOG_TARGET, SPAN_TARGET};
use muster_server::log_dedup::LogDedupLayer;
use muster_settings::{LogFormat, LogSettings};
use std::io::{IsTerminal, stderr};
use tracing_subscriber::filter::ParseError;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt, reload};

/// Keeps libraries at `warn` unless `log.level` names them.
const LIBRARY_DIRECTIVES: &str =
    "openraft=warn,wasmtime=warn,cranelift_codegen=warn,h2=warn,hyper=warn,ldap3=error";

/// Handle for changing the level and the access log at runtime.
pub(super) struct LogControl {
    filter: reload::Handle<EnvFilter, Registry>,
}

impl LogControl {
    /// Installs the global subscriber.
    pub(super) fn start(settings: &LogSettings) -> Result<Self, Failure> {
        let invalid = |error| Failure::usage(format!("log.level: {error}"));
        let (filter, handle) = reload::Layer::new(filter(settings).map_err(invalid)?);
        // If the reader has gone away, drop the lines and keep running.
        let layer =
            fmt::layer().with_writer(stderr).with_ansi(stderr().is_terminal()).log_internal_errors(false);
        let layer = match settings.format {
            LogFormat::Text => layer.fmt_fields(EscapedFields).boxed(),
            LogFormat::Json => layer.json().flatten_event(true).with_writer(|| EscapedJson(stderr())).boxed(),
        };
        let result = tracing_subscriber::registry().with(filter).with(LogDedupLayer).with(layer).try_init();
        result.map_err(|error| Failure::failed(format!("cannot initialize logging: {error}")))?;
        Ok(Self { filter: handle })
    }

    pub(super) fn reload(&self, settings: &LogSettings) {
        let result = filter(settings).map_err(Failure::usage);
        let result = result.and_then(|filter| self.filter.reload(filter).map_err(Failure::failed));
        if let Err(error) = result {
            tracing::error!(
                error = error.to_string(),
                "failed to change the log level; keeping the previous one"
            );
        }
    }
}

fn filter(settings: &LogSettings) -> Result<EnvFilter, ParseError> {
    let level = settings.level.as_str();
    LogDedupLayer::set_directives(level);
    // Of two directives for one target, the later wins.
    let mut directives = Vec::new();
    if level.split(',').any(|directive| ["info", "debug", "trace"].contains(&directive)) {
        directives.push(LIBRARY_DIRECTIVES.to_owned());
    }
    directives.push(level.to_owned());
    directives.push(if settings.access {
        format!("{ACCESS_LOG_TARGET}=info,{SPAN_TARGET}=debug")
    } else {
        format!("{ACCESS_LOG_TARGET}=off")
    });
    EnvFilter::try_new(directives.join(","))
}
