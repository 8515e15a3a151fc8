//! The list of what the source has and Muster does not get. An import is complete only if it is empty.

use super::entry::{Kind, Label};
use crate::source::{Effect, Notice};
use muster_core::migration::import::ImportResult;
use serde_json::{Value, json};
use std::fmt;

/// Why an item is left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// It cannot be read from the source, or not be expressed in an import.
    Unavailable,
    /// The plan found that the node refuses it.
    Refused,
    /// A planned write failed. No flag accepts that.
    Failed,
}

/// An item that is not imported.
#[derive(Clone, Debug)]
pub(super) struct LeftOut {
    pub cause: Cause,
    pub kind: &'static str,
    pub name: String,
    pub reason: String,
    /// Empty if the reason names it.
    pub remedy: &'static str,
}

impl LeftOut {
    pub(super) fn refused(label: Label, result: &ImportResult, reason: &str) -> Self {
        let remedy = match result.code.as_str() {
            _ if result.relaxable => "Or change it in the source and in its clients",
            "invalid-name" => "Rename it in the source and in its clients",
            "admission" => "Change it in its application",
            "param-check" => "Change it in its application, or set naming.param-check = false on the server",
            "invalid" => "Correct it in the source, or create it on Muster yourself",
            "quota" => "Raise the limit with `muster config quota`",
            _ => "",
        };
        Self {
            cause: Cause::Refused,
            kind: label.kind.as_str(),
            name: label.name,
            reason: reason.into(),
            remedy,
        }
    }

    pub(super) fn failed(label: Label, reason: &str) -> Self {
        let kind = label.kind.as_str();
        Self {
            cause: Cause::Failed,
            kind,
            name: label.name,
            reason: reason.into(),
            remedy: "Repeat the import",
        }
    }

    /// Returns `None` unless the notice is a loss.
    pub(super) fn from_notice(notice: &Notice) -> Option<Self> {
        let Effect::Loss { item: kind, remedy } = notice.kind.effect() else { return None };
        let name = notice.example.clone();
        let reason = notice.kind.text().into();
        Some(Self { cause: Cause::Unavailable, kind, name, reason, remedy })
    }

    /// Returns the item for a source whose health checks are off, while Muster's are on.
    pub(super) fn health_check_switch() -> Self {
        Self {
            cause: Cause::Unavailable,
            kind: "switch",
            name: "healthCheckEnabled=false".into(),
            reason: "Muster would check instances that the source does not, and may find them unhealthy"
                .into(),
            remedy: "Turn the checks on in the source, or off on Muster with \
                     PUT /nacos/v3/admin/ns/ops/switches?entry=check&value=false",
        }
    }

    /// Returns the item for a Nacos that does not take registrations.
    pub(super) fn exports(reason: String) -> Self {
        let remedy = "Let --source-user register instances over HTTP, or consumers on Nacos lose the \
                      providers that move";
        Self { cause: Cause::Unavailable, kind: "copies", name: "in Nacos".into(), reason, remedy }
    }

    /// Returns whether the rounds of `--follow` try the item again, and report it for as long as it
    /// is left out.
    pub(super) fn is_retried(&self, is_two_way: bool) -> bool {
        const ALWAYS: [Kind; 7] = [
            Kind::Namespace,
            Kind::Service,
            Kind::Check,
            Kind::Instance,
            Kind::User,
            Kind::Role,
            Kind::Permission,
        ];
        ALWAYS.into_iter().chain(is_two_way.then_some(Kind::Config)).any(|kind| kind.as_str() == self.kind)
    }

    pub(super) fn to_json(&self) -> Value {
        let remedy = Some(self.remedy).filter(|remedy| !remedy.is_empty());
        json!({ "kind": self.kind, "name": self.name, "reason": self.reason, "remedy": remedy })
    }
}

impl fmt::Display for LeftOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kind, name, reason, remedy, .. } = self;
        match *remedy {
            "" => write!(f, "{kind} {name}: {reason}"),
            _ => write!(f, "{kind} {name}: {}. {remedy}", reason.trim_end_matches('.')),
        }
    }
}
