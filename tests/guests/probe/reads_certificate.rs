//! Reports the target's certificate, after `fetch`, a plain `fetch` or, by default, `dial`.

#![cfg(target_family = "wasm")]

use muster_sdk::health_check::*;

struct Guest;

impl HealthCheck for Guest {
    fn describe() -> Descriptor {
        Descriptor::new("guest", "1.0.0", "").setting(Setting::text("what", ""))
    }

    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let (tls, request) = (Tls::new().any_certificate(), Request::get("/"));
        let certificate = match settings.text("what") {
            "fetch" => net.status_tls(&tls, &request)?.ok().and_then(|_| net.peer_certificate()),
            "plain" => net.connect(None).ok().and_then(|connection| connection.peer_certificate()),
            _ => {
                let mut connection = net.connect(None).map_err(|error| Fault::internal(error.reason()))?;
                connection.secure(&tls)?.ok().and_then(|_| connection.peer_certificate())
            }
        };
        let describe = |found: Certificate| {
            format!("{} {:?} {} {}", found.issuer, found.names, found.not_after_ms, found.sha256)
        };
        Ok(Verdict::warning("guest.seen", certificate.map_or_else(|| "none".to_owned(), describe)))
    }
}

muster_sdk::export_health_check!(Guest);
