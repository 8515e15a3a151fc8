//! Authentication of requests and audit logging.

use super::known::KnownUser;
use super::tokens::Holder;
use super::{Access, files, tokens};
use futures_util::future::BoxFuture;
use muster_core::Millis;
use muster_core::access::{Account, Anybody, Credential, Lockout, Login, LoginEnded, Right, Rights, Who};
use muster_core::audit::By;
use muster_protocols::access::{Credentials, Denied, Guard};
use muster_protocols::http::{Answer, Recorder};
use muster_raft::{Behalf, NotLoaded};
use std::net::IpAddr;
use std::sync::Arc;

/// Account name of the CLI when it signs with the node's key file.
const COMMAND_LINE: &str = "command line";

impl Access {
    /// Returns whether anonymous remote callers may administer the cluster.
    pub fn is_open(&self) -> bool {
        let own = &*self.0;
        // A group without a policy is about to be bootstrapped, or was bootstrapped by an earlier release. A
        // member that is still receiving the group's data cannot know yet whether there are administrators.
        let unknown = || own.store.is_founder() || own.store.check_loaded() == Err(NotLoaded::Receiving);
        let asks = own.known.policy().map_or_else(unknown, |policy| policy.login);
        !own.known.is_administrated() && (own.options.open_administration || !asks)
    }

    /// Returns whether clients must authenticate.
    pub fn asks_clients(&self) -> bool {
        self.0.options.clients_log_in
    }

    /// Returns whether an administrator exists.
    pub fn is_administrated(&self) -> bool {
        self.0.known.is_administrated()
    }

    fn of_token(&self, token: &str) -> Result<Holder, Denied> {
        let own = &*self.0;
        // Read before the lookup, so that a concurrent change invalidates the cached result.
        let changes = own.known.changes();
        let date = own.clock.date();
        own.tokens.holder(token, date, changes, || self.look_up(token, date))
    }

    fn look_up(&self, token: &str, date: Millis) -> Result<Holder, Denied> {
        let own = &*self.0;
        if let Some(digest) = files::digest_of_key(token) {
            let known = own.known.key(&digest).ok_or(Denied::NoToken)?;
            let login =
                Login { credential: Credential::Key(digest.as_str().into()), expires: known.key.until };
            return Ok(Holder { account: known.account.clone(), login: login.into() });
        }
        let key = own.known.tokens().ok_or(Denied::Signature)?;
        let claims = tokens::read(&key, token, date.0 / 1_000)?;
        let known = own.known.user(&claims.sub).filter(|known| known.user.epoch == claims.epoch);
        let known = known.ok_or(Denied::Expired)?;
        let expires = Millis(claims.exp.saturating_mul(1_000));
        Ok(Holder { account: known.account.clone(), login: known.login(Some(expires)) })
    }

    pub(crate) fn who(&self, account: Arc<Account>, login: Option<Arc<Login>>) -> Who {
        Who { account: Some(account), anybody: self.anybody(false), login }
    }

    /// Returns the caller of a request that carries the user's password.
    fn with_password(&self, known: &KnownUser) -> Who {
        self.who(known.account.clone(), Some(known.login(None)))
    }
}

impl Guard for Access {
    fn anybody(&self, is_local: bool) -> Anybody {
        let own = &*self.0;
        let administration = !own.known.is_administrated() && (is_local || self.is_open());
        Anybody { clients: !own.options.clients_log_in, administration }
    }

    fn know(&self, credentials: &Credentials<'_>) -> Option<Result<Who, Denied>> {
        let own = &*self.0;
        if let Some((signature, signed)) = credentials.signature {
            let is_right = files::verify(&own.command_line, signature, &signed, own.clock.date());
            let account = || Account { name: COMMAND_LINE.into(), all: true, rights: Rights::default() };
            return Some(if is_right {
                Ok(self.who(account().into(), None))
            } else {
                Err(Denied::Signature)
            });
        }
        if let Some(token) = credentials.token {
            return Some(self.of_token(token).map(|holder| self.who(holder.account, Some(holder.login))));
        }
        let Some((name, password)) = credentials.login else { return Some(Err(Denied::Unknown)) };
        Some(self.recall(name, password, credentials.from)?.map(|known| self.with_password(&known)))
    }

    fn verify<'a>(&'a self, credentials: Credentials<'a>) -> BoxFuture<'a, Result<Who, Denied>> {
        Box::pin(async move {
            match (self.know(&credentials), credentials.login) {
                (Some(known), _) => known,
                (None, Some((name, password))) => {
                    Ok(self.with_password(&*self.user_of(name, password, credentials.from).await?))
                }
                (None, None) => Err(Denied::Unknown),
            }
        })
    }

    fn verify_later(&self, credentials: &Credentials<'_>) {
        if let Some((name, password)) = credentials.login {
            self.0.monitor.verify_later(self.0.clock.now(), name, password, credentials.from);
        }
    }

    fn resume(&self, login: &Login, address: IpAddr) -> Result<Who, LoginEnded> {
        let (own, date) = (&*self.0, self.0.clock.date());
        let account = match &login.credential {
            Credential::Key(digest) => {
                let known = own.known.key(digest).filter(|known| !known.has_ended(date));
                known.ok_or(LoginEnded::Revoked)?.account.clone()
            }
            Credential::Password { user, epoch } => {
                let known = own.known.user(user).filter(|known| known.user.epoch == *epoch);
                let known = known.ok_or(LoginEnded::Revoked)?;
                let has_expired = login.expires.is_some_and(|expires| expires <= date);
                if has_expired && !own.renewals.is_renewed(user, *epoch, address, date) {
                    return Err(LoginEnded::Expired);
                }
                known.account.clone()
            }
        };
        Ok(self.who(account, None))
    }

    fn report_lockout(&self, address: IpAddr, agent: &str, reason: &Lockout) {
        self.0.monitor.report(self.0.clock.now(), address, agent, reason);
    }

    fn why_not(&self, right: Right) -> Denied {
        let is_administration = Anybody { clients: false, administration: true }.has(right)
            && !Anybody { clients: true, administration: false }.has(right);
        if is_administration && !self.is_administrated() { Denied::NobodyYet } else { Denied::Unknown }
    }
}

impl Recorder for Access {
    fn record<'a>(&'a self, who: &Who, from: String, what: String, answer: Answer<'a>) -> Answer<'a> {
        let name: Option<Box<str>> = who.name().map(Into::into);
        let by = By { name: name.clone(), from: from.as_str().into() };
        let behalf = Behalf::of(by, self.0.clock.date());
        Box::pin(async move {
            let answered = behalf.clone().cover(answer).await;
            let is_done = answered.as_ref().is_ok_and(|reply| {
                reply.status().is_success()
                    && reply.extensions().get::<muster_protocols::http::Unchanged>().is_none()
            });
            if is_done {
                tracing::info!(target: "muster::audit", by = name.as_deref(), from, what, "changed");
            }
            if is_done
                && !behalf.has_written()
                && let Err(error) = self.0.store.note(behalf, &what).await
            {
                tracing::warn!(%error, what, "failed to write a completed request to the audit log");
            }
            answered
        })
    }
}
