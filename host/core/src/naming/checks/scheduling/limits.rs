//! The limits on concurrent probes and second opinions. `capacity` and `evaluation::opinions` enforce them.

/// Maximum number of second opinions that a member has accepted and not yet given.
/// It is below the limit of concurrent calls between two members, so that Raft always has room.
pub const MAX_ACCEPTED_OPINIONS: usize = 3_584;

/// Maximum numbers of concurrent probes.
#[derive(Clone, Copy, Debug)]
pub struct ProbeLimits {
    /// Per node. Each probe takes a socket.
    pub node: usize,
    /// Per target host, so that a machine with many instances gets no burst of connections.
    pub host: usize,
    /// Probes that are not known to wait for their target, and so may need the CPU. With many more, a probe
    /// would spend its timeout waiting for a thread.
    pub busy: usize,
}

impl Default for ProbeLimits {
    fn default() -> Self {
        Self { node: 16_384, host: 32, busy: 256 }
    }
}

impl ProbeLimits {
    /// Returns the maximum number of concurrent probes for other members. They do not count towards `node`.
    pub fn opinion_probes(self) -> usize {
        self.node.div_ceil(2).min(MAX_ACCEPTED_OPINIONS)
    }

    /// Returns the maximum number of targets about which other members are being asked, if each request goes
    /// to `members` of them.
    ///
    /// All members may ask at once. For example, five members that each ask the other four about 896 targets
    /// each receive 3,584 requests.
    pub fn opinion_requests(self, members: usize) -> usize {
        self.opinion_probes().min(MAX_ACCEPTED_OPINIONS / members.max(1))
    }

    /// Returns the maximum number of concurrent probes of unhealthy instances.
    /// Such probes tend to use their whole timeout, and would otherwise take all sockets.
    pub(super) const fn unhealthy(self) -> usize {
        self.node - self.node / 8
    }
}
