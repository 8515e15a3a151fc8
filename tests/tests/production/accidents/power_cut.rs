//! A power cut of all machines, which return one after another.

use super::applications::{Applications, LISTENED};
use super::oracle::BOUND;
use super::progress::SETTLING_TIME;
use super::site::{Site, call, others};
use muster_tests::eventually;
use muster_tests::production::MEMBERS;
use muster_tests::wait::{ensure, pause};
use std::time::Duration;

/// The time for which the first member runs alone. The SDKs find it in this time.
const HEAD_START: Duration = Duration::from_secs(10);

/// The last write before the power fails.
#[derive(Clone, Copy, Debug)]
pub(super) enum LastWrite {
    Publish,
    KeyRemoval,
    /// A publish while the member that returns first is down already.
    MissedPublish,
}

pub(super) fn cut_power(site: &Site, applications: &Applications<'_>, first: usize, last_write: LastWrite) {
    let _no_other_writes = site.write_permit.write().expect("not poisoned");
    let mut running = others(first).to_vec();
    match last_write {
        LastWrite::MissedPublish => site.deployment.kill(MEMBERS[first]),
        LastWrite::Publish | LastWrite::KeyRemoval => running.push(first),
    }
    // A later write, such as the verdict of a new instance, would store the commit index of this one.
    eventually(BOUND, || {
        match last_write {
            LastWrite::KeyRemoval => applications.revoke_key(running[0])?,
            LastWrite::Publish | LastWrite::MissedPublish => applications.publish(running[0], LISTENED[0])?,
        }
        let written = last_log_index(site, running[0])?;
        pause(SETTLING_TIME * 2);
        ensure(last_log_index(site, running[0])? == written, || "the log is not idle".to_owned())
    });
    running.iter().for_each(|member| site.deployment.kill(MEMBERS[*member]));
    site.start_member(first);
    pause(HEAD_START);
    others(first).into_iter().for_each(|member| site.start_member(member));
}

pub(super) fn last_log_index(site: &Site, member: usize) -> Result<u64, String> {
    let metrics = call(&site.administrator, &site.members[member], "GET", "/metrics")?;
    let index = metrics.lines().find_map(|line| line.strip_prefix("muster_raft_last_log_index "));
    Ok(index.and_then(|index| index.parse().ok()).expect("the metric"))
}
