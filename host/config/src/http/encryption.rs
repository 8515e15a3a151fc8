//! `/v3/admin/muster/config/encryption`: the keys of secrets, and their rotation.

use super::{Call, ConfigHttpState, common, search};
use muster_api::configs::{EncryptConfigs, EncryptionProgress, EncryptionReport, GetEncryption};
use muster_core::access::{Action, ResourceKind, ResourceRef};
use muster_protocols::http::{ApiError, HttpRoutes, V3};
use muster_protocols::route;

pub(super) fn routes(table: &mut HttpRoutes<'_, ConfigHttpState>) {
    route!(table, V3, GetEncryption => async report);
    route!(table, V3, EncryptConfigs => async encrypt);
}

fn authorize_all(call: &Call<'_>, action: Action) -> Result<(), ApiError> {
    if call.principal.allows_all(action, ResourceKind::Configs) {
        Ok(())
    } else {
        Err(ApiError::forbidden(action, &ResourceRef::all_in(ResourceKind::Configs, "*")))
    }
}

async fn report(call: &Call<'_>, _: GetEncryption) -> Result<EncryptionReport, ApiError> {
    authorize_all(call, Action::Read)?;
    let _slot = search::acquire_scan_permit(call)?;
    call.app.configs.read_barrier().await.map_err(super::barrier_error)?;
    Ok(call.app.configs.encryption_report().await?)
}

async fn encrypt(call: &Call<'_>, _: EncryptConfigs) -> Result<EncryptionProgress, ApiError> {
    authorize_all(call, Action::Write)?;
    common::guards(call)?.reject_remaining("an encryption")?;
    let _slot = search::acquire_scan_permit(call)?;
    Ok(call.app.configs.encrypt_outdated(&common::author(call)).await?)
}
