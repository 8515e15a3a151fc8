//! Writes of every kind through every member, and the record of those that were acknowledged.

use super::Random;
use super::site::{CONFIGS, MEMBERS, Site, call, get, send};
use muster_tests::wait::ensure;
use muster_tests::{encode, name};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};

/// Keeps an instance without heartbeats for the whole drill.
const LONG_LIVED: &str = "preserved.heart.beat.timeout=3600000,preserved.ip.delete.timeout=3600000";

/// The acknowledged writes. An object is not written again after a write with an unknown outcome.
#[derive(Debug, Default)]
struct Acknowledged {
    /// The number of publishes of each data id. The content of the nth is n.
    configs: BTreeMap<String, usize>,
    /// Whether each persistent instance is registered, by port.
    instances: BTreeMap<usize, bool>,
    /// Whether each API key is valid.
    keys: BTreeMap<String, bool>,
}

/// The writes of one seed.
pub(super) struct Writes<'a> {
    site: &'a Site,
    seed: u64,
    /// Starts the names of its objects.
    prefix: String,
    serial: AtomicUsize,
    acknowledged: Mutex<Acknowledged>,
}

impl<'a> Writes<'a> {
    pub(super) fn new(site: &'a Site, seed: u64) -> Self {
        Self {
            site,
            seed,
            prefix: name("writes"),
            serial: AtomicUsize::new(1),
            acknowledged: Mutex::default(),
        }
    }

    fn acknowledged(&self) -> MutexGuard<'_, Acknowledged> {
        self.acknowledged.lock().expect("not poisoned")
    }

    /// Creates one object through `member` or the proxy, and perhaps changes or removes it.
    pub(super) fn write(&self, member: usize) {
        let Ok(_permit) = self.site.write_permit.try_read() else { return };
        let (site, serial) = (self.site, self.serial.fetch_add(1, Ordering::Relaxed));
        let (id, mut random) =
            (format!("{}-{serial}", self.prefix), Random(self.seed ^ (serial as u64) << 32));
        let request =
            |method, target: &str| call(&site.administrator, &site.members[member], method, target).ok();
        let instance = |kind| {
            let (prefix, ip) = (&self.prefix, site.deployment.address(200));
            format!("/v1/ns/instance?namespaceId=prod&serviceName={prefix}-{kind}&ip={ip}&port={serial}")
        };
        let (kind, is_removed) = (random.below(5), random.below(2) == 0);
        match kind {
            0 | 1 => {
                // A publish that the proxy has repeated shows in the history.
                let server = if kind == 0 { &site.proxy } else { &site.members[member] };
                for version in 1..=1 + random.below(3) {
                    if site.publish_at(server, &id, &version.to_string()).is_err() {
                        return;
                    }
                    self.acknowledged().configs.insert(id.clone(), version);
                }
            }
            2 => {
                let instance = format!("{}&ephemeral=false", instance("durable"));
                if request("POST", &instance).is_some()
                    && (!is_removed || request("DELETE", &instance).is_some())
                {
                    self.acknowledged().instances.insert(serial, !is_removed);
                }
            }
            3 => {
                // Ephemeral writes may be lost with their member; the members must only agree on them.
                let instance = instance("ephemeral");
                if request("POST", &format!("{instance}&metadata={}", encode(LONG_LIVED))).is_some()
                    && is_removed
                {
                    request("DELETE", &instance);
                }
            }
            _ => {
                let target = format!("/v3/admin/muster/access/key?name={id}");
                let Some(created) = request("POST", &format!("{target}&permissions=prod:*:*%3Dr")) else {
                    return;
                };
                if !is_removed || request("DELETE", &target).is_some() {
                    let created: serde_json::Value = serde_json::from_str(&created).expect("JSON");
                    let key = created["data"]["key"].as_str().expect("a key").to_owned();
                    self.acknowledged().keys.insert(key, !is_removed);
                }
            }
        }
    }

    /// Checks that the members list the same instances, and have every acknowledged write and its history.
    pub(super) fn verify(&self) -> Result<(), String> {
        for kind in ["durable", "ephemeral"] {
            let lists: Vec<_> = self.site.all().map(|member| self.ports(member, kind)).collect();
            ensure(lists.iter().all(|list| list.is_ok() && *list == lists[0]), || {
                format!("{kind} instances: {lists:?}")
            })?;
        }
        ensure(!self.acknowledged().configs.is_empty(), || "no publish was acknowledged".to_owned())?;
        self.site.all().try_for_each(|member| {
            self.verify_at(member).map_err(|error| format!("{}: {error}", MEMBERS[member]))
        })
    }

    fn verify_at(&self, member: usize) -> Result<(), String> {
        let (site, server, acknowledged) = (self.site, &self.site.members[member], self.acknowledged());
        for (id, publishes) in &acknowledged.configs {
            // A further publish may have taken effect without a response.
            let found: usize = site.read(member, id)?.parse().unwrap_or(0);
            ensure(found >= *publishes, || format!("{id} is {found}, after {publishes} publishes"))?;
            let history = get(
                &site.pipeline,
                server,
                &format!("/v1/cs/history?search=accurate&tenant=prod&group=G&dataId={id}"),
            )?;
            ensure(history["totalCount"] == found, || {
                format!("{id} is {found}, with the history {history}")
            })?;
        }
        let listed = self.ports(member, "durable")?;
        for (port, is_registered) in &acknowledged.instances {
            ensure(listed.contains(port) == *is_registered, || format!("instance {port} in {listed:?}"))?;
        }
        acknowledged.keys.iter().try_for_each(|(key, is_valid)| {
            let status = send(key, server, "GET", &format!("{CONFIGS}&dataId=none"))?.status;
            ensure(status == if *is_valid { 404 } else { 403 }, || {
                format!("a key that is valid={is_valid} gets {status}")
            })
        })
    }

    /// Deregisters the persistent instances, so that their checks do not load later seeds.
    pub(super) fn clean_up(&self) -> Result<(), String> {
        let (site, ip) = (self.site, self.site.deployment.address(200));
        self.ports(0, "durable")?.iter().try_for_each(|port| {
            let instance = format!("serviceName={}-durable&ip={ip}&port={port}&ephemeral=false", self.prefix);
            call(
                &site.pipeline,
                &site.members[0],
                "DELETE",
                &format!("/v1/ns/instance?namespaceId=prod&{instance}"),
            )
            .map(drop)
        })
    }

    fn ports(&self, member: usize, kind: &str) -> Result<Vec<usize>, String> {
        let hosts = self.site.list(member, &format!("{}-{kind}", self.prefix))?;
        Ok(hosts.iter().filter_map(|host| host.split([':', '=']).nth(1)?.parse().ok()).collect())
    }
}
