//! The `host` interface: logging and the remaining time.

use crate::bindings::since_v0_1_4::host::{Host, Level};
use crate::sandbox::guest_state::GuestState;
use crate::sanitize;
use crate::trace::Turn;
use crate::trace::json::Never;
use serde_json::json;

/// Maximum length of a log line, in bytes.
const LINE: usize = 512;

impl Host for GuestState {
    fn log(&mut self, level: Level, message: String) -> wasmtime::Result<()> {
        let began = tokio::time::Instant::now();
        self.call.opening.is_not_for_others();
        let turn = self.call.turn::<Result<(), Never>>(
            "host.log",
            |sent| json!({"level": word(level), "message": sent.value(message.as_str())}),
        )?;
        if let Turn::Live(pending) = turn {
            self.call.done(&pending, began, || Ok::<(), Never>(()));
        }
        if let Some(tape) = &self.call.tape {
            tape.logged(&message);
        }
        if level == Level::Error {
            // Substitute for standard error in languages that stub it out.
            self.stderr.add(format!("{message}\n").as_bytes());
        }
        if self.call.log_lines == 0 {
            return Ok(());
        }
        self.call.log_lines -= 1;
        let (plugin, message) = (&*self.plugin, sanitize::one_line(&message, LINE));
        match level {
            Level::Debug => tracing::debug!(plugin, message, "plugin log"),
            Level::Info => tracing::info!(plugin, message, "plugin log"),
            Level::Warn => tracing::warn!(plugin, message, "plugin log"),
            Level::Error => tracing::error!(plugin, message, "plugin log"),
        }
        if self.call.trace.is_some() {
            self.call.note("host.log", tokio::time::Instant::now(), || message);
        }
        Ok(())
    }

    fn remaining_ms(&mut self) -> wasmtime::Result<u32> {
        let began = tokio::time::Instant::now();
        self.call.opening.end();
        self.call.opening.is_not_for_others();
        match self.call.turn::<Result<u32, Never>>("host.remaining-ms", |_| json!(null))? {
            Turn::Played(Ok(left)) => Ok(left),
            Turn::Played(Err(never)) => match never {},
            Turn::Live(pending) => {
                let left = u32::try_from(self.call.remaining().as_millis()).unwrap_or(u32::MAX);
                self.call.done(&pending, began, || Ok::<_, Never>(left));
                Ok(left)
            }
        }
    }
}

const fn word(level: Level) -> &'static str {
    match level {
        Level::Debug => "debug",
        Level::Info => "info",
        Level::Warn => "warn",
        Level::Error => "error",
    }
}
