//! A mock OpenID Connect provider on loopback, which can issue wrong ID tokens.
//!
//! It checks the client's secret, redirect URI and PKCE verifier, and accepts a code or refresh token once. Its codes and access tokens
//! contain [`MARKER`], so a node that logs one fails the run.

use crate::secrets::MARKER;
use crate::wait::now_ms;
use crate::{encode, name};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use percent_encoding::percent_decode_str;
use ring::digest::{SHA256, digest};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};
use std::collections::HashMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

const CLIENT_ID: &str = "muster";
const CLIENT_SECRET: &str = "Marked-Secret-of-the-client";

/// Returns the decoded parameters of a form, or of the query of a URL.
pub fn parameters(text: &str) -> HashMap<String, String> {
    let decode = |text: &str| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
    let query = text.split_once('?').map_or(text, |(_, query)| query);
    let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    pairs.map(|(name, value)| (decode(name), decode(value))).collect()
}

/// The signing method of an ID token.
#[derive(Clone, Copy, Debug)]
pub enum Signature {
    /// With the published key.
    Valid,
    /// With another key, under the id of the published one.
    ForeignKey,
    /// Not at all, with `"alg": "none"`.
    None,
}

/// The provider's claims about a person.
#[derive(Clone, Debug)]
pub struct Identity {
    /// Claims of the ID token. They replace the provider's own, and `null` removes one.
    pub claims: Value,
    /// The response of the UserInfo endpoint.
    pub user_info: Value,
    /// The signature of the ID token.
    pub signature: Signature,
}

impl Identity {
    /// Returns a person whose ID token has these groups.
    pub fn new(user: &str, groups: &[&str]) -> Self {
        let claims = json!({"sub": format!("id-of-{user}"), "preferred_username": user, "groups": groups});
        Self { user_info: claims.clone(), claims, signature: Signature::Valid }
    }

    /// Sets a claim of the ID token.
    #[must_use]
    pub fn claim(mut self, name: &str, value: impl Into<Value>) -> Self {
        self.claims[name] = value.into();
        self
    }
}

struct SigningKey {
    id: String,
    pair: EcdsaKeyPair,
}

impl SigningKey {
    fn generate() -> Self {
        let (algorithm, random) = (&ECDSA_P256_SHA256_FIXED_SIGNING, SystemRandom::new());
        let document = EcdsaKeyPair::generate_pkcs8(algorithm, &random).expect("a key");
        let pair = EcdsaKeyPair::from_pkcs8(algorithm, document.as_ref(), &random).expect("a valid key");
        Self { id: name("key"), pair }
    }

    fn jwk(&self) -> Value {
        let (x, y) = self.pair.public_key().as_ref()[1..].split_at(32);
        let [x, y] = [x, y].map(|coordinate| URL_SAFE_NO_PAD.encode(coordinate));
        json!({"kty": "EC", "crv": "P-256", "use": "sig", "alg": "ES256", "kid": self.id, "x": x, "y": y})
    }

    fn token(&self, claims: &Value, signature: Signature) -> String {
        let algorithm = if matches!(signature, Signature::None) { "none" } else { "ES256" };
        let header = json!({"alg": algorithm, "kid": self.id});
        let signed = [&header, claims].map(|part| URL_SAFE_NO_PAD.encode(part.to_string())).join(".");
        let sign = |key: &Self| {
            URL_SAFE_NO_PAD.encode(key.pair.sign(&SystemRandom::new(), signed.as_bytes()).expect("signed"))
        };
        match signature {
            Signature::Valid => format!("{signed}.{}", sign(self)),
            Signature::ForeignKey => format!("{signed}.{}", sign(&Self::generate())),
            Signature::None => format!("{signed}."),
        }
    }
}

struct State {
    issuer: String,
    key: SigningKey,
    is_down: bool,
    /// The authorization request and the person of each unused code.
    codes: HashMap<String, (HashMap<String, String>, Identity)>,
    /// By `Authorization` header.
    user_info: HashMap<String, Value>,
    /// The `sub` of each refresh token that was not used yet.
    refresh_tokens: HashMap<String, Value>,
    renewals: usize,
    loses_answers: bool,
    has_bad_gateway: bool,
}

impl State {
    fn respond(&mut self, target: &str, authorization: &str, body: &str) -> Option<Value> {
        let issuer = &self.issuer;
        match target {
            "/.well-known/openid-configuration" => Some(json!({
                "issuer": issuer,
                "authorization_endpoint": format!("{issuer}/authorize"),
                "token_endpoint": format!("{issuer}/token"),
                "userinfo_endpoint": format!("{issuer}/userinfo"),
                "jwks_uri": format!("{issuer}/keys"),
                "response_types_supported": ["code"],
                "subject_types_supported": ["public"],
                "id_token_signing_alg_values_supported": ["ES256", "none"],
            })),
            "/keys" => Some(json!({"keys": [self.key.jwk()]})),
            "/token" => self.redeem(authorization, &parameters(body)),
            "/userinfo" => self.user_info.get(authorization).cloned(),
            _ => None,
        }
    }

    fn redeem(&mut self, authorization: &str, form: &HashMap<String, String>) -> Option<Value> {
        if let Some(token) = form.get("refresh_token") {
            let person = self.refresh_tokens.remove(token)?;
            self.renewals += 1;
            return Some(
                json!({"access_token": name(MARKER), "refresh_token": self.issue_refresh_token(person)}),
            );
        }
        let (request, identity) = self.codes.remove(form.get("code")?)?;
        let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, form.get("code_verifier")?.as_bytes()));
        let is_valid = authorization
            == format!("Basic {}", STANDARD.encode(format!("{CLIENT_ID}:{CLIENT_SECRET}")))
            && form.get("grant_type")? == "authorization_code"
            && form.get("redirect_uri") == request.get("redirect_uri")
            && challenge == request["code_challenge"];
        let now = now_ms() / 1000;
        let mut claims = json!({"iss": self.issuer, "aud": CLIENT_ID, "nonce": request["nonce"], "iat": now, "exp": now + 600});
        let fields = claims.as_object_mut()?;
        fields.extend(identity.claims.as_object()?.clone());
        fields.retain(|_, value| !value.is_null());
        let (id_token, access_token) = (self.key.token(&claims, identity.signature), name(MARKER));
        self.user_info.insert(format!("Bearer {access_token}"), identity.user_info);
        let refresh_token = self.issue_refresh_token(claims["sub"].clone());
        is_valid.then(|| {
            json!({"token_type": "Bearer", "access_token": access_token,
"id_token": id_token, "refresh_token": refresh_token})
        })
    }

    fn issue_refresh_token(&mut self, person: Value) -> String {
        let token = name(MARKER);
        self.refresh_tokens.insert(token.clone(), person);
        token
    }
}

/// A running provider.
pub struct Provider {
    address: SocketAddr,
    state: Option<Arc<Mutex<State>>>,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Provider {
    /// Starts listening.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("an address");
        let state = Arc::new(Mutex::new(State {
            issuer: format!("http://{address}"),
            key: SigningKey::generate(),
            is_down: false,
            codes: HashMap::new(),
            user_info: HashMap::new(),
            refresh_tokens: HashMap::new(),
            renewals: 0,
            loses_answers: false,
            has_bad_gateway: false,
        }));
        let weak = Arc::downgrade(&state);
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let Some(state) = weak.upgrade() else { break };
                std::thread::spawn(move || serve(&stream, &state));
            }
        });
        Self { address, state: Some(state) }
    }

    /// Returns the settings with which a node uses this provider.
    pub fn settings(&self, console_url: &str) -> String {
        format!(
            "[access.oidc]\nissuer = '{}'\nclient-id = '{CLIENT_ID}'\nclient-secret = '{CLIENT_SECRET}'\n\
             console-url = '{console_url}'\n",
            self.state().issuer
        )
    }

    /// Signs a person in at the authorization URL `url`, and returns the URL to which the browser is sent back.
    ///
    /// # Panics
    /// Unless `url` asks this provider for a code with PKCE.
    #[track_caller]
    pub fn authorize(&self, url: &str, identity: Identity) -> String {
        assert!(url.starts_with(&format!("http://{}/authorize?", self.address)), "{url}");
        let request = parameters(url);
        let fixed = ["response_type", "client_id", "code_challenge_method"].map(|name| &request[name]);
        assert_eq!(fixed, ["code", CLIENT_ID, "S256"]);
        assert!(request["scope"].split(' ').any(|scope| scope == "openid"), "{url}");
        let code = name(MARKER);
        let callback = format!("{}?code={code}&state={}", request["redirect_uri"], encode(&request["state"]));
        self.state().codes.insert(code, (request, identity));
        callback
    }

    /// Revokes the refresh tokens of a person.
    pub fn remove(&self, identity: &Identity) {
        self.state().refresh_tokens.retain(|_, person| *person != identity.claims["sub"]);
    }

    /// Sets whether a proxy answers refresh requests with 502, without passing them on.
    pub fn set_bad_gateway(&self, has_bad_gateway: bool) {
        self.state().has_bad_gateway = has_bad_gateway;
    }

    /// Sets whether it redeems refresh tokens without sending the next one.
    pub fn set_loses_answers(&self, loses_answers: bool) {
        self.state().loses_answers = loses_answers;
    }

    /// Returns the number of refresh tokens that were redeemed.
    pub fn renewals(&self) -> usize {
        self.state().renewals
    }

    /// Replaces the signing key.
    pub fn rotate_key(&self) {
        self.state().key = SigningKey::generate();
    }

    /// While it is down, the provider closes connections without a response.
    pub fn set_down(&self, is_down: bool) {
        self.state().is_down = is_down;
    }

    fn state(&self) -> MutexGuard<'_, State> {
        lock(self.state.as_ref().expect("it is running"))
    }
}

impl Drop for Provider {
    fn drop(&mut self) {
        self.state = None;
        // Wakes the accepting thread, which then ends.
        let _ = TcpStream::connect(self.address);
    }
}

fn serve(mut stream: &TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let head = reader.by_ref().lines().take_while(|line| !line.as_ref().is_ok_and(String::is_empty));
    let head = head.collect::<io::Result<Vec<_>>>()?;
    let Some(target) = head.first().and_then(|line| line.split(' ').nth(1)) else { return Ok(()) };
    let header = |wanted: &str| {
        let mut headers = head.iter().filter_map(|line| line.split_once(": "));
        headers.find(|(name, _)| name.eq_ignore_ascii_case(wanted)).map_or("", |(_, value)| value)
    };
    let mut body = String::new();
    reader.take(header("content-length").parse().unwrap_or(0)).read_to_string(&mut body)?;
    let mut state = lock(state);
    if state.is_down {
        return Ok(());
    }
    if state.has_bad_gateway && body.contains("refresh_token") {
        return stream.write_all(b"HTTP/1.1 502 X\r\ncontent-length: 0\r\nconnection: close\r\n\r\n");
    }
    let response = state.respond(target, header("authorization"), &body);
    if state.loses_answers && body.contains("refresh_token") {
        return Ok(());
    }
    let (status, json) = response.map_or((400, json!({"error": "invalid_grant"})), |json| (200, json));
    let text = json.to_string();
    let headers =
        format!("content-type: application/json\r\ncontent-length: {}\r\nconnection: close", text.len());
    stream.write_all(format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{text}").as_bytes())
}
