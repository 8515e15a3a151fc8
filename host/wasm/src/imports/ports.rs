//! The `ports` interface: other ports of a check's target.

use crate::bindings::since_v0_1_8::ports::Host;
use crate::input::requests::CheckInput;
use crate::policy::port_list::PortList;
use crate::sandbox::guest_state::GuestState;
use crate::trace::HostCallSource;
use crate::trace::json::Never;
use serde_json::json;
use tokio::time::Instant;

impl Host for GuestState {
    fn select_port(&mut self, port: Option<u16>) -> wasmtime::Result<bool> {
        let is_unchanged = self.call.scope.route().is_some_and(|route| route.selected_port == port);
        if is_unchanged {
            return Ok(true);
        }
        // A cached prefix always goes to the check's own port.
        self.call.replay.next_reply(|_| false)?;
        self.call.replay.stop_recording();
        // The settings decide, so a replay is refused the same ports.
        let input = self.check_input()?;
        if let Some(reason) = port.and_then(|port| refusal(input, port)) {
            self.call.forbid(reason);
            return Ok(false);
        }
        let started = Instant::now();
        let source =
            self.call.begin_host_call::<Result<(), Never>>("ports.select-port", |_| json!({"port": port}))?;
        if let HostCallSource::Live(pending) = source {
            self.call.end_host_call(&pending, started, || Ok::<(), Never>(()));
        }
        self.call.log_host_call("ports.select-port", started, || {
            port.map_or_else(|| "the check's own".to_owned(), |port| port.to_string())
        });
        if let Some(route) = self.call.scope.route_mut() {
            route.selected_port = port;
        }
        if let Some(sockets) = &self.sockets {
            sockets.retarget(self.call.target());
        }
        Ok(true)
    }
}

/// Returns why `port` may not be selected.
fn refusal(input: &CheckInput, port: u16) -> Option<String> {
    if port == input.target.port {
        return None;
    }
    let Some(key) = &input.ports_setting else {
        return Some("add to [grants] in the manifest: ports = \"the setting that lists them\"".to_owned());
    };
    let list = input.settings.get(key).and_then(|text| PortList::parse(text).ok());
    let is_listed = list.is_some_and(|list| list.contains(port));
    (!is_listed).then(|| format!("port {port} is not listed in the setting '{key}'"))
}
