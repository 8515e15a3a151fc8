//! Starts and restarts the members, and runs an administrator's commands.

use muster_tests::Request;
use muster_tests::eventually;
use muster_tests::process::{Process, TARGETS};
use muster_tests::production::{Deployment, MEMBERS};
use muster_tests::wait::ensure;
use std::path::Path;
use std::time::Duration;

/// Up to seven JVMs start at once.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(600);
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(90);

pub(super) struct Operator<'a> {
    pub(super) deployment: &'a Deployment,
    token: String,
}

/// Starts a member with `program`, or else the current binary. The example's scripts always need the current one.
fn start_member(deployment: &Deployment, member: &str, program: Option<&Path>) {
    let select = |program: &Path| {
        let link = deployment.path("bin/muster");
        std::fs::remove_file(&link).unwrap();
        std::os::unix::fs::symlink(program.canonicalize().unwrap(), link).unwrap();
    };
    program.into_iter().for_each(select);
    deployment.start(member, &[(TARGETS, "loopback".into())]);
    select(&muster_tests::node::binary());
}

impl<'a> Operator<'a> {
    pub(super) fn start(deployment: &'a Deployment, program: Option<&Path>) -> Self {
        deployment.start_all(|index| start_member(deployment, MEMBERS[index], program));
        Self { deployment, token: deployment.log_in("nginx", "nacos").unwrap() }
    }

    /// Runs a command through nginx, and returns its output.
    pub(super) fn run(&self, line: &str) -> Result<String, String> {
        let mut command = self.deployment.cli("nginx", &self.token, &line.split(' ').collect::<Vec<_>>());
        let (status, output) = Process::start(&mut command, None).finish(CHANGE_TIMEOUT);
        if status.success() { Ok(output) } else { Err(output) }
    }

    pub(super) fn bind(&self, rest: &str) -> Result<String, String> {
        self.run(&format!("check bind HTTP -n prod --service * --port-key management.port {rest}"))
    }

    pub(super) fn restart(&self, member: &str, program: Option<&Path>) {
        self.deployment.stop(member);
        start_member(self.deployment, member, program);
        self.wait_for_members();
    }

    pub(super) fn kill_and_start_all(&self) {
        MEMBERS.iter().for_each(|member| self.deployment.kill(member));
        MEMBERS.iter().for_each(|member| start_member(self.deployment, member, None));
        self.wait_for_members();
    }

    fn wait_for_members(&self) {
        let request = Request::new("GET", "/nacos/actuator/health/readiness?current=true");
        for member in MEMBERS {
            eventually(CHANGE_TIMEOUT, || {
                let reply = self.deployment.https(member).try_send(&request);
                ensure(reply.as_ref().is_ok_and(|reply| reply.status == 200), || format!("{reply:?}"))
            });
        }
    }
}
