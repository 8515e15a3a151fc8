//! The input of a plugin call: the request, the instance list of a filter, and the secrets in its settings.

pub(crate) mod candidates;
pub(crate) mod instance_list;
pub(crate) mod redaction;
pub(crate) mod requests;
pub(crate) mod sealed_secrets;
pub(crate) mod settings_change;
