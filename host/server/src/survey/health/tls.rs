//! Warnings about the clients that do not use a member's TLS, or refuse its certificate.

use muster_api::members::{CodedFinding, MemberReport, SeenClient, ServerCertificate};
use std::collections::BTreeMap;

/// Maximum number of addresses in a warning.
const MAX_NAMED: usize = 16;

pub(super) fn warnings(members: &[MemberReport]) -> impl Iterator<Item = CodedFinding> {
    let statuses = members.iter().filter_map(|member| member.read_status().ok()?);
    let ports: Vec<_> = statuses.filter_map(|status| status.certificates).flatten().collect();
    let plaintext = describe(&ports, |port| &port.plaintext_clients).map(|clients| CodedFinding {
        code: "tls-plaintext-clients".into(),
        what: format!("clients connect without TLS, which fails with plaintext = false: {clients}"),
        advice:
            "move them to TLS, also for their logins; see \"TLS\" in \"Connect an application\" in the manual"
                .into(),
    });
    let refusing = describe(&ports, |port| &port.refusing_clients).map(|clients| CodedFinding {
        code: "tls-certificate-refused".into(),
        what: format!("clients refuse the certificate of a member: {clients}"),
        advice: "check that each certificate names the address that they use, and that they trust its CA"
            .into(),
    });
    plaintext.into_iter().chain(refusing)
}

/// Lists the selected clients of all ports, the latest first.
fn describe(
    ports: &[ServerCertificate],
    select: fn(&ServerCertificate) -> &Vec<SeenClient>,
) -> Option<String> {
    let mut ages = BTreeMap::new();
    for port in ports {
        for SeenClient { address, seconds_ago } in select(port) {
            let age = ages.entry((address, &port.port)).or_insert(*seconds_ago);
            *age = (*age).min(*seconds_ago);
        }
    }
    let mut clients = Vec::from_iter(ages);
    clients.sort_by_key(|(_, age)| *age);
    let named = clients.iter().take(MAX_NAMED);
    let texts: Vec<_> =
        named.map(|((address, port), age)| format!("{address} ({port}, {age} s ago)")).collect();
    (!texts.is_empty()).then(|| texts.join(", "))
}
