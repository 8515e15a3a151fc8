//! `[cluster]`: the cluster's name, and connections and authentication between members.

use super::reader::SectionReader;
use super::values::words;
use muster_base::secret::Secret;
use std::net::SocketAddr;
use std::num::NonZeroUsize;

/// Maximum length of the cluster's name, in characters.
const MAX_NAME_CHARS: usize = 40;

/// The colour that marks a cluster in the console.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ClusterColor {
    /// The default.
    #[default]
    Gray,
    /// Red.
    Red,
    /// Orange.
    Orange,
    /// Green.
    Green,
    /// Blue.
    Blue,
    /// Purple.
    Purple,
}

words!(ClusterColor {
    "gray" => ClusterColor::Gray,
    "red" => ClusterColor::Red,
    "orange" => ClusterColor::Orange,
    "green" => ClusterColor::Green,
    "blue" => ClusterColor::Blue,
    "purple" => ClusterColor::Purple
});

/// `[cluster]`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MembershipSettings {
    /// The name that the console shows.
    pub name: Option<String>,
    /// The colour behind the name.
    pub color: ClusterColor,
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
        let name: Option<String> = section.optional("name");
        if name.as_ref().is_some_and(|name| name.trim().is_empty() || name.chars().count() > MAX_NAME_CHARS) {
            section.problem("name", format!("must have 1 to {MAX_NAME_CHARS} characters"));
        }
        let color = section.get("color", ClusterColor::default());
        if name.is_none() && color != ClusterColor::default() {
            section.problem("color", "needs cluster.name, which is shown in this colour");
        }
        Self {
            name,
            color,
            secret: section.optional("secret"),
            previous_secret: section.optional("previous-secret"),
            bind: section.optional("bind"),
            bootstrap_expect: section.optional("bootstrap-expect"),
        }
    }
}
