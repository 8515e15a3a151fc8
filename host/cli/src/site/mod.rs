//! `muster site`: shows and tests the other sites to which callers fall back, and moves calls there.

mod evacuate;
mod text;

use crate::node_api::NodeClient;
use crate::output::{OutputArgs, count, or_dash, rows};
use crate::{Failure, exit, print_line, runtime, warn};
use futures_util::future::join_all;
use muster_api::import::GetClusterId;
use muster_api::members::{GetStatus, StatusResponse};
use muster_api::naming::format_address;
use muster_api::site_gaps::{ListSiteGaps, SiteGaps};
use muster_api::sites::{ListEvacuations, SiteStatus};
use muster_api::views::{ListServiceSummaries, ServiceSummary};
use muster_base::date::format_utc;
use muster_base::escape;
use muster_base::units::format_duration;
use muster_core::ServiceKey;
use muster_core::naming::ServiceState;
use muster_core::sites::Listing;
use muster_core::views::sites::{CoverageGap, DestinationReason, ServiceEndpoints, find_gaps};
use muster_settings::plugin_secrets::SecretStore;
use muster_settings::{Settings, SiteSettings};
use muster_sites::Source;
use muster_sites::listing::Decoded;
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use text::{label, print_some};

/// The number of hosts to which a test connects.
const TRIED_HOSTS: usize = 5;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Show what each member has copied from each site, and where the calls go
    ///
    /// AGE is the time since the last listing. After a minute the site is silent. Also names the
    /// evacuations, and the services in a site's scope that have no copy.
    List {
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Read a site as a node would, and store nothing
    ///
    /// Reads each of its URLs, counts what would be copied, and names the services that would fall back at
    /// once or have no copy. Then connects to five of the addresses. Exits with 1 if a URL or an address
    /// fails, if the scope has no instance, if a copy has the address of another service here, or if the
    /// namespace has another ID here. Run it on a member, before you reload.
    Test {
        /// Name of a [[site]] in the settings
        name: String,
        /// Settings file. Default: the settings that serve would use
        #[arg(long, value_name = "FILE")]
        config: Option<PathBuf>,
        #[command(flatten)]
        server: NodeClient,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Move the calls of some services to the other sites, until --undo
    ///
    /// Callers get the working copies that were read in the last 10 s, and without any the instances here.
    /// Refuses if a service, or one of its service clusters, protocols or filtered versions, has nowhere to
    /// go, or fewer instances there. It also covers instances that register later, and outlasts restarts.
    Evacuate(evacuate::EvacuateArgs),
}

pub(crate) fn run(command: &Command) -> Result<u8, Failure> {
    runtime()?.block_on(async {
        match command {
            Command::List { server, output } => list(server, *output).await,
            Command::Evacuate(arguments) => evacuate::run(arguments).await.map(|()| exit::OK),
            Command::Test { name, config, server, output } => {
                test(name, config.as_deref(), server, *output).await
            }
        }
    })
}

async fn list(server: &NodeClient, output: OutputArgs) -> Result<u8, Failure> {
    let request = GetStatus { problems: true, brief: true, ..GetStatus::of_cluster() };
    // A team may see its own fallbacks and evacuations without the permission for members.
    let members = match warn_if_unknown("the members' sites", server.call(&request).await).map(|one| one.data)
    {
        Some(StatusResponse::Health(health)) => Some(health.members),
        Some(_) => {
            return Err(Failure::failed("cannot parse the response; the node may run a newer release"));
        }
        None => None,
    };
    let is_known = members.is_some();
    let mut sites = Vec::new();
    for report in members.iter().flatten() {
        let member = &report.member;
        match report.read_status() {
            Ok(Some(status)) if status.sites.is_empty() => warn(format!("{member} has no [[site]]")),
            Ok(Some(status)) => sites.extend(status.sites.into_iter().map(|site| (member, site))),
            Ok(None) | Err(_) => warn(format!("{member} has not responded, so its sites are not known")),
        }
    }
    sites.sort_by(|a, b| (&a.1.name, a.0).cmp(&(&b.1.name, b.0)));
    let request = ListServiceSummaries { falling_back: true, ..ListServiceSummaries::default() };
    let mut services = server.call(&request).await?.data.services;
    services.retain(|service| service.destination.is_some());
    let evacuations = warn_if_unknown("the evacuations", server.call(&ListEvacuations {}).await);
    let evacuations = evacuations.map(|response| response.data);
    let gaps = warn_if_unknown("the services without a copy", server.call(&ListSiteGaps::default()).await);
    let gaps = gaps.map(|response| response.data.sites);
    services
        .sort_by_key(|service| (service.health.state != Some(ServiceState::Down), service.subscribers == 0));
    let members: Vec<_> =
        sites.iter().map(|(member, site)| json!({"member": member, "site": site})).collect();
    let members = is_known.then_some(members);
    let all = json!({"members": members, "fallingBack": services, "evacuations": evacuations, "gaps": gaps});
    if output.print(&all)? {
        return Ok(exit::OK);
    }
    if !sites.is_empty() {
        print_members(&sites);
    }
    if !sites.is_empty() || !is_known {
        print_fallbacks(&services);
    }
    for evacuation in evacuations.iter().flatten() {
        let since = format_utc(evacuation.since, "%F %T UTC");
        let user = evacuation.user.as_ref().map(|user| format!(", by {user}")).unwrap_or_default();
        print_line(&format!(
            "\n{}",
            escape::line(&format!("Evacuated since {since}{user}: {}", evacuation.scope))
        ));
    }
    for SiteGaps { site, gaps } in gaps.iter().flatten().filter(|site| !site.gaps.is_empty()) {
        print_some(&format!("\nServices that cannot fall back to {site}:"), gaps);
    }
    Ok(exit::OK)
}

fn warn_if_unknown<T>(what: &str, result: Result<T, impl std::fmt::Display>) -> Option<T> {
    result.map_err(|failure| warn(format!("{what} are not known: {failure}"))).ok()
}

fn print_members(sites: &[(&String, SiteStatus)]) {
    let cells = |(member, site): &(&String, SiteStatus)| {
        let age = format_duration(site.age_millis) + if site.silent { " (silent)" } else { "" };
        let counts = [site.services, site.copies, site.skipped].map(|number| number.to_string());
        let error = or_dash(site.error.clone().unwrap_or_default());
        [site.name.clone(), (*member).clone()].into_iter().chain(counts).chain([age, error]).collect()
    };
    rows(&["SITE", "MEMBER", "SERVICES", "COPIES", "SKIPPED", "AGE", "ERROR"], sites.iter().map(cells));
}

fn print_fallbacks(services: &[ServiceSummary]) {
    let line = |service: &ServiceSummary| {
        let destination = service.destination.as_ref()?;
        let name = label(&service.name.0);
        let state = match destination.reason {
            DestinationReason::Absent if service.subscribers == 0 => {
                return Some(format!("{name} runs only at other sites, and has no subscriber here"));
            }
            DestinationReason::Evacuation => "evacuated",
            _ => service.health.state.unwrap_or(ServiceState::Unknown).as_str(),
        };
        Some(format!("{name} is {state} here; {destination}"))
    };
    match &services.iter().filter_map(line).collect::<Vec<_>>()[..] {
        [] => print_line("\nNo service that you may read falls back."),
        lines => print_some("\nServices that fall back:", lines),
    }
}

fn find_site(settings: &Settings, name: &str) -> Result<SiteSettings, Failure> {
    settings.sites.iter().find(|site| site.name == name).cloned().ok_or_else(|| {
        let names: Vec<_> = settings.sites.iter().map(|site| site.name.as_str()).collect();
        let known = if names.is_empty() { "none; pass --config".into() } else { names.join(", ") };
        Failure::usage(format!("the settings have no [[site]] called {name:?}; they have {known}"))
    })
}

/// The findings of `muster site test`.
#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct TestReport {
    urls: Vec<UrlTest>,
    /// Each with its reason; `None` if they are not known.
    would_fall_back: Option<Vec<String>>,
    /// `None` if they are not known.
    gaps: Option<Vec<CoverageGap>>,
    connections: Vec<ConnectionTest>,
}

#[derive(Default, Serialize)]
struct UrlTest {
    url: String,
    services: usize,
    copies: usize,
    error: Option<String>,
}

#[derive(Serialize)]
struct ConnectionTest {
    address: String,
    error: Option<String>,
}

impl TestReport {
    fn is_reachable(&self) -> bool {
        self.connections.iter().all(|connection| connection.error.is_none())
    }

    fn print(&self) {
        for UrlTest { url, services, copies, error } in &self.urls {
            let counts = || format!("{} of {}", count(*copies, "instance"), count(*services, "service"));
            print_line(&format!("{url}: {}", error.clone().unwrap_or_else(counts)));
        }
        match self.would_fall_back.as_deref() {
            None => {}
            Some([]) => print_line("\nNo service would fall back now."),
            Some(lines) => print_some("\nServices that can fall back at once:", lines),
        }
        if let Some(gaps) = self.gaps.as_ref().filter(|gaps| !gaps.is_empty()) {
            print_some("\nServices that could not fall back:", gaps);
        }
        if self.connections.is_empty() {
            return;
        }
        print_line("\nConnections from this machine:");
        for ConnectionTest { address, error } in &self.connections {
            print_line(&escape::line(&format!("- {address}: {}", error.as_deref().unwrap_or("accepted"))));
        }
        if self.is_reachable() {
            print_line("Make sure that these addresses lead to the other site, and not to machines here.");
        }
    }
}

async fn test(
    name: &str,
    config: Option<&Path>,
    server: &NodeClient,
    output: OutputArgs,
) -> Result<u8, Failure> {
    let settings = Settings::discover(config).map_err(Failure::usage)?;
    let site = find_site(&settings, name)?;
    let secrets = SecretStore::load(&settings.secrets).map_err(Failure::usage)?;
    let own_id = server.call(&GetClusterId {}).await.map(|identity| identity.data.id);
    let own_id = own_id.unwrap_or_else(|failure| {
        warn(format!("cannot tell whether the site is this cluster itself: {failure}"));
        None
    });
    let mut source = Source::new(site.clone(), secrets);
    let mut report = TestReport::default();
    let mut first = None;
    for _ in &site.urls {
        let result = source.read(own_id.as_deref()).await;
        let mut test = UrlTest { url: source.url().to_string(), ..UrlTest::default() };
        match result {
            Ok(Decoded { listing, skipped, .. }) => {
                test.copies = listing.services().map(|(_, instances)| instances.len()).sum();
                test.services = listing.services().count();
                if skipped > 0 {
                    warn(format!("{}: {skipped} entries are invalid, and would be skipped", test.url));
                }
                first.get_or_insert(listing);
            }
            Err(error) => test.error = Some(error.to_string()),
        }
        report.urls.push(test);
        source.rotate();
    }
    if let Some(listing) = first.as_ref().filter(|listing| listing.services().next().is_some()) {
        report.would_fall_back = immediate_fallbacks(server, listing).await;
        report.connections = connect_to_some(listing).await;
    }
    if let Some(listing) = &first {
        report.gaps = gaps(server, &site, listing).await;
    }
    if !output.print(&json!(report))? {
        report.print();
    }
    if first.is_none() {
        return Err(Failure::failed(format!("the site {name} cannot be read")));
    }
    if report.connections.is_empty() {
        return Err(Failure::failed(format!("no instance works there in {}", site.scope.names())));
    }
    if !report.is_reachable() {
        warn("callers here may not reach that site's instances; check the routes and firewalls between them");
    }
    if let Some(mistake) = report.gaps.iter().flatten().find(|gap| gap.is_mistake()) {
        return Err(Failure::failed(escape::line(&format!(
            "the site {name} cannot take the calls of {mistake}"
        ))));
    }
    let is_well = report.is_reachable() && report.urls.iter().all(|url| url.error.is_none());
    Ok(if is_well { exit::OK } else { exit::FAILED })
}

/// Compares `listing` with the own services.
async fn gaps(server: &NodeClient, site: &SiteSettings, listing: &Listing) -> Option<Vec<CoverageGap>> {
    let own = warn_if_unknown("the services without a copy", server.call(&ListSiteGaps { own: true }).await)?;
    let copies: Vec<_> = listing.services().map(|(key, list)| ServiceEndpoints::new(key, list)).collect();
    Some(find_gaps(&site.scope, &own.data.own_services, &copies))
}

/// Describes the services of `listing` that have no working instance here.
async fn immediate_fallbacks(server: &NodeClient, listing: &Listing) -> Option<Vec<String>> {
    let services = match server.call(&ListServiceSummaries::default()).await {
        Ok(list) => list.data.services,
        Err(failure) => {
            warn(format!("it is not known which services would fall back: {failure}"));
            return None;
        }
    };
    let here: BTreeMap<_, _> = services.iter().map(|service| (&service.name.0, service)).collect();
    let reason = |service: &ServiceKey| match here.get(service) {
        None => Some("does not exist here, or you may not read it".to_owned()),
        Some(own) if !own.ephemeral || own.primary.is_some() => None,
        Some(own) => {
            let falls_back =
                |state: &_| matches!(state, ServiceState::Down | ServiceState::Idle | ServiceState::Starting);
            own.health.state.filter(falls_back).map(|state| format!("is {} here", state.as_str()))
        }
    };
    let line = |(service, _)| Some(format!("{} {}", label(service), reason(service)?));
    let mut lines: Vec<_> = listing.services().filter_map(line).collect();
    lines.sort();
    Some(lines)
}

/// Connects to a few hosts, spread over the sorted addresses.
async fn connect_to_some(listing: &Listing) -> Vec<ConnectionTest> {
    let instances = listing.services().flat_map(|(_, instances)| instances);
    let hosts: BTreeMap<_, _> = instances.map(|instance| (instance.ip.as_str(), instance.port)).collect();
    let step = hosts.len().div_ceil(TRIED_HOSTS).max(1);
    let attempts = hosts.into_iter().step_by(step).map(|address| async move {
        let result = tokio::time::timeout(CONNECT_TIMEOUT, muster_client::connect_tcp(address)).await;
        let error =
            result.map_or_else(|_| Some("no response".into()), |result| result.err().map(|e| e.to_string()));
        ConnectionTest { address: format_address(address.0, address.1), error }
    });
    join_all(attempts).await
}
