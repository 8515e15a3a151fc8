//! `/v3/auth/oidc`: logs a browser or the CLI in at the OIDC provider.
//!
//! No member keeps a login's state, so each request may reach another. The state travels in a signed cookie,
//! and the result for the CLI in a signed code, which is useless without the verifier that the CLI keeps.

use super::nacos::token_reply_for;
use super::{AccessControl, Call, page};
use crate::AccessError;
use crate::providers::{AuthorizationSecrets, OidcClient, ProviderError, quote, s256};
use crate::subject::{LoginError, Subject};
use crate::tokens;
use http::header::SET_COOKIE;
use http::{HeaderValue, StatusCode, Uri};
use muster_api::access::{FinishOidcLogin, RedeemLoginCode, StartOidcLogin};
use muster_base::request_trace;
use muster_core::Millis;
use muster_core::access::Identity;
use muster_protocols::access::AccessDenied;
use muster_protocols::async_handler;
use muster_protocols::http::reply::{self, HttpResponse};
use muster_protocols::http::{ApiError, HttpResult, HttpRoutes, V3};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

const COOKIE: &str = "muster_oidc";
/// Maximum length of the page to return to, which must fit the cookie.
const MAX_NEXT_BYTES: usize = 1_024;
/// Length of a SHA-256 in Base64url.
const CHALLENGE_BYTES: usize = 43;

/// A value that is signed and handed to the browser for a while.
trait Ticket: Serialize + DeserializeOwned {
    /// Tells it from tokens and other tickets, which have the same key.
    const KIND: &str;
    const SECONDS: u64;
}

/// A login that waits for the provider.
#[derive(Serialize, Deserialize)]
struct PendingLogin {
    secrets: AuthorizationSecrets,
    next: Option<String>,
    challenge: Option<String>,
}

impl Ticket for PendingLogin {
    const KIND: &str = "login";
    const SECONDS: u64 = 600;
}

/// A login that waits for the CLI.
#[derive(Serialize, Deserialize)]
struct LoginCode {
    identity: Arc<Identity>,
    challenge: String,
}

impl Ticket for LoginCode {
    const KIND: &str = "code";
    const SECONDS: u64 = 120;
}

async fn sign<T: Ticket>(access: &AccessControl, ticket: &T) -> Result<String, AccessError> {
    let expires = access.0.clock.date() + Millis::from_secs(T::SECONDS);
    Ok(tokens::sign(T::KIND, &*access.signing_key().await?, &(expires, ticket)))
}

fn verify<T: Ticket>(access: &AccessControl, text: &str) -> Option<T> {
    let (expires, ticket): (Millis, T) =
        tokens::signed_claims(T::KIND, &*access.0.accounts.token_key()?, text).ok()?;
    (expires > access.0.clock.date()).then_some(ticket)
}

/// The status and message of an error page.
struct Failure(StatusCode, String);

impl From<ApiError> for Failure {
    fn from(error: ApiError) -> Self {
        Self(error.status(), error.text().into_owned())
    }
}

impl From<AccessError> for Failure {
    fn from(error: AccessError) -> Self {
        ApiError::from(error).into()
    }
}

impl From<LoginError> for Failure {
    fn from(error: LoginError) -> Self {
        ApiError::from(error).into()
    }
}

impl From<ProviderError> for Failure {
    fn from(error: ProviderError) -> Self {
        match error {
            ProviderError::Refused(reason) => Self(StatusCode::FORBIDDEN, reason),
            ProviderError::Unavailable(_) => ApiError::from(AccessDenied::ProviderUnavailable).into(),
        }
    }
}

pub(super) fn routes(table: &mut HttpRoutes<'_, AccessControl>) {
    table.route::<StartOidcLogin>(V3, async_handler!(start));
    table.route::<FinishOidcLogin>(V3, async_handler!(finish));
    table.route::<RedeemLoginCode>(V3, async_handler!(redeem));
}

fn provider<'c>(call: &'c Call<'_>) -> Result<&'c OidcClient, Failure> {
    let missing =
        || Failure(StatusCode::NOT_FOUND, "OIDC is not configured: see access.oidc in the settings".into());
    call.app.0.options.providers.oidc.as_deref().ok_or_else(missing)
}

fn or_page(call: &Call<'_>, result: Result<HttpResponse, Failure>) -> HttpResponse {
    let console_url = provider(call).ok().map(|oidc| oidc.settings.console_url.as_str());
    result.unwrap_or_else(|Failure(status, message)| page::failure(status, &message, console_url))
}

async fn start(call: &Call<'_>) -> HttpResult {
    Ok(or_page(call, send_to_provider(call).await))
}

async fn send_to_provider(call: &Call<'_>) -> Result<HttpResponse, Failure> {
    let oidc = provider(call)?;
    let StartOidcLogin { next, challenge, prompt } = call.parse()?;
    if !next.as_deref().is_none_or(is_console_page) {
        return Err(ApiError::illegal("next must be a page of the console, such as #/configs").into());
    }
    if challenge.as_ref().is_some_and(|challenge| challenge.len() != CHALLENGE_BYTES) {
        return Err(
            ApiError::illegal("the address is incomplete: copy all of it from `muster login --sso`").into()
        );
    }
    let secrets = AuthorizationSecrets::random();
    let mut response =
        redirect(oidc.gate.call(oidc.authorization_url(&secrets, prompt == Some(true))).await?)?;
    let pending = sign(call.app, &PendingLogin { secrets, next, challenge }).await?;
    set_cookie(&mut response, pending_cookie(oidc, &pending, PendingLogin::SECONDS));
    Ok(response)
}

/// A fragment cannot lead away from the console.
fn is_console_page(next: &str) -> bool {
    next.starts_with("#/") && next.len() <= MAX_NEXT_BYTES && next.bytes().all(|byte| byte.is_ascii_graphic())
}

async fn finish(call: &Call<'_>) -> HttpResult {
    let started = provider(call).and_then(|oidc| {
        let pending = call.cookie(COOKIE).and_then(|text| verify::<PendingLogin>(call.app, text));
        // Otherwise another site could log the browser in to an account of its choice.
        let pending = pending.filter(|pending| call.params.get("state") == Some(&pending.secrets.state));
        let unknown = || {
            ApiError::illegal(
                "this login has expired or was started in another browser or tab. Sign in again",
            )
        };
        Ok((oidc, pending.ok_or_else(unknown)?))
    });
    let (oidc, pending) = match started {
        Ok(started) => started,
        Err(failure) => return Ok(or_page(call, Err(failure))),
    };
    let result = Box::pin(log_in(call, oidc, pending)).await;
    if let Err(Failure(StatusCode::FORBIDDEN, reason)) = &result {
        tracing::info!(target: "muster::audit", from = call.client(), reason, "refused an OIDC login");
    }
    let mut response = or_page(call, result);
    set_cookie(&mut response, pending_cookie(oidc, "", 0));
    Ok(response)
}

async fn log_in(call: &Call<'_>, oidc: &OidcClient, pending: PendingLogin) -> Result<HttpResponse, Failure> {
    let FinishOidcLogin { code, error, description, .. } = call.parse()?;
    let (Some(code), None) = (code, &error) else {
        let description = description.map(|text| format!(" ({text})")).unwrap_or_default();
        let error = quote(&format!("{}{description}", error.as_deref().unwrap_or("no code")));
        return Err(Failure(StatusCode::FORBIDDEN, format!("the provider refused the login: {error}")));
    };
    let date = call.app.0.clock.date();
    let (person, refresh_token) = oidc.gate.call(oidc.redeem(&code.0, &pending.secrets, date)).await?;
    let mut subject = call.app.log_in(&person, date, call.client_ip())?;
    if let (Some(token), Subject::External(identity, _)) = (&refresh_token, &mut subject) {
        Arc::make_mut(identity).has_refresh_token = true;
        // The token is encrypted under a key that is derived from this one.
        call.app.signing_key().await?;
        call.app.keep_refresh_token(&person, token, date);
    }
    request_trace::record_user(Some(&person.account));
    if let (Some(challenge), Subject::External(identity, _)) = (pending.challenge, &subject) {
        let code = sign(call.app, &LoginCode { identity: identity.clone(), challenge }).await?;
        return Ok(page::code(&person.account, &code));
    }
    let (token, seconds) = call.app.start_session(&subject).await?;
    let mut response =
        redirect(format!("{}/{}", oidc.settings.console_url, pending.next.unwrap_or_default()))?;
    let (path, is_secure) = console_location(oidc);
    set_cookie(&mut response, call.console_cookie(&path, is_secure, &token, seconds));
    Ok(response)
}

async fn redeem(call: &Call<'_>) -> HttpResult {
    let RedeemLoginCode { code, verifier } = call.parse()?;
    let code =
        verify::<LoginCode>(call.app, code.0.trim()).filter(|code| code.challenge == s256(&verifier.0));
    let subject = code.and_then(|LoginCode { identity, .. }| {
        call.app.account_of(&identity).map(|account| Subject::External(identity, account))
    });
    match subject {
        Some(subject) => token_reply_for(call, &subject).await,
        None => Ok(reply::text(
            StatusCode::FORBIDDEN,
            "the code is wrong or has expired: run `muster login --sso` again",
        )),
    }
}

fn redirect(url: String) -> Result<HttpResponse, ApiError> {
    Ok(page::redirect(url.try_into().map_err(|error| ApiError::internal(&error))?))
}

/// Returns the console's path in browsers, and whether they reach it over TLS.
fn console_location(oidc: &OidcClient) -> (String, bool) {
    let url = oidc.settings.console_url.parse::<Uri>().unwrap_or_default();
    (url.path().trim_end_matches('/').to_owned(), url.scheme_str() == Some("https"))
}

/// `Lax`, because the browser returns from another site.
fn pending_cookie(oidc: &OidcClient, value: &str, seconds: u64) -> Option<HeaderValue> {
    let (path, is_secure) = console_location(oidc);
    let secure = if is_secure { "; Secure" } else { "" };
    format!("{COOKIE}={value}; Path={path}/v3/auth/oidc; Max-Age={seconds}; HttpOnly; SameSite=Lax{secure}")
        .try_into()
        .ok()
}

fn set_cookie(response: &mut HttpResponse, cookie: Option<HeaderValue>) {
    if let Some(cookie) = cookie {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_returns_only_to_the_console() {
        assert!(is_console_page("#/configs?ns=dev&q=a%20b"));
        for next in [
            "https://other.example",
            "//other.example",
            "../",
            "#/a\r\nb: c",
            &format!("#/{}", "a".repeat(1_024)),
        ] {
            assert!(!is_console_page(next), "{next}");
        }
    }
}
