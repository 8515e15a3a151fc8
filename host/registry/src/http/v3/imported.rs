//! `/v3/admin/muster/import/instance`: the persistent instances that `muster import` copies
//! from another registry.

use crate::http::call::Call;
use crate::http::errors::invalid_instance;
use crate::http::forms;
use crate::http::router::{HttpResult, Table};
use crate::naming::WriteError;
use muster_api::import::{ImportInstance, ImportedInstanceResult, RemoveImportedInstance};
use muster_core::persist::outcome::CreateOutcome;
use muster_core::{Instance, model::validate};
use muster_protocols::async_handler;
use muster_protocols::http::{Unchanged, V3, respond};

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<ImportInstance>(V3, async_handler!(register));
    table.route::<RemoveImportedInstance>(V3, async_handler!(deregister));
}

async fn register(call: &Call<'_>) -> HttpResult {
    let (service, instance) = forms::instance(call)?;
    validate::instance(&instance.cluster, &instance.metadata).map_err(invalid_instance)?;
    let overwrite = call.params.flag("overwrite", call.bool_syntax())?.unwrap_or_default();
    let address = instance.address();
    let instance = Instance { ephemeral: false, ..instance };
    respond_with(call.app.naming.import_instance(service, address, Some(instance), overwrite).await)
}

async fn deregister(call: &Call<'_>) -> HttpResult {
    let (service, instance) = forms::instance(call)?;
    respond_with(call.app.naming.import_instance(service, instance.address(), None, false).await)
}

fn respond_with(outcome: Result<CreateOutcome, WriteError>) -> HttpResult {
    match outcome? {
        CreateOutcome::Done => respond::<ImportInstance>(&ImportedInstanceResult::Done),
        CreateOutcome::Exists => {
            let mut response = respond::<ImportInstance>(&ImportedInstanceResult::RegisteredHere)?;
            response.extensions_mut().insert(Unchanged);
            Ok(response)
        }
    }
}
