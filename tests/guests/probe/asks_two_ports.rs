//! Reads a greeting, and then a number from a page on the port in `ports`. The test selects a defect by patching
//! the component.

#![cfg(target_family = "wasm")]

use muster_sdk::health_check::*;

struct Guest;

static VARIANT: [u8; 22] = *b"wrong=honest          ";

fn is(variant: &str) -> bool {
    std::hint::black_box(&VARIANT)[6..].trim_ascii() == variant.as_bytes()
}

impl HealthCheck for Guest {
    fn describe() -> Descriptor {
        Descriptor::new("guest", "1.0.0", "asks two ports").setting(Setting::text("ports", "the second port"))
    }

    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        match is_greeted(net) {
            Ok(true) => {}
            Ok(false) => return Ok(Verdict::failed("guest.greeting", "no greeting")),
            Err(error) => return Ok(error.verdict("guest")),
        }
        if let Err(error) = net.select_port(settings.text("ports").parse().ok()) {
            return Ok(error.verdict("guest"));
        }
        let mut page = net.fetch(&Request::get("/varz"));
        if page.is_err() && is("retries") {
            page = net.fetch(&Request::get("/varz"));
        }
        let page = match page {
            Ok(page) => page,
            Err(_) if is("optional-port") => return Ok(Verdict::passed()),
            Err(error) => return Ok(error.verdict("guest")),
        };
        assert!(!is("unwraps") || page.body.first().is_some_and(u8::is_ascii_digit), "not a number");
        let is_up = if is("any-status") { page.status >= 200 } else { page.status == 200 };
        Ok(if is_up { Verdict::passed() } else { Verdict::failed("guest.status", "an error page") })
    }
}

fn is_greeted(net: &impl Net) -> Result<bool, DialError> {
    let mut greeting = [0; 4];
    net.connect(None)?.read_exact(&mut greeting)?;
    Ok(&greeting == b"well")
}

muster_sdk::export_health_check!(Guest);
