//! The disk, clock and network of one member. `machine.c` applies them inside its process, so the deployment's files
//! need no change.

use muster_tests::Proxy;
use muster_tests::node::START_DEADLINE;
use muster_tests::process::run;
use muster_tests::production::{Deployment, PORT};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

/// The positions in `struct state`.
const SYNC_DELAY: usize = 0;
const CLOCK_OFFSET: usize = 1;
const REJECTS_SERVERS: usize = 2;
const ROUTES: usize = 3;
/// From the HTTP port to the port for members.
const MEMBER_PORT_OFFSET: u16 = 1001;

pub(super) struct Machine {
    state: File,
    /// The variables that start a process on this machine.
    pub(super) environment: [(&'static str, PathBuf); 2],
    /// The connections that it opens to each member pass through these.
    pub(super) links: Vec<Proxy>,
}

impl Machine {
    /// Creates one for each member.
    pub(super) fn all(deployment: &Deployment, members: &[&str]) -> Vec<Self> {
        let (source, library) = (deployment.path("machine.c"), deployment.path("machine.so"));
        std::fs::write(&source, include_str!("machine.c")).expect("the source is written");
        let mut compile = Command::new("cc");
        run(
            compile.args(["-shared", "-fPIC", "-O1", "-o"]).args([&library, &source]).arg("-ldl"),
            START_DEADLINE,
        );
        let create = |member: &&str| {
            let path = deployment.path(&format!("{member}.machine"));
            let machine = Self {
                state: File::create(&path).expect("the state is created"),
                environment: [("LD_PRELOAD", library.clone()), ("MACHINE_STATE", path)],
                links: members
                    .iter()
                    .map(|to| Proxy::for_member_at(deployment.address_of(to), PORT))
                    .collect(),
            };
            (0..members.len()).for_each(|to| machine.route(to, to));
            machine
        };
        members.iter().map(create).collect()
    }

    /// Delays each `fsync`. `Duration::MAX` hangs it.
    pub(super) fn delay_syncs(&self, delay: Duration) {
        self.set(SYNC_DELAY, delay.as_millis().try_into().unwrap_or(i64::MAX));
    }

    /// Sets the system clock ahead of the right time, or behind it. Monotonic time is not affected.
    pub(super) fn set_clock_offset(&self, seconds: i64) {
        self.set(CLOCK_OFFSET, seconds);
    }

    /// Rejects its connections to the checked servers, as a firewall would.
    pub(super) fn reject_servers(&self, rejects: bool) {
        self.set(REJECTS_SERVERS, rejects.into());
    }

    /// Makes new connections to the address of member `name` lead to member `target`.
    pub(super) fn route(&self, name: usize, target: usize) {
        self.set(ROUTES + name, (self.links[target].port() + MEMBER_PORT_OFFSET).into());
    }

    fn set(&self, field: usize, value: i64) {
        self.state
            .write_all_at(&value.to_ne_bytes(), (field * size_of::<i64>()) as u64)
            .expect("the state is written");
    }
}
