//! Words the errors of the API for the command line. The API itself must keep Nacos's messages.

use muster_api::common::{FORCE_FIELD_HINT, FORCE_PARAMETER_HINT};
use muster_api::reasons::ErrorReason;
use muster_core::model::validate::MAX_WEIGHT;

/// Returns the text for an error with the node's `message`.
pub(super) fn reword(reason: Option<&ErrorReason>, message: &str) -> String {
    let with_flags =
        || message.replace(FORCE_PARAMETER_HINT, "pass --force").replace(FORCE_FIELD_HINT, "--force");
    reason.and_then(describe).unwrap_or_else(with_flags)
}

/// Returns `None` if the node's own message suits the command line.
fn describe(reason: &ErrorReason) -> Option<String> {
    Some(match reason {
        ErrorReason::EditRefused { config, cause } => format!("{config}: {}", describe(cause)?),
        ErrorReason::InvalidCharacters { parameter, relaxable } => {
            format!("the {} has characters that are not allowed.{}", noun(parameter), advice(*relaxable))
        }
        ErrorReason::ParameterTooLong { parameter, max, relaxable } => {
            format!("the length of the {} must not exceed {max}.{}", noun(parameter), advice(*relaxable))
        }
        ErrorReason::ServiceNotEmpty { service } => {
            format!("service {service} still has instances; deregister them first")
        }
        ErrorReason::ServiceIsPersistent { service } => {
            format!("service {service} is for persistent instances, so it takes no ephemeral ones")
        }
        ErrorReason::ServiceIsEphemeral { service } => {
            format!("service {service} is for ephemeral instances, so it takes no persistent ones")
        }
        ErrorReason::ServiceExists { service } => format!("service {service} already exists"),
        ErrorReason::ServiceNotFound { service } => format!("there is no service {service}"),
        ErrorReason::InvalidWeight => format!("the weight must be from 0.0 to {MAX_WEIGHT:.1}"),
        ErrorReason::ContentBlank => "the content is blank".into(),
        ErrorReason::InvalidNamespaceId { namespace } => {
            format!("the namespace ID {namespace} may have only letters, digits, - and _")
        }
        ErrorReason::NamespaceExists { namespace } => format!("namespace {namespace} already exists"),
        ErrorReason::UserExists { user } => format!("user {user} already exists"),
        ErrorReason::UserNotFound { user } => {
            format!("there is no user {user}; see `muster access user list`")
        }
        ErrorReason::RoleNotFound { role } => {
            format!("there is no role {role}; see `muster access role list`")
        }
        _ => return None,
    })
}

/// Returns the commands' name for a parameter of the API.
fn noun(parameter: &str) -> &str {
    match parameter {
        "dataId" => "data ID",
        "serviceName" => "service name",
        "namespaceId/tenant" => "namespace ID",
        "namespaceName" => "name",
        "desc" | "namespaceDesc" => "description",
        other => other,
    }
}

const fn advice(is_relaxable: bool) -> &'static str {
    if is_relaxable { " To accept it, set compat.relaxed-names = true on the server." } else { "" }
}
