//! Finds the services and instances that the target would refuse, before their providers move there.

use super::entry::Kind;
use super::report::Report;
use super::services::{SourceServices, label};
use muster_api::members::{GetStatus, StatusResponse};
use muster_api::naming::format_address;
use muster_command::Failure;
use muster_command::node_api::NodeClient;
use muster_core::migration::import::ImportResult;
use muster_core::model::name_rules::NameRules;
use muster_core::model::validate::{self, InvalidParam};
use muster_core::naming::ParamLimits;
use muster_core::{Instance, ServiceKey, base::ids};

async fn target_limits(server: &NodeClient) -> Result<ParamLimits, Failure> {
    let response = server.call(&GetStatus::default()).await?.data;
    let StatusResponse::Node(status) = response else { return Err(unknown_limits()) };
    let admission = status.admission.ok_or_else(unknown_limits)?;
    Ok(ParamLimits {
        check: admission.param_check,
        names: NameRules::new(admission.relaxed_names),
        metadata_length: admission.metadata_limit,
        ..ParamLimits::default()
    })
}

fn unknown_limits() -> Failure {
    Failure::failed("the status of the target does not state its limits; it may run a newer release")
}

/// Reports what the target would refuse as left out, and removes it from `services`.
pub(super) async fn check(
    server: &NodeClient,
    services: &mut SourceServices,
    report: &mut Report,
) -> Result<(), Failure> {
    if services.0.is_empty() {
        return Ok(());
    }
    let limits = target_limits(server).await?;
    let explain = |error: InvalidParam| ImportResult::invalid("param-check", error);
    services.0.retain(|name, (_, instances)| {
        let key = ServiceKey::new(&name.namespace, &name.group, &name.name);
        let service = limits.check_service(&key).map_err(explain);
        if let Err(refusal) = &service {
            report.add(label(name, &(Kind::Service, String::new())), refusal);
        }
        instances.retain(|source| {
            let instance = Instance {
                cluster: ids::cluster(&source.cluster),
                metadata: source.metadata.iter().collect(),
                ..Instance::new(&source.ip, source.port)
            };
            // Check the fixed rules first, so that a setting is suggested only if it would help.
            let result = validate::instance(&instance.cluster, &instance.metadata)
                .map_err(|error| ImportResult::refused("admission", error))
                .and_then(|()| service.clone())
                .and_then(|()| limits.check_instance(&instance).map_err(explain));
            let id = (Kind::Instance, format_address(&source.ip, source.port));
            result.inspect_err(|refusal| report.add(label(name, &id), refusal)).is_ok()
        });
        service.is_ok()
    });
    Ok(())
}
