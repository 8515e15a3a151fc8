//! Shows the copies of other sites' instances, and explains why commands cannot change them.

use crate::node_api::NodeClient;
use crate::output::{or_dash, rows};
use crate::{Failure, print_line, warn};
use muster_api::naming::{InstanceState, format_address, pairs};
use muster_api::sites::{ListSiteCopies, SiteCopy};
use muster_api::views::GetServiceDetail;
use muster_base::escape;
use muster_command::service_client::ServiceClient;
use muster_core::ServiceKey;
use std::time::Duration;

/// Failing instances are replaced only after the next listing, which a member requests at once.
const FALLBACK_WAIT: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Returns the request for the copies in a service.
pub(super) fn in_service(service: &ServiceKey) -> ListSiteCopies {
    ListSiteCopies {
        namespace_id: Some(service.namespace().to_owned()),
        group_name: Some(service.group().to_owned()),
        service_name: Some(service.name().to_owned()),
        ..ListSiteCopies::default()
    }
}

/// Returns the copies, or warns that they are not known. The command's own request reports a refusal.
pub(super) async fn fetch(server: &NodeClient, request: &ListSiteCopies) -> Vec<SiteCopy> {
    server.call(request).await.map(|response| response.data).unwrap_or_else(|failure| {
        if failure.error.is_unanswered() {
            warn(format!("cannot list the copies from other sites: {failure}"));
        }
        Vec::new()
    })
}

/// Returns the refusal of a command, if `request` finds a copy at the address that it names.
pub(super) async fn refusal(server: &NodeClient, request: &ListSiteCopies) -> Option<Failure> {
    let SiteCopy { site, instance, .. } = fetch(server, request).await.into_iter().next()?;
    Some(Failure::failed(escape::line(&format!(
        "{} is a copy from the site {site}, which decides its health, flag and weight: run this \
         command there",
        format_address(&instance.ip, instance.port)
    ))))
}

/// Says so if other sites take the calls of a service that a command has changed.
pub(super) async fn print_destination(client: &ServiceClient<'_>) {
    let copies = fetch(client.server, &in_service(&client.key)).await;
    if copies.is_empty() {
        return;
    }
    let may_move = copies.iter().any(|copy| !copy.silent && !copy.last_resort);
    let deadline = tokio::time::Instant::now() + FALLBACK_WAIT;
    loop {
        let service = match client.server.call(&GetServiceDetail { service: client.service() }).await {
            Ok(detail) => detail.data.service,
            Err(failure) => {
                return warn(format!("cannot tell whether another site takes the calls: {failure}"));
            }
        };
        if let Some(destination) = service.destination {
            return print_line(&escape::line(&format!("{} falls back: {destination}.", client.label())));
        }
        let works_here = service.health.healthy > 0 && !service.health.protected;
        if works_here || !may_move || tokio::time::Instant::now() >= deadline {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

pub(super) fn print(copies: &[SiteCopy]) {
    let cells = |SiteCopy { site, silent, gets_calls, last_resort, evacuated, instance }: &SiteCopy| {
        let notes = [(silent, " (silent)"), (last_resort, " (last resort)"), (evacuated, " (evacuated)")];
        let notes: String =
            notes.into_iter().filter(|(applies, _)| **applies).map(|(_, note)| note).collect();
        vec![
            format_address(&instance.ip, instance.port),
            instance.cluster_name.clone(),
            format!("{site}{notes}"),
            if *gets_calls { "yes" } else { "no" }.into(),
            instance.weight.to_string(),
            or_dash(crate::output::pairs(&pairs(&instance.metadata))),
        ]
    };
    print_line("Copies from other sites:");
    rows(&["ADDRESS", "CLUSTER", "SITE", "GETS CALLS", "WEIGHT", "METADATA"], copies.iter().map(cells));
}

/// Warns if callers get no copy although all own instances fail, and a responding site has some.
pub(super) fn warn_of_kept_callers(own: &[InstanceState], copies: &[SiteCopy]) {
    let all_fail = own.iter().filter(|one| one.values.enabled).all(|one| !one.healthy);
    let has_working_copy = copies.iter().any(|copy| !copy.silent && !copy.last_resort);
    if all_fail && has_working_copy && copies.iter().all(|copy| !copy.gets_calls) {
        warn(
            "callers stay here, because no site has been read since the instances failed, or because one \
             fails a check that it has never passed. See `muster site list`. To move them, disable the \
             instances that are really broken",
        );
    }
}
