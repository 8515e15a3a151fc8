//! The `host` interface: logging and the remaining time.

use crate::bindings::since_v0_1_8::host::{Host, Level};
use crate::policy::call_scope::CallScope;
use crate::sandbox::guest_state::GuestState;
use crate::sanitize;
use crate::trace::HostCallSource;
use crate::trace::json::Never;
use serde_json::json;

/// Maximum length of a log line, in bytes.
const MAX_LOG_LINE_BYTES: usize = 512;

impl Host for GuestState {
    fn log(&mut self, level: Level, mut message: String) -> wasmtime::Result<()> {
        let started = tokio::time::Instant::now();
        self.call.replay.mark_uncacheable();
        let source = self.call.begin_host_call::<Result<(), Never>>(
            "host.log",
            |encoder| json!({"level": level_name(level), "message": encoder.value(message.as_str())}),
        )?;
        if let HostCallSource::Live(pending) = source {
            self.call.end_host_call(&pending, started, || Ok::<(), Never>(()));
        }
        if let Some(tape) = &self.call.tape {
            tape.scan_log(&message);
        }
        if level == Level::Error {
            // Substitute for standard error in languages that stub it out.
            self.stderr.append(format!("{message}\n").as_bytes());
        }
        if self.call.log_lines == 0 {
            return Ok(());
        }
        self.call.log_lines -= 1;
        self.call.redact_message(&mut message);
        let plugin = &*self.plugin;
        let message = sanitize::one_line(&message, MAX_LOG_LINE_BYTES);
        if let (Level::Warn, CallScope::Validation(_, warnings)) = (level, &mut self.call.scope) {
            warnings.push(message);
            return Ok(());
        }
        match level {
            Level::Debug => tracing::debug!(plugin, message, "plugin log"),
            Level::Info => tracing::info!(plugin, message, "plugin log"),
            Level::Warn => tracing::warn!(plugin, message, "plugin log"),
            Level::Error => tracing::error!(plugin, message, "plugin log"),
        }
        if self.call.trace.is_some() {
            self.call.log_host_call("host.log", tokio::time::Instant::now(), || message);
        }
        Ok(())
    }

    fn remaining_ms(&mut self) -> wasmtime::Result<u32> {
        let started = tokio::time::Instant::now();
        self.call.replay.stop_recording();
        self.call.replay.mark_uncacheable();
        match self.call.begin_host_call::<Result<u32, Never>>("host.remaining-ms", |_| json!(null))? {
            HostCallSource::Replayed(Ok(remaining)) => Ok(remaining),
            HostCallSource::Live(pending) => {
                let remaining = u32::try_from(self.call.remaining().as_millis()).unwrap_or(u32::MAX);
                self.call.end_host_call(&pending, started, || Ok::<_, Never>(remaining));
                Ok(remaining)
            }
        }
    }
}

const fn level_name(level: Level) -> &'static str {
    match level {
        Level::Debug => "debug",
        Level::Info => "info",
        Level::Warn => "warn",
        Level::Error => "error",
    }
}
