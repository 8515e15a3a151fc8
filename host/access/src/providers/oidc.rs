//! The client of an OpenID Connect provider: the authorization code flow with PKCE (RFC 7636).
//!
//! Nothing is cached.
//! Logins are rare, and each reads the provider's metadata and keys, so a rotation applies at once.

use super::gate::ProviderGate;
use super::id_token::{ExpectedClaims, KeySet};
use super::outcome::ProviderError::{self, Refused, Unavailable};
use super::outcome::{Person, Steps, quote};
use arc_swap::ArcSwap;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use http::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use http::request::Builder;
use http::{Request, Response, StatusCode};
use muster_api::Route;
use muster_api::access::FinishOidcLogin;
use muster_base::secret::Secret;
use muster_client::{Client, Tls};
use muster_core::Millis;
use muster_core::access::Provider;
use muster_settings::OidcSettings;
use muster_settings::plugin_secrets::SecretStore;
use ring::digest::{SHA256, digest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use std::time::Duration;

/// Time for all requests of one step of a login. A browser waits, not an SDK.
const TIMEOUT: Duration = Duration::from_secs(15);
const MAX_RESPONSE_BYTES: usize = 1 << 20;
/// Maximum length of a refresh token that is kept.
const MAX_REFRESH_TOKEN_BYTES: usize = 16 << 10;

type Claims = Map<String, Value>;

/// The discovery document (OpenID Connect Discovery 1.0).
#[derive(Deserialize)]
pub(crate) struct ProviderMetadata {
    issuer: String,
    authorization_endpoint: String,
    token_endpoint: String,
    jwks_uri: String,
    userinfo_endpoint: Option<String>,
    token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

/// A response of the token endpoint.
#[derive(Default, Deserialize)]
struct TokenResponse {
    id_token: Option<String>,
    access_token: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
    refresh_token: Option<String>,
    /// In seconds. It is not standard, so it may have any type.
    refresh_expires_in: Option<Value>,
}

/// A token with which the provider can be asked again about a person.
pub(crate) struct RefreshToken {
    pub(crate) value: Secret,
    /// `None` unless the provider states it.
    pub(crate) lifetime: Option<Millis>,
}

impl TokenResponse {
    fn refresh_token(&self) -> Option<RefreshToken> {
        let text =
            self.refresh_token.as_deref().filter(|text| (1..=MAX_REFRESH_TOKEN_BYTES).contains(&text.len()));
        // Keycloak sends 0 for a token that does not expire.
        let seconds = self.refresh_expires_in.as_ref().and_then(Value::as_u64).filter(|seconds| *seconds > 0);
        let lifetime = seconds.map(|seconds| Millis::from_secs(seconds.min(u32::MAX.into())));
        Some(RefreshToken { value: Secret::new(text?), lifetime })
    }
}

/// Why the token endpoint has issued nothing.
pub(crate) enum TokenError {
    /// The code or the refresh token is no longer valid (RFC 6749, section 5.2).
    InvalidGrant(ProviderError),
    /// It was not reached, or has given another error.
    Failed(ProviderError),
}

impl TokenError {
    pub(crate) fn into_cause(self) -> ProviderError {
        let (Self::InvalidGrant(cause) | Self::Failed(cause)) = self;
        cause
    }
}

/// The random values that tie the provider's answers to one login.
#[derive(Serialize, Deserialize)]
pub(crate) struct AuthorizationSecrets {
    pub(crate) state: String,
    nonce: String,
    verifier: String,
}

impl AuthorizationSecrets {
    pub(crate) fn random() -> Self {
        let random = || URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
        Self { state: random(), nonce: random(), verifier: random() }
    }
}

/// Returns the challenge for a verifier, by PKCE's method `S256`.
pub fn s256(verifier: &str) -> String {
    URL_SAFE_NO_PAD.encode(digest(&SHA256, verifier.as_bytes()))
}

pub(crate) struct OidcClient {
    pub(crate) gate: ProviderGate,
    pub(crate) settings: OidcSettings,
    /// Replaced when the CA file is reloaded.
    pub(super) http: ArcSwap<Client>,
    secrets: SecretStore,
}

impl OidcClient {
    pub(super) fn new(settings: OidcSettings, tls: Tls, secrets: SecretStore) -> Self {
        Self {
            gate: ProviderGate::new(Provider::Oidc, TIMEOUT),
            settings,
            http: ArcSwap::from_pointee(Client::new(Some(tls))),
            secrets,
        }
    }

    /// Returns the address of a route in browsers.
    pub(crate) fn url_of<R: Route>(&self) -> String {
        format!("{}{}", self.settings.console_url, R::PATH)
    }

    /// Returns the address at which a person logs in.
    /// With `prompt`, a session at the provider does not suffice.
    pub(crate) async fn authorization_url(
        &self,
        secrets: &AuthorizationSecrets,
        prompt: bool,
    ) -> Result<String, ProviderError> {
        let endpoint = self.discover().await?.authorization_endpoint;
        let query = form(&[
            ("response_type", "code"),
            ("client_id", &self.settings.client_id),
            ("redirect_uri", &self.url_of::<FinishOidcLogin>()),
            ("scope", &self.settings.scopes.join(" ")),
            ("state", &secrets.state),
            ("nonce", &secrets.nonce),
            ("code_challenge", &s256(&secrets.verifier)),
            ("code_challenge_method", "S256"),
        ]);
        let prompt = if prompt { "&prompt=login" } else { "" };
        Ok(format!("{endpoint}{}{query}{prompt}", if endpoint.contains('?') { '&' } else { '?' }))
    }

    /// Exchanges an authorization code for the person who logged in, and their refresh token if there is one.
    pub(crate) async fn redeem(
        &self,
        code: &str,
        secrets: &AuthorizationSecrets,
        date: Millis,
    ) -> Result<(Person, Option<RefreshToken>), ProviderError> {
        let OidcSettings { issuer, client_id, name_claim, groups_claim, .. } = &self.settings;
        let metadata = self.discover().await?;
        let tokens = self.redeem_code(&metadata, code, &secrets.verifier).await?;
        let refresh_token = tokens.refresh_token();
        let id_token =
            tokens.id_token.ok_or_else(|| Unavailable("the token endpoint returned no ID token".into()))?;
        let expected = ExpectedClaims { issuer, client_id, nonce: &secrets.nonce, now: date.0 / 1_000 };
        let claims = self.keys(&metadata).await?.verify(&id_token, &expected);
        let mut sources = vec![claims.map_err(|error| Refused(format!("the ID token is invalid: {error}")))?];
        // Entra ID replaces more than 200 groups with a reference.
        if sources[0].get("_claim_names").is_some_and(|names| names.get(groups_claim).is_some()) {
            let text = "the provider left out your groups, because you are in too many groups. An \
                        administrator can limit its groups claim to the groups of this application";
            return Err(Refused(text.into()));
        }
        if (name(&sources, name_claim).is_none() || claim(&sources[0], groups_claim).is_none())
            && let (Some(url), Some(token)) = (&metadata.userinfo_endpoint, tokens.access_token)
        {
            let request = Request::get(url).header(AUTHORIZATION, format!("Bearer {token}"));
            let info: Claims = self.get("UserInfo", request).await?;
            if info.get("sub") != sources[0].get("sub") {
                return Err(Refused("UserInfo describes another user than the ID token".into()));
            }
            sources.push(info);
        }
        Ok((person(&sources, name_claim, groups_claim)?, refresh_token))
    }

    /// Redeems a refresh token, and returns the one to use next.
    pub(crate) async fn refresh(
        &self,
        metadata: &ProviderMetadata,
        token: Secret,
    ) -> Result<RefreshToken, TokenError> {
        let fields = vec![("grant_type", "refresh_token"), ("refresh_token", token.reveal())];
        let tokens = self.request_tokens(metadata, fields, &[token.reveal()]).await?;
        Ok(tokens.refresh_token().unwrap_or(RefreshToken { value: token, lifetime: None }))
    }

    /// Tries what can be tried without a person, and sets the status.
    pub(crate) async fn probe(&self, steps: &mut Steps) -> Result<(), ProviderError> {
        self.gate.probe(async { self.test(steps).await.map(|()| Vec::new()) }).await.map(drop)
    }

    async fn test(&self, steps: &mut Steps) -> Result<(), ProviderError> {
        steps.begin("discovery");
        let metadata = self.discover().await?;
        steps.pass(&self.settings.issuer);
        steps.begin("keys");
        steps.pass(format!("{} for RS256, PS256 or ES256", self.keys(&metadata).await?.usable()));
        steps.begin("client");
        // A provider authenticates the client before it refuses the made-up code.
        let AuthorizationSecrets { state: code, verifier, .. } = AuthorizationSecrets::random();
        if let Err(error @ Unavailable(_)) = self.redeem_code(&metadata, &code, &verifier).await {
            return Err(error);
        }
        steps.pass(format!("the token endpoint does not refuse the client {}", self.settings.client_id));
        steps.begin("redirect");
        steps.pass(format!("not tested: the client must allow {}", self.url_of::<FinishOidcLogin>()));
        Ok(())
    }

    pub(crate) async fn discover(&self) -> Result<ProviderMetadata, ProviderError> {
        let OidcSettings { issuer, insecure, .. } = &self.settings;
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let metadata: ProviderMetadata = self.get(&url, Request::get(&url)).await?;
        if metadata.issuer != *issuer {
            return Err(Unavailable(format!(
                "the provider's issuer is {}; check issuer",
                quote(&metadata.issuer)
            )));
        }
        let allows_plain = *insecure || issuer.starts_with("http://");
        let is_allowed = |url: &str| {
            let has_scheme = url.starts_with("https://") || (allows_plain && url.starts_with("http://"));
            has_scheme && url.bytes().all(|byte| byte.is_ascii_graphic())
        };
        let endpoints = [&metadata.authorization_endpoint, &metadata.token_endpoint, &metadata.jwks_uri];
        let refused = endpoints.into_iter().chain(&metadata.userinfo_endpoint).find(|url| !is_allowed(url));
        match refused {
            Some(url) => {
                Err(Unavailable(format!("the provider's endpoint {} is not an https:// URL", quote(url))))
            }
            None => Ok(metadata),
        }
    }

    async fn keys(&self, metadata: &ProviderMetadata) -> Result<KeySet, ProviderError> {
        let keys: KeySet = self.get("the provider's keys", Request::get(&metadata.jwks_uri)).await?;
        if keys.usable() == 0 {
            return Err(Unavailable("the provider has no key for RS256, PS256 or ES256".into()));
        }
        Ok(keys)
    }

    async fn redeem_code(
        &self,
        metadata: &ProviderMetadata,
        code: &str,
        verifier: &str,
    ) -> Result<TokenResponse, ProviderError> {
        let redirect_uri = self.url_of::<FinishOidcLogin>();
        let fields = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("redirect_uri", &redirect_uri),
            ("code_verifier", verifier),
        ];
        self.request_tokens(metadata, fields, &[code, verifier]).await.map_err(TokenError::into_cause)
    }

    /// Sends `fields` to the token endpoint. An error never quotes the `hidden` values.
    async fn request_tokens(
        &self,
        metadata: &ProviderMetadata,
        fields: Vec<(&str, &str)>,
        hidden: &[&str],
    ) -> Result<TokenResponse, TokenError> {
        let id = self.settings.client_id.as_str();
        let secret =
            self.settings.client_secret.as_ref().map(|secret| self.secrets.resolve_reference(secret));
        let secret =
            secret.transpose().map_err(|error| TokenError::Failed(Unavailable(error.to_string())))?;
        let mut fields = fields;
        let mut request =
            Request::post(&metadata.token_endpoint).header(CONTENT_TYPE, "application/x-www-form-urlencoded");
        let offers = |method| {
            metadata.token_endpoint_auth_methods_supported.iter().flatten().any(|offered| offered == method)
        };
        match &secret {
            None => fields.push(("client_id", id)),
            Some(secret) if offers("client_secret_post") && !offers("client_secret_basic") => {
                fields.extend([("client_id", id), ("client_secret", secret.reveal())]);
            }
            Some(secret) => {
                // RFC 6749, section 2.3.1.
                let pair = [id, secret.reveal()]
                    .map(|part| form_urlencoded::byte_serialize(part.as_bytes()).collect::<String>());
                request = request.header(AUTHORIZATION, format!("Basic {}", STANDARD.encode(pair.join(":"))));
            }
        }
        let response = self
            .send("the token endpoint", request, form(&fields).into())
            .await
            .map_err(TokenError::Failed)?;
        let tokens: TokenResponse = serde_json::from_slice(response.body()).unwrap_or_default();
        // The description may repeat what was sent.
        let sent = hidden.iter().copied().chain(secret.as_ref().map(|secret| secret.reveal()));
        let description = tokens.error_description.as_ref().map_or_else(String::new, |text| {
            let redact = |text: String, sent: &str| text.replace(sent, "…");
            format!(" ({})", quote(&sent.filter(|sent| !sent.is_empty()).fold(text.clone(), redact)))
        });
        let error = match (response.status(), tokens.error.as_deref()) {
            (StatusCode::OK, None) => return Ok(tokens),
            (StatusCode::UNAUTHORIZED, _) | (_, Some("invalid_client" | "unauthorized_client")) => {
                Unavailable(format!(
                    "the token endpoint refuses the client{description}; check client-id and client-secret"
                ))
            }
            (status, Some(error)) if !status.is_server_error() => {
                Refused(format!("the provider refused the login: {}{description}", quote(&error)))
            }
            (status, _) => Unavailable(format!("the token endpoint answered {status}")),
        };
        Err(match (response.status(), &error) {
            (_, Refused(_)) if tokens.error.as_deref() == Some("invalid_grant") => {
                TokenError::InvalidGrant(error)
            }
            _ => TokenError::Failed(error),
        })
    }

    async fn get<T: DeserializeOwned>(&self, what: &str, request: Builder) -> Result<T, ProviderError> {
        let response = self.send(what, request, Bytes::new()).await?;
        if response.status() != StatusCode::OK {
            return Err(Unavailable(format!("cannot read {what}: status {}", response.status())));
        }
        serde_json::from_slice(response.body())
            .map_err(|error| Unavailable(format!("cannot read {what}: {}", quote(&error))))
    }

    async fn send(
        &self,
        what: &str,
        request: Builder,
        body: Bytes,
    ) -> Result<Response<Bytes>, ProviderError> {
        let failed = |error: String| Unavailable(format!("cannot reach {what}: {error}"));
        let request =
            request.header(ACCEPT, "application/json").body(body).map_err(|error| failed(quote(&error)))?;
        self.http
            .load_full()
            .fetch(request, TIMEOUT, MAX_RESPONSE_BYTES)
            .await
            .map_err(|error| failed(quote(&error)))
    }
}

fn form(fields: &[(&str, &str)]) -> String {
    form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish()
}

/// Returns the claim `name`. If there is none, the dots in the name descend into objects.
fn claim<'c>(claims: &'c Claims, name: &str) -> Option<&'c Value> {
    let nested = || {
        let mut path = name.split('.');
        let first = claims.get(path.next()?)?;
        path.try_fold(first, |value, key| value.get(key))
    };
    claims.get(name).or_else(nested).filter(|value| !value.is_null())
}

/// Returns the person's name from the first source that has a usable one.
fn name<'c>(sources: &'c [Claims], name_claim: &str) -> Option<&'c str> {
    // People can often enter any address.
    let is_verified = |claims: &&Claims| {
        name_claim != "email"
            || claims.get("email_verified").is_some_and(|flag| flag == true || flag == "true")
    };
    sources.iter().filter(is_verified).find_map(|claims| claim(claims, name_claim)?.as_str())
}

/// Reads a person from verified claims. Each claim is taken from the first source that has it.
fn person(sources: &[Claims], name_claim: &str, groups_claim: &str) -> Result<Person, ProviderError> {
    let first = |name| sources.iter().find_map(|claims| claim(claims, name));
    let mut groups: Vec<String> = match first(groups_claim) {
        Some(Value::Array(groups)) => groups.iter().filter_map(Value::as_str).map(Into::into).collect(),
        Some(Value::String(group)) => vec![group.clone()],
        _ => Vec::new(),
    };
    // A provider that leaves out the paths sends the same name for `/orders/dev` and `/billing/dev`.
    groups.sort();
    let shared = groups.chunk_by(String::eq).filter(|same| same.len() > 1 && !same[0].starts_with('/'));
    let ambiguous: Vec<_> = shared.map(|same| same[0].clone()).collect();
    groups.dedup();
    groups.retain(|group| ambiguous.binary_search(group).is_err());
    let named = name(sources, name_claim).zip(first("sub").and_then(Value::as_str));
    let person = named.and_then(|(name, id)| Person::new(Provider::Oidc, name, id, groups));
    person.map(|person| Person { ambiguous, ..person }).ok_or_else(|| {
        let condition = if name_claim == "email" { " with email_verified" } else { "" };
        Refused(format!(
            "the provider sent no usable claim {name_claim}{condition}; check name-claim and \
                         scopes in access.oidc"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn read(sources: Value, name_claim: &str, groups_claim: &str) -> Option<(String, Vec<String>)> {
        let mut sources: Vec<Claims> = serde_json::from_value(sources).unwrap();
        sources[0].insert("sub".into(), "1".into());
        person(&sources, name_claim, groups_claim).ok().map(|person| (person.account, person.groups))
    }

    #[test]
    fn groups_are_found_by_name_or_path() {
        let sources =
            json!([{"n": "dana", "a": {"b": ["dev", 1, "x\ny"]}}, {"n": "lee", "https://a.b/c": "ops"}]);
        for (claim, expected) in
            [("a.b", &["dev"][..]), ("https://a.b/c", &["ops"]), ("a", &[]), ("a.c", &[])]
        {
            let (account, groups) = read(sources.clone(), "n", claim).unwrap();
            assert!(account == "oidc:dana" && groups == expected, "{claim}: {account} {groups:?}");
        }
    }

    #[test]
    fn an_address_names_a_person_only_if_it_is_verified() {
        assert!(read(json!([{"email": "a@b", "email_verified": true}]), "email", "g").is_some());
        assert_eq!(read(json!([{"email": "a@b", "email_verified": false}]), "email", "g"), None);
        assert_eq!(read(json!([{"email": "a@b"}, {"email_verified": true}]), "email", "g"), None);
    }

    #[test]
    fn the_challenge_is_that_of_rfc_7636() {
        assert_eq!(
            s256("dBjftJeZ4CVP-mB92K27uhbUJU1p1r_wW1gFWFOEjXk"),
            "E9Melhoa2OwvFrEMTJguCHaoeK1t8URWbuGJSstw-cM"
        );
    }
}
