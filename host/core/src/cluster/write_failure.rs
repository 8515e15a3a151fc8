//! Why durable writes fail through a member.

/// The failures of one proposal that a client can tell apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposeErrorKind {
    /// There is no reachable leader.
    NoLeader,
    /// The command may have been written, or still be.
    OutcomeUnknown,
    /// Too many requests are waiting for the leader.
    Overloaded,
    /// A disk has too little space.
    DiskFull,
    /// Any other failure.
    Other,
}

/// Why no durable write succeeds through a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteFailure {
    /// Decides which repair is suggested.
    pub kind: ProposeErrorKind,
    /// The details, for operators.
    pub text: String,
}

impl WriteFailure {
    /// Returns a failure that has no specific repair.
    pub fn other(text: impl Into<String>) -> Self {
        Self { kind: ProposeErrorKind::Other, text: text.into() }
    }
}
