//! `[cluster]`: connections and authentication between members.

use super::reader::SectionReader;
use muster_base::secret::Secret;
use std::net::SocketAddr;
use std::num::NonZeroUsize;

/// `[cluster]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MembershipSettings {
    /// The secret shared by all members: a literal or `secret:NAME`.
    pub secret: Option<Secret>,
    /// A second secret, accepted and tried while the members change to a new one.
    pub previous_secret: Option<Secret>,
    /// Address of the member port. Defaults to `http.bind` with its port plus 1001. Source: Nacos
    /// `Constants.CLUSTER_GRPC_PORT_DEFAULT_OFFSET`.
    pub bind: Option<SocketAddr>,
    /// Number of members needed to bootstrap the Raft group. Defaults to all listed members, and at least
    /// two.
    pub bootstrap_expect: Option<NonZeroUsize>,
}

impl MembershipSettings {
    pub(super) fn read(section: &mut SectionReader<'_>) -> Self {
        let secret: Option<String> = section.optional("secret");
        let previous_secret: Option<String> = section.optional("previous-secret");
        Self {
            secret: secret.as_deref().map(Secret::new),
            previous_secret: previous_secret.as_deref().map(Secret::new),
            bind: section.optional("bind"),
            bootstrap_expect: section.optional("bootstrap-expect"),
        }
    }
}
