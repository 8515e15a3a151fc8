//! An operator's decision that must stand, and a slip that must cost no member.

use super::applications::{Applications, LISTENED};
use super::oracle::{BOUND, UNFIT_BOUND};
use super::power_cut::last_log_index;
use super::site::{Site, others, send};
use muster_tests::eventually;
use muster_tests::node::{START_DEADLINE, binary};
use muster_tests::process::run;
use muster_tests::production::{MEMBERS, PORT};
use muster_tests::wait::ensure;
use std::process::Command;

/// The machine that is added with a member's address.
const NEW_MACHINE: &str = "muster-5";

/// Freezes two members, recovers the `survivor`, publishes there, and lets the two return with their quorum.
pub(super) fn recover_and_thaw(site: &Site, applications: &Applications<'_>, survivor: usize) {
    // A recovery loses the writes that the survivor has not received, and those that the others accept later.
    let _no_other_writes = site.write_permit.write().expect("not poisoned");
    let deployment = &site.deployment;
    let former = others(survivor);
    let written = last_log_index(site, site.leader()).expect("the leader responds");
    eventually(BOUND, || ensure(last_log_index(site, survivor)? >= written, || "the survivor lags".into()));
    former.into_iter().for_each(|member| deployment.signal(MEMBERS[member], "STOP"));
    site.restart(survivor, || {
        let mut recover = Command::new(binary());
        recover.args(["raft", "recover", "--yes", "--data-dir"]).arg(site.file(survivor, "data"));
        run(&mut recover, START_DEADLINE);
    });
    eventually(BOUND, || applications.publish(survivor, LISTENED[0]));
    former.into_iter().for_each(|member| deployment.signal(MEMBERS[member], "CONT"));
    for member in former {
        eventually(UNFIT_BOUND, || {
            let reply = send("", &site.members[member], "GET", "/v1/console/health/readiness")?;
            ensure(reply.status != 200, || format!("{} is ready", MEMBERS[member]))
        });
    }
    await_status(site, survivor, "`muster raft recover` has given up");
}

/// Follows "Add a member" with the files of `victim`, but leaves its `node.address`. Then restarts the victim.
pub(super) fn add_with_copied_address(site: &Site, victim: usize) {
    let address = format!("{}:{PORT}", site.deployment.address_of(NEW_MACHINE));
    edit_member_lists(site, |list| format!("{list}{address}\n"));
    let victim_address = site.members[victim].addr;
    site.copy_files(victim, NEW_MACHINE, |settings| {
        let settings = settings.replace(&victim_address.to_string(), &address);
        settings.replace("[node]", &format!("[node]\naddress = \"{}\"", victim_address.ip()))
    });
    site.deployment.start(NEW_MACHINE, &[]);
    let problem = format!("{address} is not connected: its node.address, {victim_address}, ");
    (0..MEMBERS.len()).for_each(|member| await_status(site, member, &problem));
    site.restart(victim, || await_status(site, others(victim)[0], &format!("{problem}is not reachable")));
}

pub(super) fn remove_new_machine(site: &Site) {
    site.deployment.kill(NEW_MACHINE);
    std::fs::remove_dir_all(site.deployment.path(NEW_MACHINE)).expect("its files are removed");
    let line = format!("{}:{PORT}\n", site.deployment.address_of(NEW_MACHINE));
    edit_member_lists(site, |list| list.replace(&line, ""));
}

fn edit_member_lists(site: &Site, edit: impl Fn(String) -> String) {
    for member in 0..MEMBERS.len() {
        let path = site.file(member, "cluster.conf");
        let list = std::fs::read_to_string(&path).expect("the member list");
        std::fs::write(path, edit(list)).expect("the member list is written");
    }
}

/// Waits until `muster status` fails at `member`, and names `problem`.
fn await_status(site: &Site, member: usize, problem: &str) {
    eventually(BOUND, || match site.cli(member, &["status"]) {
        Err(status) if status.contains(problem) => Ok(()),
        Ok(status) | Err(status) => Err(status),
    });
}
