//! Asks the OIDC provider again about the people who have logged in, with their refresh tokens.
//!
//! The tokens are stored like revocations (see `sessions`), so that they outlast the member that received
//! them. Their key is derived from the token signing key, which backups and exports do not reveal.
//! [`RefreshGrants`] has the rules.
//!
//! [`RefreshGrants`]: muster_core::access::RefreshGrants

use crate::accounts::grant_name;
use crate::providers::{OidcClient, Person, ProviderError, RefreshToken, TokenError};
use crate::sessions::MAX_REMOVED;
use crate::{AccessControl, AccessError};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use futures_util::StreamExt;
use muster_base::secret::Secret;
use muster_base::tasks::TaskResult;
use muster_core::Millis;
use muster_core::access::{Dismissal, Identity, RefreshGrant};
use muster_raft::RaftRole;
use parking_lot::Mutex;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Interval at which due checks and unsaved results are looked for.
const TICK_INTERVAL: Duration = Duration::from_secs(2);
/// Maximum number of concurrent checks. It leaves half of the provider's turns to logins.
const MAX_CHECKS: usize = 4;

/// The dismissals that this member has yet to store.
type UnsavedDismissals = Mutex<Vec<Dismissal>>;

fn sealing_key(signing_key: &hmac::Key) -> Option<LessSafeKey> {
    // Every text that is signed for a client has a dot.
    let key = hmac::sign(signing_key, b"refresh tokens");
    UnboundKey::new(&CHACHA20_POLY1305, key.as_ref()).ok().map(LessSafeKey::new)
}

/// Encrypts the refresh token of the person `id`.
fn seal(signing_key: &hmac::Key, id: &str, token: &Secret) -> Option<String> {
    let nonce: [u8; NONCE_LEN] = rand::random();
    let mut text = token.reveal().as_bytes().to_vec();
    let key = sealing_key(signing_key)?;
    key.seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::from(id), &mut text).ok()?;
    Some(URL_SAFE_NO_PAD.encode([&nonce[..], &text].concat()))
}

/// Decrypts a refresh token. That fails after a restore that has ended all logins.
fn unseal(signing_key: &hmac::Key, grant: &RefreshGrant) -> Option<Secret> {
    let mut bytes = URL_SAFE_NO_PAD.decode(&grant.sealed).ok()?;
    let (nonce, text) = bytes.split_first_chunk_mut()?;
    let nonce = Nonce::assume_unique_for_key(*nonce);
    let plain = sealing_key(signing_key)?.open_in_place(nonce, Aad::from(&grant.id), text).ok()?;
    Some(Secret::new(str::from_utf8(plain).ok()?))
}

impl AccessControl {
    /// Keeps the refresh token of a login at the date `at`. It is stored in the background, because a login
    /// needs no quorum.
    pub(crate) fn keep_refresh_token(&self, person: &Person, token: &RefreshToken, at: Millis) {
        let grant = RefreshGrant {
            id: person.id.clone(),
            account: person.account.clone(),
            at,
            until: self.last_expiry(at),
            ..RefreshGrant::default()
        };
        self.add_grant(grant, token, at);
    }

    /// Returns whether a login must be checked, but cannot be, as far as this member knows.
    pub(crate) fn has_lost_refresh_token(&self, identity: &Identity) -> bool {
        let Some(id) = identity.id.as_deref().filter(|_| identity.has_refresh_token) else { return false };
        self.0.accounts.refresh_grants.lock().is_lost(id, identity.verified, self.0.clock.date())
    }

    fn add_grant(&self, grant: RefreshGrant, token: &RefreshToken, renewed: Millis) {
        let accounts = &self.0.accounts;
        let Some(sealed) = accounts.token_key().and_then(|key| seal(&key, &grant.id, &token.value)) else {
            return;
        };
        let expires = token.lifetime.map(|lifetime| renewed + lifetime);
        accounts.refresh_grants.lock().add(RefreshGrant { renewed, expires, sealed, ..grant });
        accounts.grant_added.notify_one();
    }

    /// Checks the OIDC logins until `stop`.
    pub(crate) async fn check_oidc_logins(self, stop: CancellationToken) -> TaskResult {
        if let Some(provider) = &self.0.options.providers.oidc {
            let dismissals = UnsavedDismissals::default();
            // Apart, so that a silent provider delays no write.
            let both = async {
                tokio::join!(self.keep_renewing(provider, &dismissals), self.keep_storing(&dismissals))
            };
            stop.run_until_cancelled(both).await;
        }
        Ok(())
    }

    fn is_leader(&self) -> bool {
        let status = self.0.store.status();
        status.role == RaftRole::Leader && status.leader.is_some()
    }

    async fn keep_renewing(&self, provider: &OidcClient, dismissals: &UnsavedDismissals) {
        loop {
            tokio::time::sleep(TICK_INTERVAL).await;
            if !self.is_leader() {
                continue;
            }
            let due = self.0.accounts.refresh_grants.lock().take_due(self.0.clock.date());
            // A new leader may not have applied the last renewals yet. They would replace these grants.
            if !due.is_empty() && self.0.store.read_barrier().await.is_ok() {
                let checks = futures_util::stream::iter(due);
                checks.for_each_concurrent(MAX_CHECKS, |grant| self.renew(provider, grant, dismissals)).await;
            }
        }
    }

    async fn renew(&self, provider: &OidcClient, grant: RefreshGrant, dismissals: &UnsavedDismissals) {
        let accounts = &self.0.accounts;
        let is_needed = self.is_leader()
            && accounts.refresh_grants.lock().is_current(&grant)
            && !accounts.is_logged_out(&grant.account, Some(&grant.id), grant.at);
        let token = accounts.token_key().filter(|_| is_needed).and_then(|key| unseal(&key, &grant));
        let Some(token) = token else { return };
        let check = async {
            let metadata = provider.discover().await?;
            let date = self.0.clock.date();
            match provider.refresh(&metadata, token).await {
                Ok(token) => self.add_grant(grant, &token, date),
                Err(TokenError::InvalidGrant(_)) => dismissals.lock().push(self.follow_refusal(grant, date)),
                Err(TokenError::Failed(cause)) => {
                    return Err(ProviderError::Unavailable(format!("cannot check an open login: {cause}")));
                }
            }
            Ok(())
        };
        // The gate logs a failure, and the grant is then due again soon.
        let _ = provider.gate.call(Box::pin(check)).await;
    }

    /// Ends, on this member, the logins of a person whose refresh token the provider has refused.
    ///
    /// A provider also refuses a token that it has replaced in a response that was lost. That looks the same
    /// as a removal, so it ends the logins too: a person who still has an account only has to log in again.
    fn follow_refusal(&self, grant: RefreshGrant, date: Millis) -> Dismissal {
        let RefreshGrant { id, account, .. } = grant;
        let dismissal =
            Dismissal { id, account, at: date, reason: "is no longer accepted by the OIDC provider" };
        self.dismiss_locally(&dismissal);
        dismissal
    }

    async fn keep_storing(&self, dismissals: &UnsavedDismissals) {
        let mut is_failing = false;
        loop {
            let _ = tokio::time::timeout(TICK_INTERVAL, self.0.accounts.grant_added.notified()).await;
            let stored = self.store_results(dismissals).await;
            if let Err(error) = &stored
                && !is_failing
            {
                tracing::warn!(%error, "failed to store the state of OIDC logins; retrying");
            }
            is_failing = stored.is_err();
        }
    }

    async fn store_results(&self, dismissals: &UnsavedDismissals) -> Result<(), AccessError> {
        let waiting = dismissals.lock().clone();
        for dismissal in waiting {
            self.save_dismissal(&dismissal).await?;
            dismissals.lock().remove(0);
        }
        let unsaved = self.0.accounts.refresh_grants.lock().unsaved();
        for grant in unsaved {
            self.store_grant(grant).await?;
        }
        Ok(())
    }

    async fn store_grant(&self, grant: RefreshGrant) -> Result<(), AccessError> {
        let grants = &self.0.accounts.refresh_grants;
        let date = self.0.clock.deletion_date().unwrap_or_default();
        let obsolete = grants.lock().obsolete(&grant, date).take(MAX_REMOVED).map(grant_name).collect();
        self.replicate(grant_name(&grant), grant.until, obsolete).await?;
        grants.lock().mark_saved(grant);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sealed_token_opens_only_with_its_key_and_for_its_person() {
        let [own, other] = [b"own", b"not"].map(|bytes| hmac::Key::new(hmac::HMAC_SHA256, bytes));
        let sealed = seal(&own, "dana", &Secret::new("hush")).unwrap();
        let open = |key, id: &str| {
            let grant = RefreshGrant { id: id.into(), sealed: sealed.clone(), ..RefreshGrant::default() };
            unseal(key, &grant).map(|token| token.reveal().to_owned())
        };
        assert_eq!(
            [open(&own, "dana"), open(&other, "dana"), open(&own, "lee")],
            [Some("hush".into()), None, None]
        );
    }
}
