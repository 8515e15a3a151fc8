//! `[cluster]`: connections and authentication between members.

use super::reader::Section;
use muster_base::secret::Secret;
use std::net::SocketAddr;
use std::num::NonZeroUsize;

/// `[cluster]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cluster {
    /// The secret shared by all members: a literal or `secret:NAME`.
    pub secret: Option<Secret>,
    /// Address of the member port. Defaults to `http.bind` with its port plus 1001. Source: Nacos
    /// `Constants.CLUSTER_GRPC_PORT_DEFAULT_OFFSET`.
    pub bind: Option<SocketAddr>,
    /// Number of members needed to bootstrap the Raft group. Defaults to all listed members, and at least
    /// two.
    pub expect: Option<NonZeroUsize>,
}

impl Cluster {
    pub(super) fn read(section: &mut Section<'_>) -> Self {
        let secret: Option<String> = section.optional("secret");
        Self {
            secret: secret.as_deref().map(Secret::new),
            bind: section.optional("bind"),
            expect: section.optional("bootstrap-expect"),
        }
    }
}
