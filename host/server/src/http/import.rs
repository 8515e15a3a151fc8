//! `/v3/admin/muster/import`: the batches that `muster import` sends.

use muster_access::AccessControl;
use muster_api::import::{BatchResults, ClusterIdentity, GetClusterId, ImportBatch, MAX_PLANNED_SCOPES};
use muster_api::import_items::{AccessItem, ConfigItem};
use muster_config::{ConfigService, PublishError};
use muster_core::migration::import::{ImportResult, ImportStatus};
use muster_protocols::http::error::ApiError;
use muster_protocols::http::router::{HttpResult, HttpRoutes};
use muster_protocols::http::{HttpCall, Unchanged, V3, respond};
use muster_protocols::{async_handler, route};
use muster_raft::{AuditContext, Store};

const MAX_CONFIG_ITEMS: usize = 1_000;
/// Each may cost a bcrypt verification and a commit of its own.
const MAX_ACCESS_ITEMS: usize = 32;
/// A batch with more writes gets one audit entry, so that an import does not fill the audit log.
const MAX_AUDITED_WRITES: usize = 20;

/// Shared state of the import routes.
pub(super) struct ImportApi {
    pub(super) configs: ConfigService,
    pub(super) access: AccessControl,
    pub(super) store: Store,
}

pub(super) fn routes(table: &mut HttpRoutes<'_, ImportApi>) {
    table.route::<ImportBatch>(V3, async_handler!(import));
    route!(table, V3, GetClusterId => cluster);
}

fn cluster(call: &HttpCall<'_, ImportApi>, _: GetClusterId) -> Result<ClusterIdentity, ApiError> {
    Ok(ClusterIdentity { id: call.app.store.group().map(|group| group.to_string()) })
}

async fn import(call: &HttpCall<'_, ImportApi>) -> HttpResult {
    if call.head.uri.query().is_some() {
        return Err(ApiError::illegal("send dryRun and all other options in the JSON body"));
    }
    // The parser's own message may quote a value, such as a password hash.
    let batch: ImportBatch<ConfigItem, AccessItem> = serde_json::from_slice(call.body).map_err(|error| {
        let line = error.line();
        let column = error.column();
        ApiError::illegal(format!("the body is not an import batch: see line {line}, column {column}"))
    })?;
    let ImportBatch { dry_run, overwrite, mut planned, configs, access } = batch;
    if configs.len() > MAX_CONFIG_ITEMS || access.len() > MAX_ACCESS_ITEMS {
        return Err(ApiError::illegal(format!(
            "a batch may have at most {MAX_CONFIG_ITEMS} items in configs and {MAX_ACCESS_ITEMS} in access"
        )));
    }
    if planned.len() > MAX_PLANNED_SCOPES {
        return Err(ApiError::illegal(format!("planned may have at most {MAX_PLANNED_SCOPES} entries")));
    }
    call.app.configs.read_barrier().await.map_err(muster_config::http::barrier_error)?;
    let mut results =
        call.app.configs.assess_import(&configs, &mut planned, (&call.principal, overwrite)).await?;
    if !dry_run {
        write_configs(call.app, configs, &mut results, overwrite).await?;
    }
    for item in &access {
        let mut result = call.app.access.import(item, dry_run, overwrite).await?;
        // The source's holders of such a role would become approvers here.
        if let AccessItem::CompareRole(role, ..) = item
            && result.status == ImportStatus::New
            && call.app.configs.rules().approval.0.iter().any(|rule| rule.approvers == *role)
        {
            result = ImportStatus::Conflicting.into();
        }
        results.push(result);
    }
    let written = results.iter().filter(|result| !dry_run && result.status.is_written(overwrite)).count();
    if written > 0 {
        tracing::info!(
            target: "muster::audit",
            by = call.principal.name(),
            from = call.client(),
            written,
            "imported"
        );
    }
    let mut response = respond::<ImportBatch>(&BatchResults { results, planned })?;
    // The writes have made their own audit entries.
    response.extensions_mut().insert(Unchanged);
    Ok(response)
}

async fn write_configs(
    api: &ImportApi,
    items: Vec<ConfigItem>,
    results: &mut [ImportResult],
    overwrite: bool,
) -> Result<(), ApiError> {
    let mut items: Vec<_> = items.into_iter().enumerate().collect();
    items.retain(|(position, _)| results[*position].status.is_written(overwrite));
    let written = match (items.len(), AuditContext::current()) {
        (0, _) => return Ok(()),
        (count, Some(audit)) if count > MAX_AUDITED_WRITES => {
            let mut keys = items.iter().filter_map(|(_, item)| item.key());
            let range =
                keys.next().zip(keys.next_back()).map(|(first, last)| format!(", from {first} to {last}"));
            let note = format!("import of {count} configuration items{}", range.unwrap_or_default());
            api.store.audit_note(audit, &note).await.map_err(PublishError::from)?;
            let configs = api.configs.clone();
            #[allow(clippy::disallowed_methods, reason = "awaited here; a task has no audit context")]
            let task = tokio::spawn(async move { configs.write_import(items, overwrite).await });
            task.await.map_err(|error| ApiError::server_error(&error))?
        }
        _ => api.configs.write_import(items, overwrite).await,
    };
    for (position, result) in written? {
        results[position] = result;
    }
    Ok(())
}
