//! Authentication of requests and audit logging.

use super::migration::outlives_import;
use super::nacos_tokens::{NacosTokens, may_use_nacos_tokens};
use super::renewals::identity_epoch;
use super::sessions::revocation_name;
use super::subject::Subject;
use super::tokens::TokenOwner;
use super::{AccessControl, files, tokens};
use futures_util::future::BoxFuture;
use muster_core::Millis;
use muster_core::access::audit::AuditActor;
use muster_core::access::{
    AccessRequirement, Account, AnonymousAccess, Credential, Lockout, Login, LoginEnded, PermissionSet,
    Principal,
};
use muster_protocols::access::{AccessDenied, Authenticator, Credentials};
use muster_protocols::http::{Auditor, HttpFuture};
use muster_raft::{AuditContext, NotLoaded};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// Account name of the CLI when it signs with the node's key file.
pub(crate) const CLI_ACCOUNT: &str = "command line";

impl AccessControl {
    /// Returns whether anonymous remote callers may administer the cluster.
    pub fn is_admin_open(&self) -> bool {
        let inner = &*self.0;
        // Without a policy, only the complete data of an earlier release leaves administration open.
        // Any other member has yet to learn the policy, and whether there are administrators.
        let default_policy = || {
            !inner.started_with_data.load(Ordering::Acquire)
                || inner.store.bootstrapped_group()
                || matches!(inner.store.check_loaded(), Err(NotLoaded::NoGroup | NotLoaded::Receiving))
        };
        let requires_login =
            inner.accounts.policy().map_or_else(default_policy, |policy| policy.login_required);
        !inner.accounts.has_administrator() && (inner.options.open_administration || !requires_login)
    }

    /// Returns whether clients must authenticate.
    pub fn requires_client_login(&self) -> bool {
        self.0.options.require_client_login
    }

    /// Returns whether an administrator exists.
    pub fn has_administrator(&self) -> bool {
        self.0.accounts.has_administrator()
    }

    pub(crate) fn authenticate_token(&self, token: &str) -> Result<TokenOwner, AccessDenied> {
        let inner = &*self.0;
        // Read before the lookup, so that a concurrent change invalidates the cached result.
        let changes = inner.accounts.change_count();
        let date = inner.clock.date();
        let owner = inner.tokens.authenticate(token, date, changes, || self.look_up_token(token, date))?;
        if owner.issued.is_some_and(|issued| issued.is_outlived(date, || inner.clock.steady_time())) {
            return Err(AccessDenied::Expired);
        }
        Ok(owner)
    }

    fn look_up_token(&self, token: &str, date: Millis) -> Result<TokenOwner, AccessDenied> {
        let inner = &*self.0;
        if let Some(digest) = files::api_key_digest(token) {
            let entry = inner.accounts.key(&digest).ok_or(AccessDenied::InvalidToken)?;
            let login =
                Login { credential: Credential::Key(digest.as_str().into()), expires: entry.key.expires_at };
            return Ok(TokenOwner { account: entry.account.clone(), login: login.into(), issued: None });
        }
        let key = inner.accounts.token_key().ok_or(AccessDenied::InvalidSignature)?;
        let claims = match (tokens::verify(&key, token, date.0 / 1_000), &inner.options.nacos_tokens) {
            (Err(AccessDenied::InvalidToken | AccessDenied::InvalidSignature), Some(nacos)) => {
                return self.look_up_nacos_token(nacos, token, date);
            }
            (claims, _) => claims?,
        };
        let is_revoked = |session: &str| inner.accounts.is_revoked(&revocation_name(&claims.sub, session));
        if claims.sid.as_deref().is_some_and(is_revoked) {
            return Err(AccessDenied::Expired);
        }
        let expires = Millis(claims.exp.saturating_mul(1_000));
        let issued = Some(claims.issuance());
        let subject = match claims.identity {
            Some(identity) => self.account_of(&identity).map(|account| Subject::External(identity, account)),
            None => inner
                .accounts
                .user(&claims.sub)
                .filter(|entry| {
                    let user = &entry.user;
                    let is_same_user = claims.iat >= user.created.0 / 1_000;
                    user.epoch == claims.epoch || (is_same_user && outlives_import(user, claims.epoch))
                })
                .map(Subject::Local),
        };
        let subject = subject.ok_or(AccessDenied::Expired)?;
        Ok(TokenOwner { account: subject.account().clone(), login: subject.login(Some(expires)), issued })
    }

    fn look_up_nacos_token(
        &self,
        nacos: &NacosTokens,
        token: &str,
        date: Millis,
    ) -> Result<TokenOwner, AccessDenied> {
        let (user, expires) = nacos.verify(token, date)?;
        let entry = self.0.accounts.user(&user).filter(|entry| may_use_nacos_tokens(&entry.user));
        let entry = entry.ok_or(AccessDenied::Expired)?;
        Ok(TokenOwner { account: entry.account.clone(), login: entry.login(Some(expires)), issued: None })
    }

    pub(crate) fn principal(&self, account: Arc<Account>, login: Option<Arc<Login>>) -> Principal {
        Principal { account: Some(account), anonymous: self.anonymous_access(false), login }
    }

    /// Returns the principal of a request that carries the user's password.
    fn password_principal(&self, subject: &Subject) -> Principal {
        // Muster does not learn when a password changes at a provider, so these subscriptions last only as
        // long as a token.
        let expires = match subject {
            Subject::Local(_) => None,
            Subject::External(..) => {
                Some(self.0.clock.date() + Millis::from_secs(self.0.options.token_ttl.as_secs()))
            }
        };
        self.principal(subject.account().clone(), Some(subject.login(expires)))
    }
}

impl Authenticator for AccessControl {
    fn cluster_id(&self) -> Option<String> {
        self.0.store.group().map(|group| group.to_string())
    }

    fn anonymous_access(&self, is_local: bool) -> AnonymousAccess {
        let inner = &*self.0;
        let clients = !inner.options.require_client_login;
        // The audit log and backups would show a local caller what the logins protect. The CLI has its key.
        let is_trusted = is_local && clients;
        let is_new = !inner.accounts.has_administrator();
        let administration = is_new && (is_trusted || self.is_admin_open());
        // A cluster has no administrator until it has formed, and its operator must see why it has not.
        AnonymousAccess { clients, administration, status: is_new && is_local }
    }

    fn is_open_by_default(&self) -> bool {
        self.0.options.is_open_by_default
    }

    fn try_authenticate(&self, credentials: &Credentials<'_>) -> Option<Result<Principal, AccessDenied>> {
        let inner = &*self.0;
        if let Some((signature, signed)) = credentials.signature {
            let is_valid =
                muster_api::signature::verify(&inner.cli_key, signature, &signed, inner.clock.system_date());
            let account = || Account {
                name: CLI_ACCOUNT.into(),
                is_admin: true,
                permissions: PermissionSet::default(),
                roles: [].into(),
            };
            return Some(if is_valid {
                Ok(self.principal(account().into(), None))
            } else {
                Err(AccessDenied::InvalidSignature)
            });
        }
        if inner.store.is_out_of_date() {
            return Some(Err(AccessDenied::Unverifiable));
        }
        if let Some(token) = credentials.token {
            return Some(
                self.authenticate_token(token).map(|owner| self.principal(owner.account, Some(owner.login))),
            );
        }
        let Some((name, password)) = credentials.login else {
            return Some(Err(AccessDenied::Unauthenticated));
        };
        Some(
            self.cached_result(name, password, credentials.from)?
                .map(|subject| self.password_principal(&subject)),
        )
    }

    fn authenticate<'a>(
        &'a self,
        credentials: Credentials<'a>,
    ) -> BoxFuture<'a, Result<Principal, AccessDenied>> {
        Box::pin(async move {
            match (self.try_authenticate(&credentials), credentials.login) {
                (Some(result), _) => result,
                (None, Some((name, password))) => {
                    let subject = self.authenticate_password(name, password, credentials.from).await;
                    Ok(self.password_principal(&subject.map_err(|error| error.denial())?))
                }
                (None, None) => Err(AccessDenied::Unauthenticated),
            }
        })
    }

    fn authenticate_with_stale_data(&self, token: &str) -> Result<Principal, AccessDenied> {
        self.authenticate_token(token).map(|owner| self.principal(owner.account, Some(owner.login)))
    }

    fn verify_later(&self, credentials: &Credentials<'_>) {
        if let Some((name, password)) = credentials.login {
            self.0.monitor.verify_later(self.0.clock.now(), name, password, credentials.from);
        }
    }

    fn resume(&self, login: &Login, address: IpAddr) -> Result<Principal, LoginEnded> {
        let inner = &*self.0;
        let date = self.0.clock.date();
        if inner.store.is_out_of_date() {
            // It may have been revoked meanwhile. The client presents it again, at another member.
            return Err(LoginEnded::Expired);
        }
        let has_expired = login.expires.is_some_and(|expires| expires <= date);
        let account = match &login.credential {
            Credential::Key(digest) => {
                let entry = inner.accounts.key(digest).filter(|entry| !entry.is_expired(date));
                entry.ok_or(LoginEnded::Revoked)?.account.clone()
            }
            Credential::Password { user, epoch, created } => {
                let entry = inner.accounts.user(user).filter(|entry| {
                    let is_own_token = login.expires.is_some() && entry.user.created == *created;
                    entry.user.epoch == *epoch || (is_own_token && outlives_import(&entry.user, *epoch))
                });
                let entry = entry.ok_or(LoginEnded::Revoked)?;
                let is_renewed = |epoch| inner.renewals.is_renewed(user, epoch, address, date);
                if has_expired && !is_renewed(*epoch) && !is_renewed(entry.user.epoch) {
                    return Err(LoginEnded::Expired);
                }
                entry.account.clone()
            }
            Credential::Provider(identity) => {
                let account = self.account_of(identity).ok_or(LoginEnded::Revoked)?;
                if has_expired
                    && !inner.renewals.is_renewed(&account.name, identity_epoch(identity), address, date)
                {
                    return Err(LoginEnded::Expired);
                }
                account
            }
        };
        Ok(self.principal(account, None))
    }

    fn report_lockout(&self, address: IpAddr, agent: &str, reason: &Lockout) {
        let is_interactive = agent.starts_with("muster/") || agent.starts_with("Mozilla/");
        let is_listed = match reason {
            // A person at the command line or in the console sees the refusal.
            Lockout::NoCredentials | Lockout::Forbidden(_) => {
                !(is_interactive && self.requires_client_login())
            }
            // A member that has not received its data yet takes every token for invalid.
            Lockout::InvalidToken | Lockout::LoginEnded(_) => self.0.store.check_loaded().is_ok(),
            Lockout::FailedLogin(_) => true,
        };
        if is_listed {
            self.0.monitor.report(self.0.clock.now(), address, agent, reason);
        }
    }

    fn anonymous_denial(&self, requirement: AccessRequirement) -> AccessDenied {
        let is_administration = AnonymousAccess::ADMINISTRATION.satisfies(requirement)
            && !AnonymousAccess::CLIENTS.satisfies(requirement);
        if is_administration && !self.has_administrator() {
            AccessDenied::NoAdministrator
        } else {
            AccessDenied::Unauthenticated
        }
    }
}

impl Auditor for AccessControl {
    fn record<'a>(
        &'a self,
        principal: &Principal,
        from: String,
        what: String,
        future: HttpFuture<'a>,
    ) -> HttpFuture<'a> {
        let name: Option<Box<str>> = principal.name().map(Into::into);
        let actor = AuditActor { name: name.clone(), from: from.as_str().into() };
        let audit = AuditContext::new(actor, self.0.clock.date());
        Box::pin(async move {
            let response = audit.clone().scope(future).await;
            let succeeded = response.as_ref().is_ok_and(|reply| {
                reply.status().is_success()
                    && reply.extensions().get::<muster_protocols::http::Unchanged>().is_none()
            });
            if succeeded {
                tracing::info!(target: "muster::audit", by = name.as_deref(), from, what, "changed");
            }
            if succeeded
                && !audit.has_written()
                && let Err(error) = self.0.store.audit_note(audit, &what).await
            {
                tracing::warn!(%error, what, "failed to write a completed request to the audit log");
            }
            response
        })
    }
}
