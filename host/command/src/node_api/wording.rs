//! Rewords the errors of the API for the command line. The API itself must keep Nacos's messages.
//!
//! Nacos gives many of them the same code or none, and sends the names only in the text.

use muster_api::common::{FORCE_FIELD_HINT, FORCE_PARAMETER_HINT};

/// A message of Nacos and its replacement. `{}` stands for a name.
/// What a node adds after the message is kept.
const MESSAGES: [(&str, &str); 16] = [
    (
        "Param '{}' is illegal, illegal characters should not appear in the param.",
        "the {} has characters that are not allowed.",
    ),
    ("Param '{}' is illegal, the param length should not exceed", "the length of the {} must not exceed"),
    (
        "Service {} is not empty, can't be delete. Please unregister instance first",
        "service {} still has instances; deregister them first",
    ),
    (
        "Current service {} is persistent service, can't register ephemeral instance.",
        "service {} has persistent instances, so it takes no ephemeral ones",
    ),
    (
        "Current service {} is ephemeral service, can't register persistent instance.",
        "service {} has ephemeral instances, so it takes no persistent ones",
    ),
    ("specified service {} already exists!", "service {} already exists"),
    ("service {} not found!", "there is no service {}"),
    ("instance format invalid: The weights range from {} to", "the weight must be from {} to"),
    ("content is blank{} : ", "the content is blank"),
    ("namespaceId [{}] mismatch the pattern", "the namespace ID {} may have only letters, digits, - and _"),
    ("namespaceId [{}] is default namespace id and already exist.", "namespace {} already exists"),
    ("namespaceId [{}] already exist.", "namespace {} already exists"),
    ("user '{}' already exist!", "user {} already exists"),
    ("user '{}' not found!", "there is no user {}; see `muster access user list`"),
    ("user {} not exist!", "there is no user {}; see `muster access user list`"),
    ("role {} not found!", "there is no role {}; see `muster access role list`"),
];

/// Parameters of the API, and what the commands call them.
const PARAMETERS: [(&str, &str); 5] = [
    ("Param 'dataId'", "Param 'data ID'"),
    ("Param 'serviceName'", "Param 'service name'"),
    ("Param 'namespaceId/tenant'", "Param 'namespace ID'"),
    (FORCE_PARAMETER_HINT, "pass --force"),
    (FORCE_FIELD_HINT, "--force"),
];

pub(super) fn reword(message: &str) -> String {
    let message = message.strip_prefix("errCode: 400, errMsg: ").unwrap_or(message).to_owned();
    let message = PARAMETERS.iter().fold(message, |text, (parameter, name)| text.replace(parameter, name));
    let reworded = MESSAGES.iter().find_map(|(original, own)| {
        let (before, after) = original.split_once("{}")?;
        let (name, rest) = message.strip_prefix(before)?.split_once(after)?;
        Some(own.replace("{}", name) + rest)
    });
    reworded.unwrap_or(message)
}
