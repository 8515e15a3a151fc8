//! The Raft group.

types! {
    /// Get the Raft status of this member.
    ///
    /// Returns its role, the term, the leader, the members, the log and the quarantined commands.
    pub struct GetRaftGroup {}

    pub struct RaftGroupStatus {
        pub id: u64,
        pub group: Option<String>,
        pub role: String,
        pub term: u64,
        pub leader: Option<RaftMember>,
        pub last_log: Option<u64>,
        pub last_applied: Option<u64>,
        pub snapshot: Option<u64>,
        pub purged: Option<u64>,
        pub members: Vec<RaftMember>,
        /// The number of committed commands that were not applied.
        pub quarantined: u64,
        /// The first 100 of them.
        pub quarantine: Vec<QuarantineEntry>,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub corruption: Option<RaftCorruption>,
    }

    pub struct RaftMember {
        pub id: u64,
        /// Its Raft address.
        pub address: String,
        pub voter: bool,
    }

    pub struct QuarantineEntry {
        /// The index of its log entry.
        pub index: u64,
        /// Its position in that entry, from 0.
        pub number: u32,
        pub bytes: u64,
        pub reason: String,
    }

    /// Damage that was found in the data file.
    pub struct RaftCorruption {
        pub what: String,
        pub remedy: String,
    }

    /// Run a Raft command.
    ///
    /// Only the leader removes members, and only a removal returns data. Nacos's `groupId` is ignored, since
    /// Muster has one Raft group.
    pub struct RunRaftCommand {
        #[schemars(extend("enum" = ["removePeer", "removePeers", "doSnapshot", "clearQuarantine"]))]
        pub command: String,
        /// The addresses or ids of the members to remove, separated by commas.
        #[serde(default)]
        pub value: String,
        /// Removes a member even if no quorum would remain.
        #[serde(default)]
        pub force: bool,
    }

    pub struct RemainingVoters {
        pub voters: usize,
        pub majority: usize,
    }
}
