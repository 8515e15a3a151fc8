//! The causes and impact of a service's problem.

use super::causes::Causes;
use super::summary::ServiceSummary;
use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::service;
use crate::http::ops::subscribers::{self, Subscriber, SubscriberQuery};
use arcstr::ArcStr;
use muster_cluster::Aggregated;
use muster_core::Millis;
use muster_core::naming::InstanceCause;
use serde::Serialize;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const MAX_INSTANCES: usize = 100;
const MAX_APPLICATIONS: usize = 20;

/// The unhealthy instances of a service, and who depends on it.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Incident {
    service: ServiceSummary,
    protect_threshold: f64,
    since: Option<Millis>,
    instances: Vec<UnhealthyInstance>,
    subscribers: usize,
    applications: Vec<Application>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct UnhealthyInstance {
    ip: ArcStr,
    port: u16,
    cluster_name: ArcStr,
    cause: Option<InstanceCause>,
}

#[derive(Debug, Serialize)]
struct Application {
    name: ArcStr,
    subscribers: usize,
}

/// Describes the problem that `summary` has had `since`, or returns `None` if the service was removed meanwhile.
///
/// # Errors
/// Fails if the node is overloaded or shutting down.
pub async fn incident(
    call: &Call<'_>,
    summary: ServiceSummary,
    since: Option<Millis>,
) -> Result<Aggregated<Option<Incident>>, ApiError> {
    let Some(published) = call.app.published().get(&summary.name.0) else {
        return Ok(Aggregated::complete(None));
    };
    let snapshot = &published.snapshot;
    let query = SubscriberQuery { service: snapshot.key.clone(), ip: None };
    let (causes, subscribers) =
        tokio::join!(Causes::fetch(call.app, snapshot), subscribers::find(call, &query));
    let Aggregated { value: subscribers, mut missing } = subscribers?;
    missing.extend(causes.missing);
    let unhealthy = snapshot.instances.iter().filter(|instance| instance.enabled && !instance.healthy);
    let instances = unhealthy.take(MAX_INSTANCES).map(|instance| UnhealthyInstance {
        ip: instance.ip.clone(),
        port: instance.port,
        cluster_name: instance.cluster.clone(),
        cause: causes.value.of(instance),
    });
    let incident = Incident {
        service: summary,
        protect_threshold: service::decimal(
            snapshot.metadata.as_ref().map_or(0.0, |stored| stored.protect_threshold),
        ),
        since,
        instances: instances.collect(),
        subscribers: subscribers.len(),
        applications: applications(&subscribers),
    };
    Ok(Aggregated { value: Some(incident), missing })
}

fn applications(subscribers: &[Subscriber]) -> Vec<Application> {
    let mut counts = BTreeMap::<&ArcStr, usize>::new();
    for subscriber in subscribers {
        *counts.entry(&subscriber.subscription.app).or_default() += 1;
    }
    let mut all: Vec<_> = counts
        .into_iter()
        .map(|(name, subscribers)| Application { name: name.clone(), subscribers })
        .collect();
    all.sort_by_key(|application| Reverse(application.subscribers));
    all.truncate(MAX_APPLICATIONS);
    all
}
