//! Fails if the target's response is that of the previous probe. `what` selects another port, or another behaviour.

#![cfg(target_family = "wasm")]

use muster_sdk::health_check::*;

struct Guest;

static VARIANT: [u8; 22] = *b"wrong=honest          ";

impl HealthCheck for Guest {
    fn describe() -> Descriptor {
        Descriptor::new("guest", "1.0.0", "")
            .setting(Setting::text("what", ""))
            .setting(Setting::text("ports", ""))
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        Vec::from_iter(match settings.text("what") {
            "outdated" => validation::is_new("what").then(|| Problem::new("what", "is outdated")),
            "date" => validation::require_release("0.6.0", "what", "the date"),
            _ => None,
        })
    }

    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let what = settings.text("what");
        let said = |message: String| Ok(Verdict { message, ..Verdict::passed() });
        if what == "fetches" {
            return match net.fetch(&Request::get("/")) {
                Ok(Response { status, body, cut, .. }) => said(format!("{status} {} {cut}", body.len())),
                Err(error) => Ok(error.verdict("guest")),
            };
        }
        let counter = match read_counter(net, what.parse().ok()) {
            Ok(counter) => counter,
            Err(error) => return Ok(error.verdict("guest")),
        };
        let forgets = what == "forgets" || std::hint::black_box(&VARIANT).starts_with(b"wrong=forgets");
        if !forgets {
            net.save_state(&counter);
        }
        match what {
            "faults" => Err(Fault::Internal("after saving".into())),
            "date" => said(std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos().to_string()),
            "computes" => {
                while net.cpu_time() < Duration::from_millis(5) {}
                said("computed".into())
            }
            "only-saves" => Ok(Verdict::passed()),
            _ if net.state() == counter => Ok(Verdict::failed("guest.stalled", "stalled")),
            _ => said(String::from_utf8_lossy(&counter).into_owned()),
        }
    }
}

fn read_counter(net: &impl Net, port: Option<u16>) -> Result<Vec<u8>, DialError> {
    net.select_port(port)?;
    let mut connection = net.connect(None)?;
    connection.write_all(b"?")?;
    let mut counter = [0; 2 * MAX_STATE_BYTES];
    let length = connection.read(&mut counter)?;
    Ok(counter[..length].to_vec())
}

muster_sdk::export_health_check!(Guest);
