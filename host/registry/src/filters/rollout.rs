//! The part of push filters in rollouts: their live calls, and the calls that this node's
//! subscribers amount to.

use super::binding::ActiveBinding;
use super::subscribers::{ListRecipient, SubscriberInfo};
use super::{FilterBinder, PushFilters};
use crate::naming::NamingError;
use muster_core::naming::{InstanceQuery, Subscription};
use muster_core::verdicts::plugin::{PluginKind, Selection, Settings};
use muster_core::{ClientId, Instance};
use muster_protocols::grpc::GrpcServer;
use muster_rollout::CallInput;
use muster_wasm::{FilterCall, PluginError, PluginVersion, PushFilter, SubscriberReads};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// Number of calls that the services share, and its limits per service.
const CALL_BUDGET: usize = 4_096;
const MIN_SERVICE_CALLS: usize = 8;
const MAX_SERVICE_CALLS: usize = 512;
const OVERLOAD_DELAY: Duration = Duration::from_secs(1);

pub(super) type Selected = (Selection, SubscriberReads);

impl PushFilters {
    /// Calls the filter of `binding`, supervised by its previous version if it is in probation.
    pub(super) async fn call_filter(
        &self,
        (binding, filter): (&ActiveBinding, &PushFilter),
        call: FilterCall,
        instances: &[Arc<Instance>],
    ) -> Result<Selected, PluginError> {
        let kind = PluginKind::PushFilter;
        let name = &binding.plugin;
        let observed = self.0.trials.get().and_then(|trials| Some((trials, trials.calls(kind, name)?)));
        let Some((trials, calls)) = observed else { return filter.select_inline(call).await };
        let call = &call;
        let result = match trials.get(kind, name) {
            Some(trial) => {
                let select = |version: PluginVersion| async move { version.select(call.clone()).await };
                trial.supervise(true, select).await
            }
            None => filter.select_inline(call.clone()).await,
        };
        calls.keep_selection(call, instances, (&filter.descriptor(), &binding.configured_settings), &result);
        result
    }
}

/// Adds the attributes that another call read: a result that depends on both holds only for subscribers
/// that neither tells apart.
pub(super) fn merge_reads(((selection, mut reads), other): (Selected, Option<Selected>)) -> Selected {
    let SubscriberReads { address, app, agent, labels } = other.map(|(_, reads)| reads).unwrap_or_default();
    for (known, read) in [(&mut reads.address, address), (&mut reads.app, app), (&mut reads.agent, agent)] {
        *known = known.take().or(read);
    }
    reads.labels.extend(labels);
    (selection, reads)
}

/// Returns calls of the filter `name` for the subscribers of every service that it applies to. HTTP clients
/// do not subscribe, so one without labels and one in each labelled network stand for them. Calls that differ
/// from an earlier one only in the subscriber's address come last.
pub async fn current_calls(
    name: &str,
    binder: &FilterBinder,
    grpc: &GrpcServer,
) -> Vec<(Settings, CallInput)> {
    let filters = &binder.filters;
    let bound = binder.naming.published().all().into_iter().filter_map(|service| {
        let binding = filters.binding(&service.snapshot.key).filter(|binding| binding.plugin == name)?;
        Some((service.snapshot.clone(), binding))
    });
    let bound: Vec<_> = bound.collect();
    let limit = (CALL_BUDGET / bound.len().max(1)).clamp(MIN_SERVICE_CALLS, MAX_SERVICE_CALLS);
    let mut addresses = vec![String::new()];
    addresses.extend(filters.networks().iter().map(|network| network.cidr.network().to_string()));
    let mut calls = Vec::new();
    for (snapshot, binding) in bound {
        let subscriptions = loop {
            let service = snapshot.key.clone();
            match binder.naming.step(move |naming, _| naming.view().subscribers(&service)).await {
                Err(NamingError::Overloaded) => tokio::time::sleep(OVERLOAD_DELAY).await,
                result => break result.unwrap_or_default(),
            }
        };
        let real = subscriptions.iter().map(|subscription| recipient(filters, grpc, subscription));
        let possible = addresses
            .iter()
            .map(|ip| filters.recipient("", &SubscriberInfo { ip, ..SubscriberInfo::default() }));
        let mut classes = BTreeSet::new();
        let mut lists = BTreeMap::<String, Arc<[_]>>::new();
        let rank = |one: ListRecipient| {
            let ListRecipient { clusters, subscriber } = one.clone();
            (!classes.insert((clusters, subscriber.app, subscriber.agent, subscriber.labels)), one)
        };
        let mut recipients: Vec<_> = real.chain(possible).map(rank).collect();
        recipients.sort_by_key(|(is_repeated, _)| *is_repeated);
        for (is_repeated, ListRecipient { clusters, subscriber }) in recipients.into_iter().take(limit) {
            let instances = lists.entry(clusters).or_insert_with_key(|clusters| {
                let query = InstanceQuery { clusters, enabled_only: true, ..InstanceQuery::default() };
                snapshot.filter_input(&query).instances.into()
            });
            let service = snapshot.key.clone();
            let instances = instances.clone();
            let input = CallInput::Filter { service, subscriber, instances };
            calls.push((is_repeated, (binding.configured_settings.clone(), input)));
        }
    }
    calls.sort_by_key(|(is_repeated, _)| *is_repeated);
    calls.into_iter().map(|(_, call)| call).collect()
}

/// Returns the attributes that a push to `subscription` would pass to the filter.
fn recipient(filters: &PushFilters, grpc: &GrpcServer, subscription: &Subscription) -> ListRecipient {
    let Subscription { client, ip, app, agent, clusters, .. } = subscription;
    let connection = match client {
        ClientId::Connection(id) => grpc.connection(id),
        ClientId::Address { .. } => None,
    };
    let info = connection.as_deref().map(SubscriberInfo::from_connection);
    filters.recipient(clusters, &info.unwrap_or(SubscriberInfo { ip, app, agent, labels: None }))
}
