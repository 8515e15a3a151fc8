//! Lets an operator choose the recorded primary of a service.

use crate::http::call::Call;
use crate::http::error::ApiError;
use crate::http::ops::{instance, service};
use crate::http::router::{HttpResult, Table};
use crate::http::{forms, reply};
use muster_api::naming::{ChoosePrimary, format_address};
use muster_core::persist::Command;
use muster_core::persist::outcome::ChoosePrimaryOutcome;
use muster_core::primary::PrimaryOp;
use muster_protocols::async_handler;
use muster_protocols::http::V3;

pub(super) fn routes(table: &mut Table<'_>) {
    table.route::<ChoosePrimary>(V3, async_handler!(choose));
}

async fn choose(call: &Call<'_>) -> HttpResult {
    let key = forms::service(call)?;
    call.app.naming.read_barrier().await?;
    let Some(status) = service::existing(call, &key)?.primary_status() else {
        return Err(ApiError::illegal(
            "the service has no single primary; see `muster service update --single-primary`",
        ));
    };
    let no_record = || ApiError::illegal("the record of the primary is not created yet; try again");
    if !status.has_record {
        return Err(no_record());
    }
    let chosen = instance::find(call, &key)?;
    let op = PrimaryOp::Choose(chosen.metadata_id());
    let naming = &call.app.naming;
    let command = Command::FollowPrimary { service: key, op, at: call.app.clock.date() };
    let outcome =
        if chosen.enabled { naming.propose(command).await? } else { ChoosePrimaryOutcome::Conflict };
    match outcome {
        ChoosePrimaryOutcome::Done => Ok(reply::data_ok()),
        ChoosePrimaryOutcome::Missing => Err(no_record()),
        ChoosePrimaryOutcome::Conflict => Err(ApiError::illegal(format!(
            "cannot record {} as the primary: it is disabled, is a replica, or its check has not seen it \
             accept writes. Promote and enable it first; on MySQL, that includes RESET REPLICA ALL",
            format_address(&chosen.ip, chosen.port)
        ))),
    }
}
