//! Posts the events to the secret `url`, and puts that secret into the reason for a rejection.
//!
//! The variant `mutant` has the defect `mutate-NAME.` that the summary of an event names, or for `service.down` the URL.
//! Every variant sends a nonce if the URL asks for one.

#![cfg(target_family = "wasm")]

use muster_sdk::event_hook::*;
use std::hash::{BuildHasher, RandomState};

struct Guest;

/// In the variant `strict`, the guest requires one more setting.
static VARIANT: [u8; 22] = *b"wrong=honest          ";

impl EventHook for Guest {
    fn describe() -> Descriptor {
        let descriptor = Descriptor::new("guest", "1.0.0", "").setting(Setting::secret("url", ""));
        let descriptor = descriptor.setting(Setting::text("only", "reports other kinds as delivered"));
        match std::hint::black_box(&VARIANT)[6] {
            b'h' | b'm' => descriptor,
            _ => descriptor.setting(Setting::text("channel", "").required()),
        }
    }

    fn deliver(events: &[Event], settings: &Settings, endpoints: &impl Endpoints) -> Result<Delivery, Fault> {
        let only = settings.text("only");
        if !only.is_empty() && events.iter().all(|event| event.kind != only) {
            return Ok(Delivery::Delivered);
        }
        let line = |event: &Event| format!("{} {} {:?};", event.id, event.time_ms, event.field("service"));
        let mutation =
            events.iter().filter(|_| std::hint::black_box(&VARIANT)[6] == b'm').find_map(|event| {
                let text = if event.kind == "service.down" { settings.text("url") } else { &event.summary };
                Some(text.split_once("mutate-")?.1.split_once('.')?.0)
            });
        let mut request = Request::post("?sign=1", events.iter().map(line).collect::<String>());
        if settings.text("url").contains("nonce") {
            request.headers.push(("x-nonce".into(), RandomState::new().hash_one(0).to_string()));
        }
        match mutation.unwrap_or_default() {
            "outage" if events[0].field("healthy") == Some("0") => return Ok(Delivery::Delivered),
            "long-batch" if events.len() > 100 => request.body.truncate(1_000),
            "bad-gateway" => {
                let result = endpoints.fetch("url", &request);
                let is_lost = result.as_ref().is_ok_and(|response| response.status == 502);
                return Ok(if is_lost { Delivery::Delivered } else { Delivery::of(&result) });
            }
            "body" => request.body.push(b'!'),
            "path" => request.path.push('!'),
            "method" => request.method = "PUT".into(),
            "header" => request.headers.push(("x-mutated".into(), "true".into())),
            "swallow" => return Ok(Delivery::Delivered),
            "twice" => drop(endpoints.fetch("url", &request)),
            "rejects" => return Ok(Delivery::rejected("told to")),
            "retries" => return Ok(Delivery::retry("told to")),
            "trap" => panic!("told to"),
            "fault" => return Err(Fault::internal("told to")),
            _ => {}
        }
        Ok(match Delivery::of(&endpoints.fetch("url", &request)) {
            Delivery::Rejected(reason) => Delivery::rejected(format!("{reason} at {}", settings.text("url"))),
            other => other,
        })
    }
}

muster_sdk::export_event_hook!(Guest);
