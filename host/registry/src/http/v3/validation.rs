//! `/v3/admin/muster/services/validate`: makes the checks of a write, but not the write.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::errors::invalid_instance;
use crate::http::ops::{check_options, checker, service};
use crate::http::router::Table;
use crate::http::{forms, gate};
use crate::naming::WriteError;
use muster_api::naming::{ServiceChangeKind, ValidateServiceChange};
use muster_core::access::Action;
use muster_core::model::service::{CheckerSettings, ClusterSettings, NO_CHECKER};
use muster_core::model::validate;
use muster_core::naming::{Naming, RegisterError};
use muster_protocols::http::V3;
use muster_protocols::route;

pub(super) fn routes(table: &mut Table<'_>) {
    route!(table, V3, ValidateServiceChange => async validate_change);
}

async fn validate_change(call: &Call<'_>, request: ValidateServiceChange) -> Result<String, ApiError> {
    let key = forms::service(call)?;
    call.authorize_action(Action::Write, &key)?;
    let limits = call.app.limits;
    let is_removal = request.kind == ServiceChangeKind::Removal;
    gate::check_limits(&call.params, &if is_removal { limits.relaxed() } else { limits })?;
    let pending = request.pending.unwrap_or(0) as isize;
    match request.kind {
        ServiceChangeKind::Service => {
            let (key, _) = service::split(forms::service_form(call, key)?)?;
            admit(call, move |naming| Ok(naming.check_service_quota_after(&key, pending)?)).await?;
        }
        ServiceChangeKind::Check => {
            let cluster = forms::cluster(call).to_owned();
            let kind = call.params.required("checkType")?.to_owned();
            if kind != NO_CHECKER {
                checker::find(call.app, &kind).await?;
            }
            let settings = ClusterSettings {
                checker: CheckerSettings { kind, ..CheckerSettings::default() },
                metadata: service::cluster_metadata(call)?,
                ..ClusterSettings::default()
            };
            check_options::admit_cluster(call, &key, &cluster, &settings)?;
            admit(call, move |naming| {
                naming.check_cluster_quota_after(&key, &cluster, pending)?;
                Ok(naming.admit_checker(&key, &cluster, &settings)?)
            })
            .await?;
        }
        ServiceChangeKind::Instance => {
            let (_, instance) = forms::instance(call)?;
            validate::instance(&instance.cluster, &instance.metadata).map_err(invalid_instance)?;
            let is_probed = request.check_type.map(|kind| kind != NO_CHECKER);
            admit(call, move |naming| naming.admit_persistent(&key, &instance, is_probed, pending)).await?;
        }
        ServiceChangeKind::Override | ServiceChangeKind::Removal => {}
    }
    Ok("ok".into())
}

async fn admit(
    call: &Call<'_>,
    check: impl FnOnce(&Naming) -> Result<(), RegisterError> + Send + 'static,
) -> Result<(), ApiError> {
    let verdict = call.app.naming.step(move |naming, _| check(naming)).await?;
    Ok(verdict.map_err(WriteError::from)?)
}
