//! `muster instance drain`: disables all instances of a host, or ends that drain.

use super::check_text::cluster_argument;
use crate::node_api::NodeClient;
use crate::node_error::NodeError;
use crate::{Failure, eprint_line, origin, print_line};
use muster_api::codes::{INSTANCE_ERROR, RESOURCE_CONFLICT, RESOURCE_NOT_FOUND};
use muster_api::naming::{
    AddressInstance, AddressInstances, DrainAddress, EndHostDrain, GetAddress, ReadConsistency,
    describe_refusals,
};
use muster_api::sites::ListSiteCopies;
use muster_base::{escape, shell};
use muster_command::namespaces;
use muster_command::service_client::{Request, ServiceClient};
use muster_core::base::ids::ServiceKey;
use muster_core::model::host_drain::HostDrain;
use muster_core::naming::OverrideField;
use muster_import::migration::ensure_link_copies;
use muster_settings::declaration::parse_address;
use std::collections::BTreeSet;
use std::net::Ipv6Addr;

#[derive(Debug, clap::Args)]
pub(crate) struct DrainArgs {
    /// IP address or host name, as it is registered; with a port, only the instances there
    #[arg(value_name = "HOST[:PORT]", value_parser = address)]
    address: (String, Option<u16>),
    /// Only the services of the namespace with this ID or name [default: all namespaces]
    #[arg(long, short, value_name = "NAMESPACE")]
    namespace: Option<String>,
    /// Keep the whole host drained until --undo, also after restarts, and with the instances that
    /// register later
    #[arg(long, conflicts_with = "undo")]
    until_undo: bool,
    /// End the drain; instances that were disabled in another way stay so
    #[arg(long)]
    undo: bool,
    /// Disable even instances that have no replacement; with --until-undo, also drain a host without
    /// instances
    #[arg(long, conflicts_with = "undo")]
    force: bool,
    /// List the instances, and change nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    server: NodeClient,
}

fn address(text: &str) -> Result<(String, Option<u16>), &'static str> {
    if text.parse::<Ipv6Addr>().is_ok() {
        return Ok((text.to_owned(), None));
    }
    let with_port = parse_address(text).map(|(host, port)| (host, Some(port)));
    let address = with_port.or_else(|| parse_address(&format!("{text}:1")).map(|(host, _)| (host, None)));
    address.ok_or("expected HOST, HOST:PORT or [IPV6]:PORT")
}

impl DrainArgs {
    fn client(&self, found: &AddressInstance) -> ServiceClient<'_> {
        ServiceClient::new(&self.server, found.service())
    }

    fn label(&self, found: &AddressInstance) -> String {
        escape::line(&format!("{} in {}", found.instance.address(), self.client(found).label())).to_string()
    }

    fn needs_change(&self, found: &AddressInstance) -> bool {
        match (self.undo, self.until_undo) {
            (true, _) => found.is_drained() || found.is_host_drained(),
            (false, true) => !found.is_host_drained(),
            (false, false) => found.needs_drain(),
        }
    }

    const fn is_guarded(&self) -> bool {
        !self.undo && !self.force
    }

    const fn outcome(&self) -> &'static str {
        if self.undo { "enabled" } else { "disabled" }
    }

    fn unreached_source(&self, found: &AddressInstance) -> Option<String> {
        let reason = origin::unreached_source(&found.instance, self.undo)?;
        Some(format!("{} {reason}", self.label(found)))
    }

    /// Fails if another registry decides what its consumers get of any of `instances`.
    fn check_sources(&self, instances: &[AddressInstance]) -> Result<(), Failure> {
        let lines: Vec<_> = instances.iter().filter_map(|found| self.unreached_source(found)).collect();
        if lines.is_empty() {
            return Ok(());
        }
        Err(Failure::failed(format!(
            "{} of {} cannot be {} from here:\n{}",
            lines.len(),
            instances.len(),
            if self.undo { "enabled" } else { "drained" },
            lines.join("\n")
        )))
    }

    /// Fails if the node reports that it would refuse the drain.
    fn check_refusals(&self, host: &AddressInstances) -> Result<(), Failure> {
        if !self.is_guarded() || host.drain_refusals.is_empty() {
            return Ok(());
        }
        let refusals = describe_refusals(&host.drain_refusals);
        Err(Failure::failed(format!("nothing was disabled, because {}", escape::line(&refusals))))
    }

    /// Returns the instances after a change.
    async fn read_result(&self, request: &GetAddress) -> Result<Vec<AddressInstance>, Failure> {
        let unknown =
            |failure| Failure::failed(format!("the result is not known, so run it again: {failure}"));
        Ok(self.server.call(request).await.map_err(unknown)?.data.instances)
    }

    /// Asks the node for the drain, and returns the instances after it.
    async fn drain(
        &self,
        request: &GetAddress,
        before: &AddressInstances,
    ) -> Result<Vec<AddressInstance>, Failure> {
        let GetAddress { ip, port, namespace_id, .. } = request.clone();
        let Self { force, until_undo, .. } = *self;
        match self.server.call(&DrainAddress { ip, port, namespace_id, force, until_undo }).await {
            Err(failure) if failure.error.has_code(RESOURCE_CONFLICT) => return Err(failure.into()),
            // The report names the instances that are left.
            Err(failure) if failure.error.has_code(INSTANCE_ERROR) => {}
            // The instances cannot tell whether a rule is stored.
            Err(failure) if until_undo => return Err(failure.into()),
            Err(failure) => eprint_line(&format!("muster: {}", escape::line(&failure.to_string()))),
            Ok(_) => {}
        }
        let after = self.read_result(request).await?;
        let wanted = before.instances.iter().filter(|found| self.needs_change(found));
        let wanted: BTreeSet<_> = wanted.map(|found| self.label(found)).collect();
        for found in &after {
            let label = self.label(found);
            if found.is_disabled_by_operator() && !self.needs_change(found) && wanted.contains(&label) {
                print_line(&format!("Disabled {label}."));
            } else if found.needs_drain() && !found.writable {
                eprint_line(&format!("muster: {label}: you may not change that service"));
            }
        }
        Ok(after)
    }

    /// Fails unless the node can store or end the rules of the host as requested.
    fn check_rules(&self, host: &AddressInstances) -> Result<(), Failure> {
        let has_port = self.address.1.is_some();
        if let Some(drain) = host.host_drains.iter().flatten().next().filter(|_| self.undo && has_port) {
            let undo = shell::end_host_drain(drain);
            return Err(Failure::failed(format!("the whole host is drained; to end that, run `{undo}`")));
        }
        let obstacle = match &host.host_drains {
            _ if !self.until_undo => None,
            None => Some("--until-undo needs 0.11.0 on every member"),
            Some(_) => host.until_undo_obstacle.as_deref(),
        };
        obstacle.map_or(Ok(()), |obstacle| Err(Failure::failed(format!("nothing was disabled: {obstacle}"))))
    }

    /// Ends the rules of the host.
    async fn end_rules(&self, request: &GetAddress, rules: &[HostDrain]) -> Result<(), Failure> {
        if !rules.is_empty() {
            let GetAddress { ip, namespace_id, .. } = request.clone();
            self.server.call(&EndHostDrain { ip, namespace_id }).await?;
        }
        rules.iter().for_each(|rule| print_line(&escape::line(&format!("Ended the drain of {rule}."))));
        Ok(())
    }

    /// Ends the drain of one instance at a time.
    /// Goes on after a refusal, which concerns one service, but not after a failure of the node.
    async fn end_drains(&self, host: &AddressInstances) {
        for found in host.instances.iter().filter(|found| found.is_drained()) {
            match self
                .client(found)
                .send(&Request::remove_overrides(&found.instance, &[OverrideField::Drain]))
                .await
            {
                Ok(()) => {}
                // It has left the list meanwhile, and its drain has ended with that.
                Err(failure) if failure.error.has_code(RESOURCE_NOT_FOUND) => {}
                Err(failure) => {
                    let cause = escape::line(&failure.to_string()).to_string();
                    eprint_line(&format!("muster: {}: {cause}", self.label(found)));
                    if !matches!(
                        &*failure.error,
                        NodeError::Rejected { status, .. } if status.is_client_error()
                    ) {
                        return;
                    }
                }
            }
        }
    }

    /// Names the instances that an undo has enabled, and those that stay disabled.
    /// Returns how many of those had no drain.
    fn report_undo(&self, before: &AddressInstances, after: &[AddressInstance]) -> usize {
        let drained = before.instances.iter().filter(|found| self.needs_change(found));
        let drained: BTreeSet<_> = drained.map(|found| self.label(found)).collect();
        let mut unmarked = 0;
        for found in after.iter().filter(|found| !self.needs_change(found)) {
            let label = self.label(found);
            let was_drained = drained.contains(&label);
            if found.is_disabled_by_operator() {
                unmarked += usize::from(!was_drained);
                print_line(&escape::line(&format!(
                    "{label} stays disabled, as an operator set it. To enable it, run \
                     `muster instance enable {} {}{}`.",
                    self.client(found).arguments(),
                    shell::quote(&found.instance.address()),
                    cluster_argument(&found.instance.cluster_name),
                )));
            } else if !found.instance.values.enabled {
                print_line(&format!("{label} stays disabled, as its client registered it."));
            } else if was_drained {
                print_line(&format!("Enabled {label}."));
            }
        }
        unmarked
    }

    /// Reports the state that the node has after the changes.
    fn report(&self, before: &AddressInstances, instances: &[AddressInstance]) -> Result<(), Failure> {
        let unmarked = if self.undo { self.report_undo(before, instances) } else { 0 };
        let left: Vec<_> = instances.iter().filter(|found| self.needs_change(found)).collect();
        let total = instances.len();
        let outcome = self.outcome();
        if !left.is_empty() {
            let names: Vec<_> = left.iter().map(|found| self.label(found)).collect();
            let count = left.len();
            return Err(Failure::failed(format!(
                "{count} of {total} were not {outcome}:\n{}",
                names.join("\n")
            )));
        }
        self.check_sources(instances)?;
        if unmarked > 0 {
            return Err(Failure::failed(format!(
                "{unmarked} of {total} stay disabled, because `muster instance disable` or an update has \
                 disabled them, and not a drain"
            )));
        }
        let changed = instances.iter().filter(|found| found.instance.values.enabled == self.undo).count();
        print_line(&format!("{changed} of {total} at {} are {outcome}.", self.address.0));
        Ok(())
    }
}

pub(super) async fn run(arguments: &DrainArgs) -> Result<(), Failure> {
    let DrainArgs { address: (ip, port), server, .. } = arguments;
    if arguments.until_undo && port.is_some() {
        return Err(Failure::usage("--until-undo drains a whole host, so omit the port"));
    }
    let namespace_id = match &arguments.namespace {
        Some(argument) if arguments.undo => Some(namespaces::resolve_or_assume_id(server, argument).await?),
        Some(argument) => Some(namespaces::resolve(server, argument).await?),
        None => None,
    };
    let namespace_id = namespace_id.map(|id| ServiceKey::new(&id, "", "").namespace().to_owned());
    let request =
        GetAddress { ip: ip.clone(), port: *port, namespace_id, consistency: Some(ReadConsistency::Strong) };
    let before = server.call(&request).await?.data;
    arguments.check_rules(&before)?;
    let rules = before.host_drains.as_deref().unwrap_or_default();
    let needs_no_instance = if arguments.until_undo {
        arguments.force || !rules.is_empty()
    } else {
        arguments.undo && !rules.is_empty()
    };
    if before.instances.is_empty() && !needs_no_instance {
        let GetAddress { ip, port, namespace_id, .. } = request;
        let copies = ListSiteCopies { namespace_id, ip: Some(ip), port, ..ListSiteCopies::default() };
        if let Some(refusal) = super::site_copies::refusal(server, &copies).await {
            return Err(refusal);
        }
        let among = if before.complete { "" } else { " in the services that you may read" };
        let force = if arguments.until_undo { ", or pass --force" } else { "" };
        return Err(Failure::failed(format!(
            "there is no instance at this address{among}; see `muster instance list SERVICE`{force}"
        )));
    }
    if arguments.dry_run {
        for found in before.instances.iter().filter(|found| arguments.needs_change(found)) {
            let action = if arguments.undo { "end the drain of" } else { "disable" };
            let obstacle = if found.writable { "" } else { ", but you may not change that service" };
            print_line(&format!("Would {action} {}{obstacle}.", arguments.label(found)));
        }
        for rule in rules.iter().filter(|_| arguments.undo) {
            print_line(&escape::line(&format!("Would end the drain of {rule}.")));
        }
        arguments.check_refusals(&before)?;
        arguments.check_sources(&before.instances)?;
    } else {
        let after = if arguments.undo {
            arguments.end_rules(&request, rules).await?;
            arguments.end_drains(&before).await;
            arguments.read_result(&request).await?
        } else {
            arguments.drain(&request, &before).await?
        };
        if arguments.until_undo {
            for rule in server.call(&request).await?.data.host_drains.iter().flatten() {
                let undo = shell::end_host_drain(rule);
                print_line(&escape::line(&format!("The drain of {rule} lasts until `{undo}`.")));
            }
        }
        arguments.report(&before, &after)?;
        for key in after.iter().map(AddressInstance::service).collect::<BTreeSet<_>>() {
            super::site_copies::print_destination(&ServiceClient::new(server, key)).await;
        }
        let identify = |found: &AddressInstance| (arguments.client(found).key, found.instance.address());
        ensure_link_copies(server, &before.instances.iter().map(identify).collect::<Vec<_>>()).await?;
    }
    // The rules cover their namespaces, whatever the caller may read.
    if before.complete || arguments.until_undo || (arguments.undo && !rules.is_empty()) {
        return Ok(());
    }
    Err(Failure::failed(
        "the address may have more instances, in services that you may not read; pass -n with a namespace \
         whose services you may all read",
    ))
}
