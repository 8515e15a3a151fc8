//! Resolves the address of a health check's target.

use super::resolver::{ResolveError, resolve};
use muster_core::network;
use muster_core::plugin::{Outcome, Verdict};
use muster_core::targets::{TargetAllowList, TargetDenied};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// Returns the first allowed address of a target.
///
/// Host names are resolved here so that the plugin cannot choose another address. Without `targets` (for a
/// manually specified target), all addresses are allowed.
///
/// # Errors
/// Returns a failed verdict if the name does not exist, and an inconclusive one if the resolver fails or no
/// address is allowed.
pub async fn resolve_target(
    address: &str,
    port: u16,
    timeout: Duration,
    targets: Option<&TargetAllowList>,
) -> Result<SocketAddr, Verdict> {
    if let Some(ip) = network::parse_ip_literal(address) {
        return first_allowed(&[ip], targets).map(|ip| SocketAddr::new(ip, port));
    }
    let (outcome, code, reason) = match tokio::time::timeout(timeout, resolve(address)).await {
        Ok(Ok(found)) => return first_allowed(&found, targets).map(|ip| SocketAddr::new(ip, port)),
        Ok(Err(ResolveError::Missing(reason))) => (Outcome::Failed, "host.unresolved", reason),
        Ok(Err(ResolveError::Unknown(reason))) => (Outcome::Inconclusive, "host.resolver-failed", reason),
        Err(_) => (Outcome::Inconclusive, "host.resolver-timeout", "timed out".to_owned()),
    };
    Err(Verdict::from_host(outcome, code, format!("the name {address} cannot be resolved: {reason}")))
}

/// Returns the first address that `targets` allows.
///
/// # Errors
/// Returns a verdict that explains why the first address is denied.
fn first_allowed(found: &[IpAddr], targets: Option<&TargetAllowList>) -> Result<IpAddr, Verdict> {
    let check_allowed = |ip: &IpAddr| targets.map_or(Ok(()), |targets| targets.check(*ip));
    let allowed = found.iter().find(|ip| check_allowed(ip).is_ok());
    let first_denial = || found.iter().find_map(|ip| check_allowed(ip).err());
    allowed.copied().ok_or_else(|| {
        let reason = first_denial()
            .map_or_else(|| "the name has no address".to_owned(), |reason: TargetDenied| reason.to_string());
        Verdict::from_host(Outcome::Inconclusive, "host.off-limits", reason)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn literal_addresses_are_not_resolved() {
        let timeout = Duration::from_millis(100);
        for (address, expected) in [("127.0.0.1", "127.0.0.1:80"), ("::1", "[::1]:80"), ("[::1]", "[::1]:80")]
        {
            assert_eq!(resolve_target(address, 80, timeout, None).await.unwrap(), expected.parse().unwrap());
        }
    }

    #[tokio::test]
    async fn denied_target_is_inconclusive_with_reason() {
        let (timeout, targets) = (Duration::from_secs(5), TargetAllowList::default());
        for address in ["169.254.169.254", "::ffff:169.254.169.254", "fe80::1%eth0"] {
            let verdict = resolve_target(address, 80, timeout, Some(&targets)).await.unwrap_err();
            assert_eq!((verdict.outcome, &*verdict.code), (Outcome::Inconclusive, "host.off-limits"));
            assert!(verdict.message.ends_with("health.targets does not name it"), "{}", verdict.message);
        }
    }

    #[test]
    fn first_allowed_address_is_used() {
        let targets = TargetAllowList::new(vec!["loopback".parse().unwrap()]).unwrap();
        let found: Vec<IpAddr> =
            ["10.0.0.1", "127.0.0.2", "127.0.0.3"].map(|ip| ip.parse().unwrap()).to_vec();
        assert_eq!(first_allowed(&found, Some(&targets)), Ok(found[1]));
        assert_eq!(first_allowed(&found, None), Ok(found[0]));
        let verdict = first_allowed(&found[..1], Some(&targets)).unwrap_err();
        assert!(verdict.message.contains("10.0.0.1"), "{}", verdict.message);
    }

    #[tokio::test]
    async fn unknown_name_is_never_a_hard_failure() {
        // The label is too long for DNS, so no query is sent.
        let name = format!("{}.invalid", "x".repeat(64));
        let verdict = resolve_target(&name, 80, Duration::from_secs(5), None).await.unwrap_err();
        assert!(matches!(verdict.outcome, Outcome::Failed | Outcome::Inconclusive), "{verdict:?}");
    }
}
