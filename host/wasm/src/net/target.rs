//! Resolves the address of a health check's target.

use super::last_pass;
use crate::sanitize::one_line;
use muster_client::resolver::{ResolveError, resolve};
use muster_core::base::network;
use muster_core::base::targets::{TargetAllowList, TargetDenied};
use muster_core::verdicts::plugin::{Outcome, Verdict};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

/// Maximum number of a name's addresses that are tried. Each silent one holds a socket.
const MAX_ADDRESSES: usize = 16;
/// Maximum length of a verdict's message, in bytes.
const MAX_MESSAGE_LEN: usize = 256;

/// The addresses of a target, in the resolver's order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TargetAddresses {
    pub(crate) first: SocketAddr,
    pub(crate) others: Vec<IpAddr>,
}

impl From<SocketAddr> for TargetAddresses {
    fn from(first: SocketAddr) -> Self {
        Self { first, others: Vec::new() }
    }
}

/// Returns the allowed addresses of a target.
///
/// Host names are resolved here so that the plugin cannot choose another address. Without `targets` (for a
/// manually specified target), all addresses are allowed.
///
/// # Errors
/// Returns a failed verdict if the name does not exist, or if the resolver fails and the address of the last
/// pass accepts no connection within another `timeout`. Returns an inconclusive one if the resolver fails
/// otherwise, or if no address is allowed.
pub async fn resolve_target(
    address: &str,
    port: u16,
    timeout: Duration,
    targets: Option<&TargetAllowList>,
) -> Result<TargetAddresses, Verdict> {
    if let Some(ip) = network::parse_ip_literal(address) {
        return allowed(&[ip], port, targets);
    }
    let (outcome, code, reason) = match tokio::time::timeout(timeout, resolve(address)).await {
        Ok(Ok(found)) => return allowed(&found, port, targets),
        Ok(Err(ResolveError::Missing(reason))) => (Outcome::Failed, "host.unresolved", reason),
        Ok(Err(ResolveError::Unknown(reason))) => (Outcome::Inconclusive, "host.resolver-failed", reason),
        Err(_) => (Outcome::Inconclusive, "host.resolver-timeout", "timed out".to_owned()),
    };
    if outcome == Outcome::Inconclusive
        && let Some(failure) = Box::pin(last_address_failure(address, port, timeout, targets)).await
    {
        return Err(failure);
    }
    Err(Verdict::from_host(outcome, code, format!("the name {address} cannot be resolved: {reason}")))
}

/// Returns a failed verdict if the address of the last pass is still allowed, and accepts no connection.
async fn last_address_failure(
    name: &str,
    port: u16,
    timeout: Duration,
    targets: Option<&TargetAllowList>,
) -> Option<Verdict> {
    let last = last_pass::address(name, port)?;
    let peer = allowed(&[last.ip()], port, targets).ok()?.first;
    let error = last_pass::connect_failure(peer, timeout).await?;
    let message = format!(
        "the name {name} cannot be resolved, and its last address {peer} accepts no connection: {error}"
    );
    Some(Verdict::from_host(Outcome::Failed, "host.unresolved", one_line(&message, MAX_MESSAGE_LEN)))
}

/// Returns the addresses that `targets` allows.
///
/// # Errors
/// Returns a verdict that explains why the first address is denied.
fn allowed(
    found: &[IpAddr],
    port: u16,
    targets: Option<&TargetAllowList>,
) -> Result<TargetAddresses, Verdict> {
    let check_allowed = |ip: &IpAddr| targets.map_or(Ok(()), |targets| targets.check(*ip));
    let mut allowed = found.iter().copied().filter(|ip| check_allowed(ip).is_ok()).take(MAX_ADDRESSES);
    let first_denial = || found.iter().find_map(|ip| check_allowed(ip).err());
    let first = allowed.next().ok_or_else(|| {
        let reason = first_denial()
            .map_or_else(|| "the name has no address".to_owned(), |reason: TargetDenied| reason.to_string());
        Verdict::from_host(Outcome::Inconclusive, "host.off-limits", reason)
    })?;
    Ok(TargetAddresses { first: SocketAddr::new(first, port), others: allowed.collect() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn literal_addresses_are_not_resolved() {
        let timeout = Duration::from_millis(100);
        for (address, expected) in [("127.0.0.1", "127.0.0.1:80"), ("::1", "[::1]:80"), ("[::1]", "[::1]:80")]
        {
            assert_eq!(
                resolve_target(address, 80, timeout, None).await.unwrap().first,
                expected.parse().unwrap()
            );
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
    fn only_allowed_addresses_are_used() {
        let targets = TargetAllowList::new(vec!["loopback".parse().unwrap()]).unwrap();
        let found: Vec<IpAddr> =
            ["10.0.0.1", "127.0.0.2", "10.0.0.2", "127.0.0.3"].map(|ip| ip.parse().unwrap()).to_vec();
        let expected = TargetAddresses { first: (found[1], 80).into(), others: vec![found[3]] };
        assert_eq!(allowed(&found, 80, Some(&targets)), Ok(expected));
        assert_eq!(allowed(&found, 80, None).unwrap().others, found[1..]);
        let verdict = allowed(&found[..1], 80, Some(&targets)).unwrap_err();
        assert!(verdict.message.contains("10.0.0.1"), "{}", verdict.message);
    }

    #[tokio::test]
    async fn last_address_fails_only_if_it_is_allowed_and_accepts_no_connection() {
        let name = "stopped.muster.test";
        let timeout = Duration::from_secs(5);
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let peer = listener.local_addr().unwrap();
        last_pass::record(name, peer);
        assert_eq!(last_address_failure(name, peer.port(), timeout, None).await, None);

        drop(listener);
        let verdict = last_address_failure(name, peer.port(), timeout, None).await.unwrap();
        assert_eq!((verdict.outcome, &*verdict.code), (Outcome::Failed, "host.unresolved"));
        assert!(verdict.message.contains(&peer.to_string()), "{}", verdict.message);
        let others = TargetAllowList::new(vec!["127.0.0.2/32".parse().unwrap()]).unwrap();
        assert_eq!(last_address_failure(name, peer.port(), timeout, Some(&others)).await, None);
        assert_eq!(last_address_failure("new.muster.test", peer.port(), timeout, None).await, None);
    }

    #[tokio::test]
    async fn unknown_name_is_never_a_hard_failure() {
        // The label is too long for DNS, so no query is sent.
        let name = format!("{}.invalid", "x".repeat(64));
        let verdict = resolve_target(&name, 80, Duration::from_secs(5), None).await.unwrap_err();
        assert!(matches!(verdict.outcome, Outcome::Failed | Outcome::Inconclusive), "{verdict:?}");
    }
}
