//! Derives a client's support for UDP pushes from its user agent.

use muster_core::model::switches::Switches;

/// User agent prefix of Nacos servers.
pub(crate) const SERVER_PREFIX: &str = "Nacos-Server";

/// Returns whether a client with this user agent gets UDP pushes. Source: Nacos
/// `UdpPushService.canEnablePush`.
pub(crate) fn supports_udp_push(agent: &str, switches: &Switches) -> bool {
    if !switches.push_enabled {
        return false;
    }
    let kinds: [(&str, &str); 6] = [
        ("Nacos-Java-Client", &switches.push_java_version),
        ("Nacos-DNS", &switches.push_python_version),
        ("Nacos-C-Client", &switches.push_c_version),
        ("vip-client4cpp", &switches.push_c_version),
        ("Nacos-Go-Client", &switches.push_go_version),
        ("Nacos-CSharp-Client", &switches.push_csharp_version),
    ];
    let minimum = kinds.iter().find(|(prefix, _)| agent.starts_with(prefix)).map(|(_, minimum)| *minimum);
    // This runs for every poll, and `str::find` takes longer to set up than to scan a user agent.
    let version_marker = agent.as_bytes().windows(2).position(|pair| pair == b":v");
    minimum
        .zip(version_marker)
        .is_some_and(|(minimum, version_marker)| is_version_at_least(&agent[version_marker + 2..], minimum))
}

/// Compares versions numerically; missing components are 0.
fn is_version_at_least(version: &str, minimum: &str) -> bool {
    numbers(version).cmp(numbers(minimum)) != std::cmp::Ordering::Less
}

fn numbers(version: &str) -> impl Iterator<Item = u32> + '_ {
    let number = |part: &[u8]| {
        let mut digits = part.iter().map_while(|byte| char::from(*byte).to_digit(10));
        digits.try_fold(0, |number: u32, digit| number.checked_mul(10)?.checked_add(digit)).unwrap_or(0)
    };
    version.as_bytes().split(|byte| *byte == b'.').map(number).chain(std::iter::repeat(0)).take(4)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn supports_udp(agent: &str) -> bool {
        supports_udp_push(agent, &Switches::default())
    }

    #[test]
    fn n191_n192_n193_only_known_agents_get_udp_pushes() {
        assert!(supports_udp("Nacos-Java-Client:v1.4.3") && supports_udp("Nacos-Go-Client:v1.0.0"));
        assert!(supports_udp("Nacos-C-Client:v1.0.12") && !supports_udp("Nacos-C-Client:v1.0.9"));
        for unsupported in ["Nacos-Python-Client:v0.1.16", "curl/8.0", "", "Nacos-Java-Client"] {
            assert!(!supports_udp(unsupported), "{unsupported}");
        }
    }

    #[test]
    fn n179_n202_switches_set_the_minimum_versions() {
        let mut switches = Switches::default();
        switches.set("pushVersion", "java:9.9.9").unwrap();
        assert!(!supports_udp_push("Nacos-Java-Client:v1.4.3", &switches));
        assert!(supports_udp_push("Nacos-Java-Client:v10.0.0", &switches), "versions compare as numbers");
        switches.set("pushEnabled", "false").unwrap();
        assert!(!supports_udp_push("Nacos-Java-Client:v10.0.0", &switches));
    }
}
