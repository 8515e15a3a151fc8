//! `muster service`, `muster check`, `muster instance` and `muster apply`.

pub(super) mod apply;
pub(super) mod check;
mod check_list;
mod check_text;
mod comparison;
mod drain;
mod dry_run;
pub(super) mod instance;
mod instance_args;
mod primary;
mod primary_warnings;
mod replaced_binding;
mod retire;
pub(super) mod service;
mod service_check;
mod service_list;
mod site_copies;
mod timing;
mod wait;
mod watch;
