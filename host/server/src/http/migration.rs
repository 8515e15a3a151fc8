//! `/v3/admin/muster/migration`: the state that a link to Nacos keeps in the cluster.

use muster_api::migration::{
    ChangeMigration, GetLinkState, GetMigration, InstanceCopyState, ItemBases, LinkState, ListItemBases,
    ListMigrationDigests, MigrationDigest, MigrationDigests, MigrationResult, MigrationState,
    MigrationSummary, RecordItems,
};
use muster_base::clock::Clock;
use muster_config::{ConfigService, PublishError};
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_core::base::ids::{DEFAULT_GROUP, ServiceKey};
use muster_core::config::canonical_namespace;
use muster_core::migration::{ItemRecord, MAX_CHANGE_ITEMS, MAX_LISTED_CONFLICTS, MigrationChange};
use muster_core::persist::Command;
use muster_core::persist::outcome::MigrationOutcome;
use muster_protocols::http::error::ApiError;
use muster_protocols::http::router::{HttpResult, HttpRoutes};
use muster_protocols::http::{HttpCall, Unchanged, V3, respond};
use muster_protocols::{async_handler, route};
use muster_raft::Store;
use serde::de::DeserializeOwned;

const MAX_CHANGE_BYTES: usize = 1 << 20;
const DIGEST_PAGE_SIZE: usize = 10_000;

/// Shared state of the migration routes.
pub(super) struct MigrationApi {
    pub(super) configs: ConfigService,
    pub(super) store: Store,
    pub(super) clock: Clock,
}

type Call<'a> = HttpCall<'a, MigrationApi>;

pub(super) fn routes(table: &mut HttpRoutes<'_, MigrationApi>) {
    route!(table, V3, GetMigration => async state);
    route!(table, V3, GetLinkState => async link_state);
    route!(table, V3, ListMigrationDigests => async digests);
    table.route::<ChangeMigration>(V3, async_handler!(change));
    route!(table, V3, ListItemBases => async items);
    table.route::<RecordItems>(V3, async_handler!(record));
}

async fn state(call: &Call<'_>, _: GetMigration) -> Result<MigrationState, ApiError> {
    call.app.catch_up().await?;
    let migration = call.app.configs.index().migration().current();
    let summary = migration.as_ref().map(|migration| MigrationSummary::new(migration, call.app.clock.date()));
    Ok(MigrationState { summary, migration })
}

/// Omits the cause of a fault, which may name addresses and configurations that the caller may not read.
async fn link_state(call: &Call<'_>, request: GetLinkState) -> Result<LinkState, ApiError> {
    call.app.catch_up().await?;
    let namespace = canonical_namespace(request.namespace_id.as_deref().unwrap_or_default());
    let migration = call.app.configs.index().migration().current();
    let migration = migration.filter(|migration| migration.links(namespace));
    let date = call.app.clock.date();
    let mut instance = None;
    if let Some((name, address)) = request.service_name.zip(request.address) {
        let service =
            ServiceKey::new(namespace, request.group_name.as_deref().unwrap_or(DEFAULT_GROUP), &name);
        call.authorize(&service)?;
        instance = migration.as_ref().map(|migration| InstanceCopyState {
            failed: migration
                .findings
                .as_ref()
                .is_some_and(|found| found.may_lack_export(&service, &address)),
            lag_millis: migration.lag(date).0,
        });
    }
    Ok(LinkState { copying: migration.map(|migration| migration.is_copying(date)), instance })
}

async fn digests(call: &Call<'_>, request: ListMigrationDigests) -> Result<MigrationDigests, ApiError> {
    let after = request.after.as_deref().map(serde_json::from_str).transpose();
    let after = after.map_err(|_| ApiError::illegal("after: must be the `next` of a response"))?;
    call.app.catch_up().await?;
    let index = call.app.configs.index().clone();
    let revision = index.migration().revision();
    if request.revision.as_ref() == Some(&revision) {
        return Ok(MigrationDigests { revision, items: Vec::new(), next: None });
    }
    let list = move || {
        let mut keys = index.migration().keys(after.as_ref(), DIGEST_PAGE_SIZE);
        keys.extend(index.keys_after(after.as_ref()));
        keys.sort_unstable();
        keys.dedup();
        let digest = |key| {
            let config = index.get(&key);
            let base = index.migration().base(&key);
            let md5 = config.as_ref().and_then(|config| Some(config.formal.as_ref()?.md5));
            let secret = config.as_ref().is_some_and(|config| config.is_secret());
            MigrationDigest {
                key,
                md5,
                base,
                secret,
                beta: config.is_some_and(|config| !config.gray.is_empty()),
            }
        };
        keys.into_iter().take(DIGEST_PAGE_SIZE).map(digest).collect::<Vec<_>>()
    };
    let items = tokio::task::spawn_blocking(list).await.map_err(|error| ApiError::internal(&error))?;
    let next = items.get(DIGEST_PAGE_SIZE - 1).map(|last| serde_json::json!(last.key).to_string());
    Ok(MigrationDigests { revision, items, next })
}

async fn items(call: &Call<'_>, request: ListItemBases) -> Result<ItemBases, ApiError> {
    // The bases of checks include their passwords.
    call.authorize_action(Action::Write, ResourceRef::global(ResourceKind::Migration, "items"))?;
    call.app.catch_up().await?;
    Ok(ItemBases {
        bases: call.app.configs.index().migration().items(request.after.as_deref(), MAX_CHANGE_BYTES),
    })
}

fn too_large() -> ApiError {
    ApiError::illegal("the change is too large: send at most 1 MiB and 1,000 items")
}

fn parse<T: DeserializeOwned>(call: &Call<'_>) -> Result<T, ApiError> {
    if call.body.len() > MAX_CHANGE_BYTES {
        return Err(too_large());
    }
    serde_json::from_slice(call.body)
        .map_err(|error| ApiError::illegal(format!("the body is not a change of a migration: {error}")))
}

fn respond_with(outcome: MigrationOutcome) -> HttpResult {
    let mut response = respond::<ChangeMigration>(&match outcome {
        MigrationOutcome::Done => MigrationResult::Done,
        MigrationOutcome::Missing => MigrationResult::Missing,
        MigrationOutcome::Conflict => MigrationResult::Held,
    })?;
    // The store has made the audit entry, unless the change is routine.
    response.extensions_mut().insert(Unchanged);
    Ok(response)
}

async fn record(call: &Call<'_>) -> HttpResult {
    let RecordItems { holder, bases, findings } = parse(call)?;
    let named = findings.as_ref().map_or(0, |findings| findings.differences.len());
    if bases.len() > MAX_CHANGE_ITEMS || named > MAX_LISTED_CONFLICTS {
        return Err(too_large());
    }
    let record = ItemRecord { holder: Some(holder), bases, findings };
    respond_with(call.app.execute(Command::RecordItems(Box::new(record))).await?)
}

async fn change(call: &Call<'_>) -> HttpResult {
    let ChangeMigration { change } = parse(call)?;
    if !change.is_within_limits() {
        return Err(too_large());
    }
    let is_end = matches!(change, MigrationChange::End {});
    if matches!(change, MigrationChange::Acquire { renewals: None, .. }) {
        // The end of an earlier migration may have been interrupted.
        call.app.forget_bases().await?;
    }
    let command = Command::Migration { change: Box::new(change), at: call.app.clock.date() };
    let outcome = call.app.execute(command).await?;
    if is_end {
        call.app.forget_bases().await?;
    }
    respond_with(outcome)
}

impl MigrationApi {
    async fn catch_up(&self) -> Result<(), ApiError> {
        self.configs.read_barrier().await.map_err(muster_config::http::barrier_error)
    }

    async fn execute(&self, command: Command) -> Result<MigrationOutcome, ApiError> {
        self.store.execute(command).await.map_err(|error| PublishError::from(error).into())
    }

    /// Removes all bases, unless a migration is in progress.
    async fn forget_bases(&self) -> Result<(), ApiError> {
        self.catch_up().await?;
        for keys in self.configs.index().migration().keys(None, usize::MAX).chunks(MAX_CHANGE_ITEMS) {
            if self.execute(Command::ForgetBases(keys.to_vec())).await? != MigrationOutcome::Done {
                break;
            }
        }
        let names = Vec::from_iter(self.configs.index().migration().items(None, usize::MAX).into_keys());
        for names in names.chunks(MAX_CHANGE_ITEMS) {
            let bases = names.iter().map(|name| (name.clone(), None)).collect();
            let record = ItemRecord { holder: None, bases, findings: None };
            if self.execute(Command::RecordItems(Box::new(record))).await? != MigrationOutcome::Done {
                break;
            }
        }
        Ok(())
    }
}
