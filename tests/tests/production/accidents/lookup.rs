//! Member lookups with faulty sources. Each member has sources of its own, so their lists can differ.

use super::oracle::BOUND;
use super::site::{Site, call, get, others};
use muster_test_guests::component;
use muster_tests::dns::DnsServer;
use muster_tests::production::{MEMBERS, PORT};
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{eventually, never};
use std::net::Ipv4Addr;
use std::time::Duration;

pub(super) const LOOKUPS: [Lookup; 4] = [Lookup::AddressServer, Lookup::File, Lookup::Dns, Lookup::DroppedIn];
pub(super) const DEFECTS: [Defect; 5] =
    [Defect::Partial, Defect::Empty, Defect::Divergent, Defect::Stale, Defect::Down];

/// The keys of `[lookup]` in the example.
const EXAMPLE_SETTINGS: &str = "type = \"file\"";
const MANIFEST: &str = "[plugin]\nname = \"guest\"\nkind = \"member-lookup\"\n[grants]\nfetch = [\"url\"]\n";
const DNS_NAME: &str = "members.muster.example";
/// The last number of an address at which nothing listens.
const FORMER_HOST: u8 = 19;
/// Three polls, in which the running members adopt and save a wrong list.
const ADOPTION_TIME: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Lookup {
    File,
    AddressServer,
    Dns,
    /// A plugin in the plugin directory, which passes on any list that it fetches.
    DroppedIn,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Defect {
    /// The file is missing, or the server responds with an error.
    Down,
    Empty,
    /// All lists omit the victim.
    Partial,
    /// All lists have the victim at a former address.
    Stale,
    /// The victim lists only itself, and each other member lists itself and the next.
    Divergent,
}

/// The servers that one member asks.
pub(super) struct Sources {
    http: HttpTarget,
    dns: DnsServer,
}

impl Sources {
    pub(super) fn open() -> Self {
        Self { http: HttpTarget::open(200), dns: DnsServer::open() }
    }
}

impl Defect {
    /// Returns the list that `member` gets, or `None` if its source is down.
    fn list(self, site: &Site, victim: usize, member: usize) -> Option<Vec<Ipv4Addr>> {
        let address = |member: usize| site.deployment.address_of(MEMBERS[member]);
        let [one, other] = others(victim).map(address);
        match self {
            Self::Down => None,
            Self::Empty => Some(Vec::new()),
            Self::Partial => Some(vec![one, other]),
            Self::Stale => Some(vec![one, other, site.deployment.address(FORMER_HOST)]),
            Self::Divergent if member == victim => Some(vec![address(member)]),
            Self::Divergent => Some(vec![address(member), address(others(member)[0])]),
        }
    }
}

impl Lookup {
    /// Switches all members to this lookup, and then breaks its sources.
    pub(super) fn inject(self, site: &Site, defect: Defect, victim: usize) {
        self.list_all(site);
        for member in 0..MEMBERS.len() {
            if self == Self::DroppedIn {
                replace_file(site, member, "plugins/guest.toml", MANIFEST);
                replace_file(site, member, "plugins/guest.wasm", component("fetches_members"));
            }
            edit_settings(site, member, EXAMPLE_SETTINGS, &self.settings(&site.sources[member]));
        }
        self.switch(site);
        for member in 0..MEMBERS.len() {
            self.set_list(site, member, defect.list(site, victim, member).as_deref());
        }
        watch_polls(site, &[0, 1, 2]);
    }

    /// Repairs the sources, and returns to the example's lookup.
    pub(super) fn repair(self, site: &Site) {
        self.list_all(site);
        // The switch would hide a lookup that does not recover.
        site.wait_healthy(BOUND);
        for member in 0..MEMBERS.len() {
            edit_settings(site, member, &self.settings(&site.sources[member]), EXAMPLE_SETTINGS);
        }
        Self::File.switch(site);
    }

    fn name(self) -> &'static str {
        match self {
            Self::File => "file",
            Self::AddressServer => "address-server",
            Self::Dns => "dns",
            Self::DroppedIn => "guest",
        }
    }

    /// Returns the keys of `[lookup]`.
    fn settings(self, sources: &Sources) -> String {
        let source = match self {
            Self::File => String::new(),
            Self::AddressServer | Self::DroppedIn => {
                format!("settings.url = \"http://127.0.0.1:{}/members\"", sources.http.port)
            }
            Self::Dns => format!(
                "name-server = \"{}\"\nsettings = {{ name = {DNS_NAME:?}, records = \"address\" }}",
                sources.dns.address
            ),
        };
        format!("type = {:?}\nmax-interval = \"1s\"\n{source}", self.name())
    }

    fn switch(self, site: &Site) {
        site.cli(0, &["lookup", "switch", self.name()]).expect("all members switch");
    }

    fn list_all(self, site: &Site) {
        let all = MEMBERS.map(|member| site.deployment.address_of(member));
        (0..MEMBERS.len()).for_each(|member| self.set_list(site, member, Some(&all)));
    }

    /// Sets the list at the source of `member`. `None` takes the source down.
    fn set_list(self, site: &Site, member: usize, list: Option<&[Ipv4Addr]>) {
        let Sources { http, dns } = &site.sources[member];
        let text = |list: &[Ipv4Addr]| list.iter().map(|ip| format!("{ip}:{PORT}\n")).collect::<String>();
        match (self, list) {
            (Self::File, Some(list)) => replace_file(site, member, "cluster.conf", text(list)),
            (Self::File, None) => {
                std::fs::remove_file(site.file(member, "cluster.conf")).expect("the list is removed");
            }
            (Self::AddressServer | Self::DroppedIn, Some(list)) => {
                http.set_body(&text(list));
                http.set_status(200);
            }
            (Self::AddressServer | Self::DroppedIn, None) => http.set_status(503),
            (Self::Dns, Some(list)) => {
                dns.set_addresses(DNS_NAME, list);
                dns.set_failing(false);
            }
            (Self::Dns, None) => dns.set_failing(true),
        }
    }
}

/// Restarts a member after the others have declared it down, and have then polled their sources.
pub(super) fn restart_slowly(site: &Site, member: usize) {
    let address = site.members[member].addr.to_string();
    let is_given_up_by = |observer: usize| {
        let list = get(&site.administrator, &site.members[observer], "/v1/core/cluster/nodes")?;
        let mut nodes = list["data"].as_array().into_iter().flatten();
        ensure(nodes.all(|node| node["address"] != *address || node["state"] == "DOWN"), || list.to_string())
    };
    site.restart(member, || {
        eventually(BOUND, || others(member).into_iter().try_for_each(is_given_up_by));
        watch_polls(site, &others(member));
    });
    // `muster status` fails for as long as the lookup does.
    eventually(BOUND, || call("", &site.members[member], "GET", "/v1/console/health/readiness?current=true"));
}

/// Lets these members poll their sources a few times, and asserts that they stay ready.
fn watch_polls(site: &Site, members: &[usize]) {
    let readiness = |member: usize| call("", &site.members[member], "GET", "/v1/console/health/readiness");
    never(ADOPTION_TIME, || members.iter().try_for_each(|member| readiness(*member).map(drop)));
}

fn edit_settings(site: &Site, member: usize, old: &str, new: &str) {
    let file = site.file(member, "muster.toml");
    let settings = std::fs::read_to_string(&file).expect("the settings");
    assert!(settings.contains(old), "the settings lack {old}");
    std::fs::write(file, settings.replace(old, new)).expect("the settings are written");
}

/// Replaces a file that the member polls, so that it never reads a part of it.
fn replace_file(site: &Site, member: usize, name: &str, content: impl AsRef<[u8]>) {
    let new = site.file(member, "new");
    std::fs::write(&new, content).expect("the file is written");
    std::fs::rename(new, site.file(member, name)).expect("the file is renamed into place");
}
