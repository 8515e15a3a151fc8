//! Browser sessions. A session is a login token with an id, so that it can be revoked before it expires.
//!
//! Logging in works without a quorum. Logging out stores a revocation until the token expires.
//! Revocations are stored as API keys that have no permissions and no secret, because members of every
//! release can replicate those. All logins of a provider's account are ended in the same way, because it has
//! no password to change.

use super::subject::Subject;
use super::tokens::{self, Claims};
use super::{AccessControl, AccessError};
use muster_core::Millis;
use muster_core::access::REVOCATION_PREFIX;
use muster_core::access::{AccessCommand, ApiKey};
use muster_core::persist::outcome::{CreateOutcome, UpdateOutcome};
use std::collections::BTreeSet;

/// Maximum number of revocations per user. Beyond it, those that expire first are removed.
const MAX_REVOCATIONS_PER_USER: usize = 100;
/// Maximum number of obsolete rows that one write removes.
pub(crate) const MAX_REMOVED: usize = 8;

/// Returns the name under which the revocation of a session is stored.
pub(crate) fn revocation_name(user: &str, session: &str) -> String {
    format!("{REVOCATION_PREFIX}{user}:{session}")
}

impl AccessControl {
    /// Returns the token of a new session, and its lifetime in seconds.
    pub(crate) async fn start_session(&self, user: &Subject) -> Result<(String, u64), AccessError> {
        let (key, mut claims) = self.new_claims(user).await?;
        claims.sid = Some(hex::encode(rand::random::<[u8; 16]>()));
        Ok((tokens::issue(&key, &claims), claims.exp - claims.iat))
    }

    /// Revokes a session. Does nothing if the token is not that of a valid session.
    ///
    /// # Errors
    /// Fails if the revocation cannot be replicated.
    /// This member then still refuses the token until it restarts.
    pub(crate) async fn end_session(&self, token: &str) -> Result<(), AccessError> {
        let accounts = &self.0.accounts;
        let date = self.0.clock.date();
        let claims = accounts.token_key().and_then(|key| tokens::verify(&key, token, date.0 / 1_000).ok());
        let Some(Claims { sub, exp, sid: Some(session), .. }) = claims else { return Ok(()) };
        self.revoke(revocation_name(&sub, &session), Millis(exp.saturating_mul(1_000))).await
    }

    pub(crate) async fn revoke(&self, name: String, expires: Millis) -> Result<(), AccessError> {
        let accounts = &self.0.accounts;
        let mut obsolete =
            obsolete(accounts.revocations(), &name, self.0.clock.deletion_date().unwrap_or_default());
        obsolete.retain(|old| *old != name);
        accounts.put_revocation(&name, Some(expires));
        obsolete.iter().for_each(|old| accounts.put_revocation(old, None));
        self.replicate(name, expires, obsolete).await
    }

    /// Stores a revocation, a known login, a membership or a refresh token, and removes the `obsolete` ones.
    pub(crate) async fn replicate(
        &self,
        name: String,
        expires: Millis,
        obsolete: Vec<String>,
    ) -> Result<(), AccessError> {
        let digest = hex::encode(rand::random::<[u8; 32]>());
        let created = self.0.clock.date();
        let key = ApiKey {
            digest,
            permissions: BTreeSet::new(),
            expires_at: Some(expires),
            created,
            creator: None,
        };
        self.propose::<CreateOutcome>(AccessCommand::CreateKey { name, key }).await?;
        for name in obsolete {
            if let Err(error) = self.propose::<UpdateOutcome>(AccessCommand::DeleteKey { name }).await {
                tracing::debug!(%error, "failed to remove an obsolete login or revocation");
                break;
            }
        }
        Ok(())
    }
}

/// Selects the revocations to remove before the one named `added` is stored.
fn obsolete(mut all: Vec<(Millis, String)>, added: &str, date: Millis) -> Vec<String> {
    all.sort();
    let (expired, current): (Vec<_>, Vec<_>) = all.into_iter().partition(|(expires, _)| *expires <= date);
    // Not by prefix: that of the user `oidc` would cover everyone at that provider.
    fn owner(name: &str) -> Option<&str> {
        name.rsplit_once(':').map(|(owner, _)| owner)
    }
    let mut own: Vec<_> = current.into_iter().filter(|(_, name)| owner(name) == owner(added)).collect();
    own.truncate((own.len() + 1).saturating_sub(MAX_REVOCATIONS_PER_USER));
    own.into_iter().chain(expired).take(MAX_REMOVED).map(|(_, name)| name).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expired_revocations_and_the_excess_of_one_user_are_obsolete() {
        let of = |user: &str, expires: u64| (Millis(expires), revocation_name(user, &expires.to_string()));
        let mut all: Vec<_> = (100..200).map(|expires| of("dana", expires)).collect();
        all.extend([of("lee", 5), of("lee", 50)]);
        assert_eq!(obsolete(all.clone(), "logout:lee:new", Millis(10)), ["logout:lee:5"]);
        assert_eq!(obsolete(all, "logout:dana:new", Millis(10)), ["logout:dana:100", "logout:lee:5"]);
        let others = (100..200).map(|expires| of("oidc:dana", expires)).collect();
        assert_eq!(obsolete(others, "logout:oidc:new", Millis(10)), [""; 0]);
    }
}
