//! Rules that require a second person's approval for changes of configurations.

use crate::access::{Action, Principal, is_same_person};
use crate::base::scope::Scope;
use crate::config::{ConfigKey, ProposedChange};
use std::collections::BTreeSet;

/// Requires approval for matching configurations.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ApprovalRule {
    /// The configurations to which it applies.
    pub scope: Scope,
    /// The role whose users approve.
    pub approvers: String,
    /// Accounts that publish directly.
    pub exempt: BTreeSet<String>,
    /// Whether approvers delete without a second person.
    pub approvers_may_delete: bool,
}

impl ApprovalRule {
    /// Returns whether `caller` may publish without approval.
    pub fn may_publish(&self, caller: &Principal) -> bool {
        caller.name().is_some_and(|name| self.exempt.contains(name))
    }

    /// Returns whether `caller` may delete a configuration without approval.
    pub fn may_delete(&self, caller: &Principal) -> bool {
        self.may_publish(caller) || (self.approvers_may_delete && self.is_approver(caller))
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
        "changes of {0} need approval by the role {1}. Propose the change in the console or with the \
         command's --propose, or use an account that [[config.approval]] exempts"
    )]
    Publish(ConfigKey, String),
    /// A deletion, with the role of the approvers.
    #[error(
        "deleting {0} needs approval by the role {1}. Propose it in the console or with \
         `muster config delete --propose`, or use an account that [[config.approval]] exempts"
    )]
    Delete(ConfigKey, String),
}

impl ApprovalRequired {
    /// Returns the role of the approvers.
    pub fn approvers(&self) -> &str {
        let (Self::Publish(_, role) | Self::Delete(_, role)) = self;
        role
    }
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
    /// The caller is not its author.
    #[error("only its author may replace a proposal")]
    NotAuthor,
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
        self.0.iter().find(|rule| rule.scope.covers_config(key))
    }

    /// Checks that `caller` may publish `key` directly.
    ///
    /// # Errors
    /// Fails under a rule, unless the caller is exempt.
    pub fn admit_publish(&self, key: &ConfigKey, caller: &Principal) -> Result<(), ApprovalRequired> {
        let refusing = self.resolve(key).filter(|rule| !rule.may_publish(caller));
        refusing.map_or(Ok(()), |rule| Err(ApprovalRequired::Publish(key.clone(), rule.approvers.clone())))
    }

    /// Checks that `caller` may delete `key` directly.
    ///
    /// # Errors
    /// Fails under a rule, unless the caller is exempt, or an approver whom it allows to.
    pub fn admit_delete(&self, key: &ConfigKey, caller: &Principal) -> Result<(), ApprovalRequired> {
        let refusing = self.resolve(key).filter(|rule| !rule.may_delete(caller));
        refusing.map_or(Ok(()), |rule| Err(ApprovalRequired::Delete(key.clone(), rule.approvers.clone())))
    }

    /// Checks that `caller` may approve `proposal`: as an approver of every rule that covers an edit.
    /// Without any, it is a draft, which any writer may publish.
    ///
    /// # Errors
    /// See [`ApprovalDenied`].
    pub fn admit_approval(
        &self,
        proposal: &ProposedChange,
        caller: &Principal,
    ) -> Result<ApprovalKind, ApprovalDenied> {
        let author = || proposal.author_names.iter().map(String::as_str).chain([&*proposal.author]);
        let names = caller.other_names();
        let mut names = names.iter().map(String::as_str).chain(caller.name());
        let is_author = names.any(|name| author().any(|other| is_same_person(name, other)));
        let is_admin = caller.account.as_ref().is_some_and(|account| account.is_admin);
        let rules = || proposal.keys().filter_map(|key| self.resolve(key));
        match rules().next() {
            None if proposal.keys().all(|key| caller.allows(Action::Write, &key.into())) => {
                Ok(ApprovalKind::Ordinary)
            }
            None => Err(ApprovalDenied::Permission),
            Some(_) if is_author && is_admin => Ok(ApprovalKind::Emergency),
            Some(rule) if is_author => Err(ApprovalDenied::Author(rule.approvers.clone())),
            Some(_) => match rules().find(|rule| !rule.is_approver(caller)) {
                Some(rule) => Err(ApprovalDenied::Role(rule.approvers.clone())),
                None => Ok(ApprovalKind::Ordinary),
            },
        }
    }

    /// Checks that `caller` may reject or withdraw `proposal`.
    ///
    /// # Errors
    /// Fails unless the caller is its author or may approve it.
    pub fn admit_abort(&self, proposal: &ProposedChange, caller: &Principal) -> Result<(), ApprovalDenied> {
        if caller.name() == Some(&proposal.author) {
            return Ok(());
        }
        self.admit_approval(proposal, caller).map(drop)
    }
}
