//! The replies to `INFO` and `CLUSTER INFO`.

/// Lines of the form `name:value`.
#[derive(Default)]
pub(crate) struct Info(pub(crate) String);

impl Info {
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    pub(crate) fn number(&self, name: &str) -> Option<i64> {
        self.field(name)?.parse().ok()
    }

    /// Returns the role, by the name that all database checks use. Needs the section `replication`.
    pub(crate) fn role(&self) -> Option<&'static str> {
        match self.field("role")? {
            "master" => Some("primary"),
            "slave" | "replica" => Some("replica"),
            _ => None,
        }
    }

    /// Returns whether a replica is connected to its primary. Needs the section `replication`.
    pub(crate) fn is_linked(&self) -> bool {
        self.field("master_link_status") == Some("up")
    }

    /// Returns whether a replica has not been connected since it started. Needs the section `replication`.
    pub(crate) fn was_never_linked(&self) -> bool {
        // Redis 6.0 and older report the seconds since 1970 instead of -1.
        const PLAUSIBLE_SECONDS: std::ops::Range<i64> = 0..1_000_000_000;
        self.number("master_link_down_since_seconds").is_some_and(|time| !PLAUSIBLE_SECONDS.contains(&time))
    }

    /// Returns the line of each database that has keys. Needs the section `keyspace`.
    pub(crate) fn databases(&self) -> impl Iterator<Item = &str> {
        self.0.lines().filter(|line| line.starts_with("db") && line.contains(":keys="))
    }

    /// Returns whether the server is over its memory limit and has nothing to evict.
    /// Needs the sections `memory` and `keyspace`.
    pub(crate) fn is_out_of_memory(&self) -> bool {
        let number = |name| self.number(name).unwrap_or(0);
        let used = number("used_memory").saturating_sub(number("mem_not_counted_for_evict"));
        let can_evict = match self.field("maxmemory_policy") {
            Some("noeviction") => false,
            Some(policy) if policy.starts_with("volatile") => {
                self.databases().any(|line| !line.contains(",expires=0,"))
            }
            _ => true,
        };
        (1..used).contains(&number("maxmemory")) && !can_evict
    }
}
