//! `{{name}}`: posts events to a URL, one per line.

use muster_sdk::event_hook::*;

/// Posts to the URL in the setting `url`.
pub struct {{type}};

impl EventHook for {{type}} {
    fn describe() -> Descriptor {
        Descriptor::new("{{name}}", env!("CARGO_PKG_VERSION"), "posts events to a URL, one per line")
            .setting(Setting::text("url", "URL of the receiver, http:// or https://").required())
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let url = settings.text("url");
        if url.starts_with("http://") || url.starts_with("https://") {
            return Vec::new();
        }
        vec![Problem::new("url", "must begin with http:// or https://")]
    }

    fn deliver(events: &[Event], _: &Settings, endpoints: &impl Endpoints) -> Result<Delivery, Fault> {
        // An event may be delivered more than once; its ID lets the receiver detect that.
        let line = |event: &Event| format!("{} {} {}\n", event.id, event.kind, event.summary);
        let body: String = events.iter().map(line).collect();
        let request = Request::post("", body).header("content-type", "text/plain; charset=utf-8");
        Ok(Delivery::of(&endpoints.fetch("url", &request)))
    }
}

muster_sdk::export_event_hook!({{type}});

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::FakeEndpoints;

    fn deliver(endpoints: &FakeEndpoints) -> Delivery {
        let events = [Event::new("1", "test", "first"), Event::new("2", "test", "second")];
        {{type}}::deliver(&events, &Settings::default(), endpoints).unwrap()
    }

    #[test]
    fn batch_is_sent_in_one_request() {
        let endpoints = FakeEndpoints::new().responds(204, "");
        assert_eq!(deliver(&endpoints), Delivery::Delivered);
        assert_eq!(endpoints.requests()[0].1.body, b"1 test first\n2 test second\n");
    }

    #[test]
    fn only_temporary_failures_are_retried() {
        assert!(matches!(deliver(&FakeEndpoints::new().responds(503, "")), Delivery::Retry(_)));
        assert!(matches!(deliver(&FakeEndpoints::new().responds(404, "")), Delivery::Rejected(_)));
    }
}
