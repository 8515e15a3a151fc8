//! Expects `ping` to be echoed over UDP. `what` selects a way to exceed a limit or time out.

#![cfg(target_family = "wasm")]

use muster_sdk::health_check::*;

struct Guest;

impl HealthCheck for Guest {
    fn describe() -> Descriptor {
        Descriptor::new("guest", "1.0.0", "").setting(Setting::text("what", ""))
    }

    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        Ok(match exchange(net, settings.text("what")) {
            Ok(response) if response == b"ping" => Verdict::passed(),
            Ok(_) => Verdict::failed("guest.other", "another response"),
            Err(error) => Verdict::failed("guest.failed", error.reason()),
        })
    }
}

fn exchange(net: &impl Net, what: &str) -> Result<Vec<u8>, DialError> {
    let mut socket = net.udp()?;
    loop {
        match what {
            "sockets" => socket = net.udp()?,
            "flood" => socket.send(&[])?,
            _ => break,
        }
    }
    socket.send(b"ping")?;
    socket.receive((what == "impatient").then_some(Duration::from_millis(20)))
}

muster_sdk::export_health_check!(Guest);
