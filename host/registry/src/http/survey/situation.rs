//! Gathers the [`Situation`] from all members, once for all readers.

use super::counts::SubscriberCounts;
use super::reports::{LocalReport, MAX_SERVICES};
use super::shared::{Cost, SharedResult};
use super::states::states;
use crate::http::NamingApi;
use crate::http::error::ApiError;
use muster_api::views::ServiceSummary;
use muster_base::clock::Clock;
use muster_cluster::{Aggregated, MissingMember, RequestKind, fits_in_response};
use muster_core::access::audit::AuditLogKind;
use muster_core::events::{HealthHistory, InstanceOutage, SharedOutages};
use muster_core::incidents::{self, Grouping, LoggedFailures, Recollection, ServiceSituation, Situation};
use muster_core::naming::ServiceSnapshot;
use muster_core::{Millis, ServiceKey};
use muster_raft::Store;
use parking_lot::{Mutex, RwLock};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use serde_json::value::{RawValue, to_raw_value};
use std::collections::HashMap;
use std::sync::{Arc, OnceLock};
use tokio::sync::OnceCell;

/// Requests a member's [`Recollection`] and [`LocalReport`].
pub(crate) const SITUATION: RequestKind = RequestKind { name: "situation" };

/// Time after its start in which a member may take old changes for new ones, as it catches up.
const CATCH_UP_TIME: Millis = Millis::from_secs(60);
const OUTAGE_RETRY_DELAY: std::time::Duration = std::time::Duration::from_secs(1);
const LOG_PAGE_ENTRIES: usize = 1_000;
/// Maximum number of sets of visible services whose incidents are cached.
const MAX_GROUPINGS: usize = 16;
/// With fewer instances, each request can afford to summarize the services as they are.
const MIN_INSTANCES_TO_SHARE_SUMMARIES: usize = 5_000;

type Summaries = HashMap<ServiceKey, ServiceSummary>;

#[derive(Serialize, Deserialize)]
pub(crate) struct SituationRequest {
    /// The sender has observed everything from this time on.
    before: Millis,
    /// The services in which it knows of outages.
    affected: Vec<ServiceKey>,
    /// Whether it asks for the outages too.
    #[serde(rename = "lapses")]
    service_outages: bool,
}

/// The sources of the survey, and its latest results.
pub struct SituationCache {
    pub(super) history: Arc<RwLock<HealthHistory>>,
    store: Store,
    /// Read once, because it is needed only for failures that precede this process.
    logged: OnceCell<Arc<LoggedFailures>>,
    /// Separate from `merged`, so that members that survey each other do not wait for each other.
    own: SharedResult<Observation>,
    merged: SharedResult<Survey>,
}

/// The situation by this member's history alone.
struct Observation {
    situation: Situation,
    affected: Vec<ServiceKey>,
    has_undated_failures: bool,
}

/// The situation by all members that responded.
pub(crate) struct Survey {
    pub(crate) situation: Situation,
    pub(crate) missing: Vec<MissingMember>,
    /// The service of each lost instance.
    pub(super) losses: Vec<ServiceKey>,
    /// By the visibility of each service.
    groupings: Mutex<HashMap<Vec<bool>, Arc<Grouping>>>,
    summaries: OnceLock<Option<Summaries>>,
    cost: Cost,
    clock: Clock,
}

impl SituationCache {
    /// Creates an empty cache.
    pub fn new(history: Arc<RwLock<HealthHistory>>, store: Store) -> Self {
        Self { history, store, logged: OnceCell::new(), own: Default::default(), merged: Default::default() }
    }

    async fn read_health_log(&self) -> Result<Arc<LoggedFailures>, muster_raft::GetError> {
        let mut failures = LoggedFailures::default();
        let mut before = u64::MAX;
        loop {
            let page =
                self.store.audit_entries_before(AuditLogKind::Health, before, LOG_PAGE_ENTRIES).await?;
            page.iter().for_each(|(_, entry)| failures.add_older(entry));
            let Some((oldest, _)) = page.last() else { return Ok(Arc::new(failures)) };
            before = *oldest;
        }
    }
}

impl Survey {
    pub(crate) async fn fetch(app: &NamingApi) -> Result<Arc<Self>, ApiError> {
        app.situation.merged.get(&app.clock, Box::pin(gather(app))).await
    }

    /// Returns the incidents of the visible services. Blocks while those of any reader are computed.
    pub(super) fn grouping(&self, is_visible: impl Fn(&ServiceKey) -> bool) -> Arc<Grouping> {
        if !self.situation.services.values().any(ServiceSituation::has_failures_or_losses) {
            return Arc::default();
        }
        let visibility: Vec<_> = self.situation.services.keys().map(&is_visible).collect();
        let mut groupings = self.groupings.lock();
        if groupings.len() >= MAX_GROUPINGS && !groupings.contains_key(&visibility) {
            groupings.clear();
        }
        let group = || Arc::new(incidents::group(&self.situation, is_visible));
        groupings.entry(visibility).or_insert_with(|| self.cost.measure(&self.clock, group)).clone()
    }

    /// Returns the summaries of a large registry at the time of this survey. Blocks while they are computed.
    pub(super) fn summaries(
        &self,
        summarize: impl Fn(&ServiceSnapshot) -> ServiceSummary,
    ) -> Option<&Summaries> {
        let snapshots = || self.situation.services.values().map(|service| &service.snapshot);
        let compute = || {
            let instances: usize = snapshots().map(|snapshot| snapshot.instances.len()).sum();
            let summaries = snapshots().map(|snapshot| (snapshot.key.clone(), summarize(snapshot)));
            (instances >= MIN_INSTANCES_TO_SHARE_SUMMARIES).then(|| summaries.collect())
        };
        self.summaries.get_or_init(|| self.cost.measure(&self.clock, compute)).as_ref()
    }
}

/// Returns a function that reads the services and the history of this member.
fn observer(app: &NamingApi) -> impl FnOnce() -> Situation + Send + use<> {
    let published = app.naming.published().clone();
    let history = app.situation.history.clone();
    let clock = app.clock.clone();
    move || {
        let services = published.all().into_iter().map(|service| service.snapshot.clone());
        Situation::observe(clock.date(), services, || history.read())
    }
}

async fn observe(app: &NamingApi) -> Result<Arc<Observation>, ApiError> {
    let read = observer(app);
    let compute = move || {
        let mut situation = read();
        situation.services.retain(|_, one| one.has_failures_or_losses() || !one.flapping.is_empty());
        situation.services.shrink_to_fit();
        let mut affected: Vec<_> = situation.services.keys().cloned().collect();
        affected.sort();
        affected.truncate(MAX_SERVICES);
        let has_undated_failures = situation.outages().any(|outage| !outage.is_exact);
        Observation { situation, affected, has_undated_failures }
    };
    app.situation.own.get(&app.clock, std::future::ready(Ok(compute))).await
}

/// Asks the members, and returns the function that merges their responses.
async fn gather(app: &NamingApi) -> Result<impl FnOnce() -> Survey + Send + use<>, ApiError> {
    let own = observe(app).await?;
    let before = own.situation.recorded_since + CATCH_UP_TIME;
    let request = SituationRequest { before, affected: own.affected.clone(), service_outages: false };
    let (responses, subscribers) = tokio::join!(
        app.peers.request_all::<Box<RawValue>>(SITUATION, &request),
        SubscriberCounts::fetch(app)
    );
    let subscribers = subscribers?;
    let members = 1 + responses.value.len() + responses.missing.len();
    let Aggregated { value: responses, mut missing } = responses;
    let decode = move || {
        let decoded = responses.into_iter().map(|one| (one.member, serde_json::from_str(one.value.get())));
        decoded.collect::<Vec<(String, serde_json::Result<(Recollection, LocalReport)>)>>()
    };
    let mut recollections = Vec::new();
    let mut reports = Vec::new();
    let mut affected = request.affected;
    let decoded = tokio::task::spawn_blocking(decode).await.map_err(|error| ApiError::internal(&error))?;
    for (member, response) in decoded {
        match response {
            Ok((recollection, report)) => {
                affected.extend(report.affected().cloned());
                recollections.push(recollection);
                reports.push((member, report));
            }
            Err(_) => missing.push(MissingMember::new(&member, "its response cannot be read")),
        }
    }
    let lacks_history = !missing.is_empty();
    let address = app.members.address();
    match LocalReport::read(app, affected).await {
        Some(report) => reports.push((address, report)),
        None => missing.push(MissingMember::new(&address, "it is overloaded or shutting down")),
    }
    let mut logged = None;
    if own.has_undated_failures {
        // If the log cannot be read, those failures are shown without an exact start.
        let cache = &app.situation;
        logged = cache.logged.get_or_try_init(|| cache.read_health_log()).await.ok().cloned();
    }
    // A silent member may have taken seconds, so the local state is read again.
    let read = observer(app);
    let states = states(app);
    let cost = app.situation.merged.cost();
    let clock = app.clock.clone();
    Ok(move || {
        let mut situation = Situation { members, ..read() };
        situation.is_partial |= lacks_history;
        recollections.into_iter().for_each(|recollection| situation.merge(recollection));
        if let Some(logged) = logged {
            situation.date_failures(&logged);
        }
        for (member, report) in reports {
            if report.is_truncated() {
                missing.push(MissingMember::new(&member, "too many of its checks have problems"));
            }
            report.add_to(&mut situation);
        }
        situation.decide_states(&states, |service| subscribers.of(service) > 0);
        let losses = situation.outages().filter(|one| one.is_lost).map(|one| one.service.clone()).collect();
        Survey {
            situation,
            missing,
            losses,
            groupings: Mutex::default(),
            summaries: OnceLock::new(),
            cost,
            clock,
        }
    })
}

/// Returns the outages of the other members, and the losses that precede this member's history, once one that
/// is current has responded.
pub async fn peer_outages(app: Arc<NamingApi>) -> (Vec<SharedOutages>, Vec<InstanceOutage>) {
    let recorded_since = app.situation.history.read().recorded_since();
    let before = recorded_since.unwrap_or_else(|| app.clock.date()) + CATCH_UP_TIME;
    let request = SituationRequest { before, affected: Vec::new(), service_outages: true };
    loop {
        let responses = app.peers.request_all::<(Recollection, IgnoredAny)>(SITUATION, &request).await;
        let is_alone = responses.value.is_empty() && responses.missing.is_empty();
        let mut service_outages = Vec::new();
        let mut losses = Vec::new();
        for (mut recollection, _) in responses.value.into_iter().map(|response| response.value) {
            if let Some(shared) = recollection.service_outages.take() {
                service_outages.push(shared);
                losses.extend(recollection.into_losses());
            }
        }
        if is_alone || !service_outages.is_empty() {
            return (service_outages, losses);
        }
        tokio::time::sleep(OUTAGE_RETRY_DELAY).await;
    }
}

/// Handles [`SITUATION`]. The response is encoded and decoded on blocking threads.
pub(crate) async fn respond(app: Arc<NamingApi>, request: SituationRequest) -> Option<Box<RawValue>> {
    let own = observe(&app).await.ok()?;
    let report = LocalReport::read(&app, [request.affected, own.affected.clone()].concat()).await?;
    let encode = move || {
        let mut response = (own.situation.recall(request.before), report);
        // A member that is behind may have missed the end of an outage.
        if request.service_outages && app.status.data_current.failure().is_none() {
            response.0.service_outages = Some(app.situation.history.read().share_outages());
        }
        to_raw_value(&response).ok().filter(fits_in_response)
    };
    tokio::task::spawn_blocking(encode).await.ok()?
}
