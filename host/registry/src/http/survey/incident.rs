//! The causes and impact of a service's problem.

use super::causes::Causes;
use super::states::states;
use super::summary::ServiceSummary;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::service;
use crate::http::ops::subscribers::{self, Subscriber, SubscriberQuery};
use arcstr::ArcStr;
use muster_api::overview::{Incident, IncidentApplication, IncidentInstance};
use muster_cluster::Aggregated;
use muster_core::Millis;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const MAX_INSTANCES: usize = 100;
const MAX_APPLICATIONS: usize = 20;

/// Describes the problem that `summary` has had `since`, or returns `None` if the service
/// was removed meanwhile.
///
/// # Errors
/// Fails if the node is overloaded or shutting down.
pub async fn incident(
    call: &Call<'_>,
    summary: ServiceSummary,
    since: Option<Millis>,
) -> Result<Aggregated<Option<Incident>>, ApiError> {
    let published = call.app.published().get(&summary.name.0).map(|service| service.snapshot.clone());
    let Some(snapshot) = &published.or_else(|| states(call.app).removed(&summary.name.0).map(Into::into))
    else {
        return Ok(Aggregated::complete(None));
    };
    let query = SubscriberQuery { service: snapshot.key.clone(), ip: None };
    let (causes, subscribers) =
        tokio::join!(Causes::fetch(call.app, snapshot), subscribers::find(call, &query));
    let Aggregated { value: subscribers, mut missing } = subscribers?;
    missing.extend(causes.missing);
    let unhealthy =
        snapshot.instances.iter().filter(|instance| instance.enabled && instance.health().is_failure());
    let instance_count = Some(unhealthy.clone().count());
    let applications = applications(&subscribers);
    let instances = unhealthy.take(MAX_INSTANCES).map(|instance| IncidentInstance {
        ip: instance.ip.to_string(),
        port: instance.port,
        cluster_name: instance.cluster.to_string(),
        cause: causes.value.of(instance),
    });
    let incident = Incident {
        service: summary,
        protect_threshold: service::decimal(snapshot.protect_threshold().unwrap_or_default()),
        since: since.map(|since| since.0),
        instances: instances.collect(),
        instance_count,
        subscribers: subscribers.len(),
        application_count: Some(applications.len()),
        applications: applications.into_iter().take(MAX_APPLICATIONS).collect(),
    };
    Ok(Aggregated { value: Some(incident), missing })
}

fn applications(subscribers: &[Subscriber]) -> Vec<IncidentApplication> {
    let mut counts = BTreeMap::<&ArcStr, usize>::new();
    for subscriber in subscribers {
        *counts.entry(&subscriber.subscription.app).or_default() += 1;
    }
    let mut all: Vec<_> = counts
        .into_iter()
        .map(|(name, subscribers)| IncidentApplication { name: name.to_string(), subscribers })
        .collect();
    all.sort_by_key(|application| Reverse(application.subscribers));
    all
}
