//! Rules that require a second person's approval for changes of configurations.

use crate::access::{Action, Principal, is_same_person};
use crate::config::{ConfigKey, Proposal, WildcardPattern};
use std::collections::BTreeSet;

/// Requires approval for matching configurations. Omitted patterns match everything.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApprovalRule {
    /// Namespace id pattern.
    pub namespace: WildcardPattern,
    /// Group pattern.
    pub group: WildcardPattern,
    /// Data id pattern.
    pub data_id: WildcardPattern,
    /// The role whose users approve.
    pub approvers: String,
    /// Accounts that publish directly.
    pub exempt: BTreeSet<String>,
}

impl ApprovalRule {
    /// Returns whether `caller` may publish without approval.
    pub fn may_publish(&self, caller: &Principal) -> bool {
        caller.name().is_some_and(|name| self.exempt.contains(name))
    }

    /// Returns whether `caller` may delete a version.
    pub fn may_delete(&self, caller: &Principal) -> bool {
        self.may_publish(caller) || self.is_approver(caller)
    }

    /// An administrator counts, since they can assign the role to themselves.
    fn is_approver(&self, caller: &Principal) -> bool {
        caller
            .account
            .as_ref()
            .is_some_and(|account| account.is_admin || account.roles.contains(&self.approvers))
    }
}

/// Why a rule refuses a direct change.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApprovalRequired {
    /// A publish, with the role of the approvers.
    #[error(
        "changes of {0} need approval by the role {1}. Propose the change in the console or with `muster config set \
         --propose`, or use an account that [[config.approval]] exempts"
    )]
    Publish(ConfigKey, String),
    /// A deletion, with the role of the approvers.
    #[error("{0} is under an approval rule: only the role {1} and exempt accounts may delete it")]
    Delete(ConfigKey, String),
}

/// Why a caller may not decide on a proposal.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApprovalDenied {
    /// The caller is its author.
    #[error("you cannot approve your own proposal: ask another user with the role {0}")]
    Author(String),
    /// The caller lacks the role.
    #[error("only users with the role {0} decide on this proposal")]
    Role(String),
    /// There is no rule, and the caller may not write the configuration.
    #[error("you need write permission for this configuration to decide on its proposal")]
    Permission,
}

/// The way in which a caller may approve.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ApprovalKind {
    /// As the rule intends, or without a rule.
    Ordinary,
    /// As an administrator who is the author. That needs a reason.
    Emergency,
}

/// The approval rules of a node. The first matching rule applies.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApprovalRules(pub Vec<ApprovalRule>);

impl ApprovalRules {
    /// Returns the rule for `key`.
    pub fn resolve(&self, key: &ConfigKey) -> Option<&ApprovalRule> {
        self.0.iter().find(|rule| {
            rule.namespace.matches(key.namespace())
                && rule.group.matches(key.group())
                && rule.data_id.matches(key.data_id())
        })
    }

    /// Checks that `caller` may publish `key` directly.
    ///
    /// # Errors
    /// Fails under a rule, unless the caller is exempt.
    pub fn admit_publish(&self, key: &ConfigKey, caller: &Principal) -> Result<(), ApprovalRequired> {
        let refusing = self.resolve(key).filter(|rule| !rule.may_publish(caller));
        refusing.map_or(Ok(()), |rule| Err(ApprovalRequired::Publish(key.clone(), rule.approvers.clone())))
    }

    /// Checks that `caller` may delete a version of `key`.
    ///
    /// # Errors
    /// Fails under a rule, unless the caller is exempt or an approver.
    pub fn admit_delete(&self, key: &ConfigKey, caller: &Principal) -> Result<(), ApprovalRequired> {
        let refusing = self.resolve(key).filter(|rule| !rule.may_delete(caller));
        refusing.map_or(Ok(()), |rule| Err(ApprovalRequired::Delete(key.clone(), rule.approvers.clone())))
    }

    /// Checks that `caller` may approve `proposal`. Without a rule it is a draft, which any writer may publish.
    ///
    /// # Errors
    /// See [`ApprovalDenied`].
    pub fn admit_approval(
        &self,
        key: &ConfigKey,
        proposal: &Proposal,
        caller: &Principal,
    ) -> Result<ApprovalKind, ApprovalDenied> {
        let is_author = caller.name().is_some_and(|name| is_same_person(name, &proposal.author));
        let is_admin = caller.account.as_ref().is_some_and(|account| account.is_admin);
        match self.resolve(key) {
            None if caller.allows(Action::Write, &key.into()) => Ok(ApprovalKind::Ordinary),
            None => Err(ApprovalDenied::Permission),
            Some(_) if is_author && is_admin => Ok(ApprovalKind::Emergency),
            Some(rule) if is_author => Err(ApprovalDenied::Author(rule.approvers.clone())),
            Some(rule) if rule.is_approver(caller) => Ok(ApprovalKind::Ordinary),
            Some(rule) => Err(ApprovalDenied::Role(rule.approvers.clone())),
        }
    }

    /// Checks that `caller` may reject or withdraw `proposal`.
    ///
    /// # Errors
    /// Fails unless the caller is its author or may approve it.
    pub fn admit_abort(
        &self,
        key: &ConfigKey,
        proposal: &Proposal,
        caller: &Principal,
    ) -> Result<(), ApprovalDenied> {
        if caller.name() == Some(&proposal.author) {
            return Ok(());
        }
        self.admit_approval(key, proposal, caller).map(drop)
    }
}
