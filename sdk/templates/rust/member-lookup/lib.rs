//! `{{name}}`: fetches the member list from a URL, one member per line.

use muster_sdk::member_lookup::*;
use muster_sdk::nacos;

/// Polls the URL in the setting `url`.
pub struct {{type}};

impl MemberLookup for {{type}} {
    fn describe() -> Descriptor {
        Descriptor::new("{{name}}", env!("CARGO_PKG_VERSION"), "fetches members from a URL, one per line")
            .setting(Setting::text("url", "URL of the member list, http:// or https://").required())
            .setting(
                Setting::integer("interval", 1000, 3_600_000, "polling interval in milliseconds")
                    .default("5000"),
            )
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let url = settings.text("url");
        if url.starts_with("http://") || url.starts_with("https://") {
            return Vec::new();
        }
        vec![Problem::new("url", "must begin with http:// or https://")]
    }

    fn find(
        _: &ThisNode,
        settings: &Settings,
        cookie: Option<&[u8]>,
        sources: &impl Sources,
    ) -> Result<Answer, Fault> {
        let next = settings.millis("interval")?.unwrap_or(Duration::from_secs(5));
        let response =
            sources.fetch("url", &Request::get("")).map_err(|error| Fault::internal(error.reason()))?;
        if response.status != 200 {
            // On a fault, the node keeps its current members.
            return Err(Fault::internal(format!("status {}", response.status)));
        }
        if response.cut {
            return Err(Fault::internal("the list is too long"));
        }
        if !response.body.is_empty() && cookie == Some(&response.body) {
            return Ok(Answer::same(next));
        }
        let text = String::from_utf8(response.body).map_err(|_| Fault::internal("the list is not UTF-8"))?;
        let members = nacos::members(&text).map_err(|bad| Fault::internal(bad.to_string()))?;
        if members.is_empty() {
            return Err(Fault::internal("the list is empty"));
        }
        let cookie = if text.len() <= 4096 { text.into_bytes() } else { Vec::new() };
        Ok(Answer::members(members, cookie, next))
    }
}

muster_sdk::export_member_lookup!({{type}});

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::FakeSources;

    fn find(sources: &FakeSources, cookie: Option<&[u8]>) -> Result<Answer, Fault> {
        let settings = Settings::with_defaults(&{{type}}::describe(), &[("url", "http://members/")]);
        let node = ThisNode { address: "10.0.0.1".to_owned(), port: 8848, standalone: false };
        {{type}}::find(&node, &settings, cookie, sources)
    }

    #[test]
    fn identical_list_is_reported_as_unchanged() {
        let sources = FakeSources::new().responds(200, "10.0.0.1:8848\n10.0.0.2:8848\n");
        let Ok(Answer::Changed(first)) = find(&sources, None) else { panic!("no list") };
        assert_eq!(first.members.len(), 2);
        let sources = FakeSources::new().responds(200, "10.0.0.1:8848\n10.0.0.2:8848\n");
        assert!(matches!(find(&sources, Some(&first.cookie)), Ok(Answer::Unchanged(5000))));
    }

    #[test]
    fn invalid_or_empty_response_is_a_fault() {
        for (status, body) in [(500, "10.0.0.1"), (200, ""), (200, "<html>no list</html>")] {
            assert!(find(&FakeSources::new().responds(status, body), None).is_err(), "{status} {body:?}");
        }
        assert!(find(&FakeSources::new(), None).is_err(), "no response");
    }
}
