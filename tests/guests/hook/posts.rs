//! Posts the events to the secret `url`, and puts that secret into the reason for a rejection.

#![cfg(target_family = "wasm")]

use muster_sdk::event_hook::*;

struct Guest;

/// If a test patches this, the guest requires one more setting.
static VARIANT: [u8; 22] = *b"wrong=honest          ";

impl EventHook for Guest {
    fn describe() -> Descriptor {
        let descriptor = Descriptor::new("guest", "1.0.0", "").setting(Setting::secret("url", ""));
        match std::hint::black_box(&VARIANT)[6] {
            b'h' => descriptor,
            _ => descriptor.setting(Setting::text("channel", "").required()),
        }
    }

    fn deliver(events: &[Event], settings: &Settings, endpoints: &impl Endpoints) -> Result<Delivery, Fault> {
        let line = |event: &Event| format!("{} {} {:?};", event.id, event.time_ms, event.field("service"));
        let request = Request::post("?sign=1", events.iter().map(line).collect::<String>());
        Ok(match Delivery::of(&endpoints.fetch("url", &request)) {
            Delivery::Rejected(reason) => Delivery::rejected(format!("{reason} at {}", settings.text("url"))),
            other => other,
        })
    }
}

muster_sdk::export_event_hook!(Guest);
