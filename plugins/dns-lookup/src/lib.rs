//! `dns`: discovers members from the SRV or address records of a DNS name, such as a Kubernetes headless
//! service.

use muster_sdk::member_lookup::*;
use muster_sdk::nacos;

/// Member lookup that polls DNS.
pub struct Dns;

impl MemberLookup for Dns {
    fn describe() -> Descriptor {
        Descriptor::new(
            "dns",
            env!("CARGO_PKG_VERSION"),
            "discovers members from the SRV or address records of a DNS name",
        )
        .setting(
            Setting::text("name", "fully qualified name, such as muster.default.svc.cluster.local")
                .required(),
        )
        .setting(
            Setting::choice("records", &["srv", "address"], "type of the records that list the members")
                .default("srv"),
        )
        .setting(Setting::integer(
            "port",
            1,
            65_535,
            "main port of the members; defaults to the SRV record's port, or else this node's",
        ))
        .setting(
            Setting::choice(
                "members",
                &["addresses", "targets"],
                "whether members are identified by address or by SRV target host name",
            )
            .default("addresses"),
        )
        .setting(
            Setting::integer("interval", 1_000, 3_600_000, "polling interval in milliseconds")
                .default("5000"),
        )
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let mut problems = Vec::new();
        if !is_valid_name(settings.text("name")) {
            problems.push(Problem::new(
                "name",
                "must be a fully qualified name, such as muster.default.svc.cluster.local",
            ));
        }
        if settings.text("records") == "address" && settings.text("members") == "targets" {
            problems.push(Problem::new("members", "address records have no targets"));
        }
        problems
    }

    fn find(
        _: &ThisNode,
        settings: &Settings,
        cookie: Option<&[u8]>,
        sources: &impl Sources,
    ) -> Result<Answer, Fault> {
        let interval = settings.millis("interval")?.unwrap_or(Duration::from_secs(5));
        let name = settings.text("name");
        let port = settings.number("port")?;
        let records = if settings.text("records") == "address" {
            sources.addresses("name").map(|records| members_from_addresses(records, port))
        } else {
            let by_target = settings.text("members") == "targets";
            sources.services("name").map(|records| members_from_srv(records, port, by_target))
        };
        let members =
            records.map_err(|error| Fault::internal(format!("{name}: {}", error_message(error))))?;
        let entries: Vec<String> = members
            .iter()
            .map(|member| format!("{}:{}", member.address, member.port.unwrap_or_default()))
            .collect();
        let stamp = nacos::stamp(entries.join("\n").as_bytes());
        if cookie == Some(stamp.as_bytes()) {
            return Ok(Answer::same(interval));
        }
        Ok(Answer::members(members, stamp, interval))
    }
}

fn members_from_addresses(records: Vec<String>, port: Option<u16>) -> Vec<Member> {
    records.into_iter().map(|address| Member::new(address, port)).collect()
}

/// Returns one member per target. If a target has several addresses (IPv4 and IPv6, for example), the first
/// is used.
fn members_from_srv(records: Vec<Service>, port: Option<u16>, by_target: bool) -> Vec<Member> {
    let mut members: Vec<Member> = Vec::new();
    for service in records {
        let address = if by_target { Some(service.target) } else { service.addresses.into_iter().next() };
        let member = address.map(|address| Member::new(address, Some(port.unwrap_or(service.port))));
        members.extend(member.filter(|member| !members.contains(member)));
    }
    members
}

fn error_message(error: NameError) -> String {
    match error {
        NameError::Missing => "no records found".to_owned(),
        NameError::Denied => "the node does not grant it".to_owned(),
        NameError::TimedOut => "DNS query timed out".to_owned(),
        NameError::TooMany => "too many records".to_owned(),
        NameError::BadName => "invalid DNS name".to_owned(),
        NameError::Other(text) => text,
    }
}

/// Returns whether `text` is a valid DNS name. The trailing dot is optional.
fn is_valid_name(text: &str) -> bool {
    let name = text.strip_suffix('.').unwrap_or(text);
    let is_label_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    let label = |label: &str| !label.is_empty() && label.len() <= 63 && label.chars().all(is_label_char);
    name.len() <= 253 && name.split('.').all(label)
}

muster_sdk::export_member_lookup!(Dns);

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::FakeSources;

    fn find(pairs: &[(&str, &str)], cookie: Option<&[u8]>, sources: &FakeSources) -> Result<Answer, Fault> {
        let node = ThisNode { address: "10.0.0.1".to_owned(), port: 8848, standalone: false };
        let pairs = [&[("name", "muster.example")], pairs].concat();
        Dns::find(&node, &Settings::with_defaults(&Dns::describe(), &pairs), cookie, sources)
    }

    fn members(result: Result<Answer, Fault>) -> Vec<(String, Option<u16>)> {
        let Ok(Answer::Changed(changed)) = result else { panic!("no list: {result:?}") };
        changed.members.into_iter().map(|member| (member.address, member.port)).collect()
    }

    fn service(target: &str, port: u16, addresses: &[&str]) -> Service {
        let addresses = addresses.iter().map(|address| (*address).to_owned()).collect();
        Service { target: target.to_owned(), port, priority: 1, weight: 1, addresses }
    }

    #[test]
    fn srv_records_yield_addresses_or_targets() {
        let records = vec![
            service("m-0.example", 8848, &["10.0.0.1", "fd00::1"]),
            service("m-1.example", 8850, &["10.0.0.2"]),
            service("m-2.example", 8848, &["10.0.0.1"]),
        ];
        let sources = FakeSources::new().serves("name", Ok(records));
        let by_address = [("10.0.0.1".to_owned(), Some(8848)), ("10.0.0.2".to_owned(), Some(8850))];
        assert_eq!(members(find(&[], None, &sources)), by_address);
        let by_name = members(find(&[("members", "targets"), ("port", "9000")], None, &sources));
        assert_eq!(by_name[2], ("m-2.example".to_owned(), Some(9000)));
    }

    #[test]
    fn address_records_use_the_default_or_configured_port() {
        let addresses = || vec!["10.0.0.1".to_owned(), "10.0.0.2".to_owned()];
        let sources = FakeSources::new().resolves("name", Ok(addresses()));
        let pairs = [("records", "address")];
        assert_eq!(members(find(&pairs, None, &sources))[1], ("10.0.0.2".to_owned(), None));
        let at_port = [("records", "address"), ("port", "9000")];
        assert_eq!(members(find(&at_port, None, &sources))[1].1, Some(9000));
        let Ok(Answer::Changed(first)) = find(&pairs, None, &sources) else { panic!("no list") };
        assert_eq!(find(&pairs, Some(&first.cookie), &sources), Ok(Answer::Unchanged(5000)));
    }

    #[test]
    fn failed_lookup_is_a_fault() {
        let timed_out = FakeSources::new().serves("name", Err(NameError::TimedOut));
        let fault = find(&[], Some(b"x"), &timed_out).unwrap_err();
        assert_eq!(fault, Fault::Internal("muster.example: DNS query timed out".to_owned()));
        assert!(
            matches!(find(&[], None, &FakeSources::new()), Err(Fault::Internal(text)) if text.contains("grant"))
        );
    }

    #[test]
    fn invalid_names_and_targets_without_srv_are_rejected() {
        for name in ["muster.svc.cluster.local.", "_muster._tcp.svc.cluster.local", "m"] {
            assert!(is_valid_name(name), "{name}");
        }
        for name in ["", ".", "a..b", "a b", "http://a", &"a".repeat(64)] {
            assert!(!is_valid_name(name), "{name}");
        }
        let pairs = [("name", "a"), ("records", "address"), ("members", "targets")];
        assert_eq!(Dns::validate(&Settings::with_defaults(&Dns::describe(), &pairs)).len(), 1);
    }
}
