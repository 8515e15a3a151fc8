//! Verifies ID tokens (OpenID Connect Core 1.0, section 3.1.3.7) that are signed with RS256, PS256 or ES256.
//!
//! The header only selects among the provider's published keys.
//! Keys and URLs that a token carries are ignored.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// Tolerated difference between the clocks of the provider and the node, in seconds.
const CLOCK_TOLERANCE: f64 = 60.0;
/// Maximum number of keys that are tried for one token.
const MAX_CANDIDATES: usize = 16;

/// Why an ID token is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum IdTokenError {
    /// It is not a signed JSON Web Token with a subject and an expiry.
    #[error("malformed")]
    Malformed,
    /// It is unsigned, or signed with a shared secret or another algorithm.
    #[error("unsupported algorithm; use RS256, PS256 or ES256")]
    Algorithm,
    /// The provider publishes no such key.
    #[error("unknown key")]
    UnknownKey,
    /// The signature does not match.
    #[error("wrong signature")]
    Signature,
    /// It is from another issuer.
    #[error("wrong issuer")]
    Issuer,
    /// It is for another client.
    #[error("wrong audience")]
    Audience,
    /// It is for another login.
    #[error("wrong nonce")]
    Nonce,
    /// It is outside its period of validity.
    #[error("expired or not yet valid; compare the clocks")]
    Expired,
}

/// The required claims of an ID token.
#[derive(Clone, Copy, Debug)]
pub struct ExpectedClaims<'a> {
    /// The provider.
    pub issuer: &'a str,
    /// Muster's id at the provider.
    pub client_id: &'a str,
    /// The nonce of this login.
    pub nonce: &'a str,
    /// The present, in seconds since the Unix epoch.
    pub now: u64,
}

/// A provider's public keys (RFC 7517).
#[derive(Debug, Deserialize)]
pub struct KeySet {
    keys: Vec<PublicKey>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct PublicKey {
    kty: String,
    kid: Option<String>,
    alg: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    n: String,
    e: String,
    crv: String,
    x: String,
    y: String,
}

#[derive(Deserialize)]
struct Header {
    alg: String,
    kid: Option<String>,
    /// Extensions that must be understood. None is.
    crit: Option<Value>,
}

#[derive(Clone, Copy)]
enum Algorithm {
    Rsa(&'static RsaParameters),
    P256,
}

const ALGORITHMS: [(&str, Algorithm); 3] = [
    ("RS256", Algorithm::Rsa(&signature::RSA_PKCS1_2048_8192_SHA256)),
    ("PS256", Algorithm::Rsa(&signature::RSA_PSS_2048_8192_SHA256)),
    ("ES256", Algorithm::P256),
];

impl PublicKey {
    fn is_for(&self, (name, algorithm): (&str, Algorithm)) -> bool {
        let has_type = match algorithm {
            Algorithm::Rsa(_) => self.kty == "RSA",
            Algorithm::P256 => self.kty == "EC" && self.crv == "P-256",
        };
        has_type
            && self.alg.as_deref().is_none_or(|alg| alg == name)
            && self.usage.as_deref().is_none_or(|usage| usage == "sig")
    }

    fn verifies(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        let bytes = |text: &str| URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).unwrap_or_default();
        match algorithm {
            Algorithm::Rsa(parameters) => {
                // Some providers put a zero before a number, as Java's `BigInteger` does.
                let number = |text| bytes(text).into_iter().skip_while(|byte| *byte == 0).collect::<Vec<_>>();
                RsaPublicKeyComponents { n: number(&self.n), e: number(&self.e) }
                    .verify(parameters, message, signature)
                    .is_ok()
            }
            Algorithm::P256 => {
                let point = [vec![4], bytes(&self.x), bytes(&self.y)].concat();
                UnparsedPublicKey::new(&signature::ECDSA_P256_SHA256_FIXED, point)
                    .verify(message, signature)
                    .is_ok()
            }
        }
    }
}

impl KeySet {
    /// Returns the number of keys for a supported algorithm.
    pub fn usable(&self) -> usize {
        self.keys.iter().filter(|key| ALGORITHMS.into_iter().any(|algorithm| key.is_for(algorithm))).count()
    }

    /// Returns the claims of a valid token. They include `sub`.
    ///
    /// # Errors
    /// See [`IdTokenError`].
    pub fn verify(
        &self,
        token: &str,
        expected: &ExpectedClaims<'_>,
    ) -> Result<Map<String, Value>, IdTokenError> {
        let (message, signature) = token.rsplit_once('.').ok_or(IdTokenError::Malformed)?;
        let (header, payload) = message.split_once('.').ok_or(IdTokenError::Malformed)?;
        let Header { alg, kid, crit: None } = decode(header)? else { return Err(IdTokenError::Malformed) };
        let algorithm =
            ALGORITHMS.into_iter().find(|(name, _)| *name == alg).ok_or(IdTokenError::Algorithm)?;
        let signature = URL_SAFE_NO_PAD.decode(signature).map_err(|_| IdTokenError::Malformed)?;
        let is_candidate = |key: &&PublicKey| key.is_for(algorithm) && (kid.is_none() || key.kid == kid);
        let mut candidates = self.keys.iter().filter(is_candidate).take(MAX_CANDIDATES).peekable();
        candidates.peek().ok_or(IdTokenError::UnknownKey)?;
        if !candidates.any(|key| key.verifies(algorithm.1, message.as_bytes(), &signature)) {
            return Err(IdTokenError::Signature);
        }
        let claims = decode(payload)?;
        check_claims(&claims, expected)?;
        Ok(claims)
    }
}

fn decode<T: DeserializeOwned>(part: &str) -> Result<T, IdTokenError> {
    let json = URL_SAFE_NO_PAD.decode(part).map_err(|_| IdTokenError::Malformed)?;
    serde_json::from_slice(&json).map_err(|_| IdTokenError::Malformed)
}

fn check_claims(claims: &Map<String, Value>, expected: &ExpectedClaims<'_>) -> Result<(), IdTokenError> {
    let claim = |name| claims.get(name).unwrap_or(&Value::Null);
    let require = |holds: bool, error| if holds { Ok(()) } else { Err(error) };
    require(claim("iss") == expected.issuer, IdTokenError::Issuer)?;
    let audiences = claim("aud").as_array().map_or(std::slice::from_ref(claim("aud")), Vec::as_slice);
    // A token for several audiences must have been issued to this one.
    let is_ours = claim("azp") == expected.client_id || (claim("azp").is_null() && audiences.len() == 1);
    require(
        is_ours && audiences.iter().any(|audience| audience == expected.client_id),
        IdTokenError::Audience,
    )?;
    require(claim("nonce") == expected.nonce, IdTokenError::Nonce)?;
    require(claim("sub").as_str().is_some_and(|subject| !subject.is_empty()), IdTokenError::Malformed)?;
    let expires = claim("exp").as_f64().ok_or(IdTokenError::Malformed)?;
    let now = expected.now as f64;
    let has_begun = claim("nbf").as_f64().is_none_or(|begins| begins <= now + CLOCK_TOLERANCE);
    require(has_begun && now < expires + CLOCK_TOLERANCE, IdTokenError::Expired)
}

#[cfg(test)]
mod tests {
    use super::IdTokenError::*;
    use super::{ExpectedClaims, IdTokenError, KeySet};
    use base64::Engine;
    use base64::engine::general_purpose::URL_SAFE_NO_PAD;
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair};
    use serde_json::{Value, json};

    const EXPECTED: ExpectedClaims<'_> =
        ExpectedClaims { issuer: "https://id", client_id: "muster", nonce: "n", now: 1_000 };

    fn key_pair() -> EcdsaKeyPair {
        let random = SystemRandom::new();
        EcdsaKeyPair::from_pkcs8(
            &ES256,
            EcdsaKeyPair::generate_pkcs8(&ES256, &random).unwrap().as_ref(),
            &random,
        )
        .unwrap()
    }

    /// Verifies a valid token after one field of its `header`, `claims` or `key` has been replaced.
    fn verify_with(part: &str, field: &str, value: Value) -> Result<(), IdTokenError> {
        let (pair, encode) = (key_pair(), |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes));
        let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
        let mut parts = json!({
            "header": {"alg": "ES256", "kid": "1"},
            "claims": {"iss": "https://id", "aud": "muster", "nonce": "n", "sub": "1", "exp": 1_000},
            "key": {"kty": "EC", "crv": "P-256", "kid": "1", "x": encode(x), "y": encode(y)},
        });
        parts[part][field] = value;
        let message = ["header", "claims"].map(|part| encode(parts[part].to_string().as_bytes())).join(".");
        let signer = if part == "signer" { key_pair() } else { pair };
        let signature = encode(signer.sign(&SystemRandom::new(), message.as_bytes()).unwrap().as_ref());
        let keys: KeySet =
            serde_json::from_value(json!({"keys": [{"kty": "oct", "kid": "1"}, parts["key"]]})).unwrap();
        keys.verify(&format!("{message}.{signature}"), &EXPECTED).map(drop)
    }

    /// A modulus with a leading zero, and tokens that OpenSSL signed with its key.
    const MODULUS: &str = "AMEPcC_h9Kh0gToDVB6U45Wr9xa-6VAJ-wqzBOgWhX5jUYUmmZ1y_2pHauKKhAnFftr-Vv3XB5nLZHlYOf5j_LqxioFuk-T\
        JQrMsosBvT-McysIME4LRGialL89yz18klEVom3kTBLKJk56AueP25NGr9ylL_Aa1coaoVypvhhZ2Jkbmq6IzxlTuqx1jyk\
        dyDKhRYxYVavWU3QUPSh_o1R5ZuLs3V82b1YEOSoxDoQ0e5I8AXMRmgmg3-922VzFdJTdMOkmwj53OAqH231wA4DvFcYDZ3\
        15wopr-FCy-xtshirkVgkGd02MBXu_FQturovu1QplC6dMTy8RcJqeKW18";
    const RS256: &str = "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJodHRwczovL2lkIiwiYXVkIjoibXVzdGVyIiwibm9uY2UiOiJuIiwic3ViIjoiMS\
        IsImV4cCI6MTAwMH0.E31EOGQBSkWTT3D_39NRWNEThHQQUpRAzWD1ORvJI2AJUAJDBMcKGrGiPtjMndQ0RosmNuboD13z1\
        _XRcEWiWaMHeIMfOUE6Vl53gd3YAadDjXC17bpoB5CYJlQTQ2jCcg1l-Ezr9GhfFfuOefG2aK6r2j1Z6FjbBlFzUSxKnvWG\
        kzjOFXUc0C9xsdte3rIEoyRyC2inV_eULZgWj2rXNplXf2J-jAs54yDx1RjxzaTS2vHY6Hjou4PwqVhh-fCmh11UVRzW_0K\
        VGLZAFu4K0yWTgQFy4Sn3gdgvUyGKe91SAl7Kud22mm-9EnULHTfkPgfSJR59K_dw1QxeLyXNwQ";
    const PS256: &str = "eyJhbGciOiJQUzI1NiJ9.eyJpc3MiOiJodHRwczovL2lkIiwiYXVkIjoibXVzdGVyIiwibm9uY2UiOiJuIiwic3ViIjoiMS\
        IsImV4cCI6MTAwMH0.ai96w1aK54ZBm8KOLsnIf2OWWaYYL0V-Kdl7IdMCR5wqZxA5e0dyi4-_hQK2CdDASGe8m7mYZcxeb\
        wB0BpoRmLfZ0wPava3oSc8xFXfjtToyB2v0AcZvHnNTV6jnTuN6XO8q-DARDGxOQYtXXsvgIu1KfnDbIOa-GgKtTAzIzFtD\
        FL7_TSwzoXhrTgwp28onV_ndojas-ZTZ1GRzEFnd7IUZz_XEJB5e65V-zS-Pi4gWgpR0U2fNlOUwN8K23w1iOq_VpxbudUn\
        _Qz7wZRlCnLQlkrbNlm14xXKBrcDTUhlPyQt7dy37aeyGQ4rHa1vV5L7EVWTc5GR3FfkFSruoJA";

    #[test]
    fn rsa_signatures_are_valid_only_for_their_own_algorithm() {
        let keys: KeySet =
            serde_json::from_value(json!({"keys": [{"kty": "RSA", "n": MODULUS, "e": "AQAB"}]})).unwrap();
        assert!(keys.verify(RS256, &EXPECTED).is_ok() && keys.verify(PS256, &EXPECTED).is_ok());
        let mixed = format!("{}.{}", RS256.rsplit_once('.').unwrap().0, PS256.rsplit_once('.').unwrap().1);
        assert_eq!(keys.verify(&mixed, &EXPECTED), Err(Signature));
    }

    #[test]
    fn each_part_of_a_token_is_checked() {
        for (part, field, value, expected) in [
            ("header", "kid", json!(null), Ok(())),
            ("header", "kid", json!("2"), Err(UnknownKey)),
            ("header", "alg", json!("none"), Err(Algorithm)),
            ("header", "alg", json!("HS256"), Err(Algorithm)),
            ("header", "alg", json!("RS256"), Err(UnknownKey)),
            ("header", "crit", json!(["b64"]), Err(Malformed)),
            ("key", "use", json!("enc"), Err(UnknownKey)),
            ("key", "alg", json!("ES384"), Err(UnknownKey)),
            ("signer", "", json!(null), Err(Signature)),
            ("claims", "iss", json!("https://id/"), Err(Issuer)),
            ("claims", "aud", json!(["muster"]), Ok(())),
            ("claims", "aud", json!("other"), Err(Audience)),
            ("claims", "aud", json!(["muster", "other"]), Err(Audience)),
            ("claims", "azp", json!("other"), Err(Audience)),
            ("claims", "nonce", json!(null), Err(Nonce)),
            ("claims", "sub", json!(""), Err(Malformed)),
            ("claims", "exp", json!(null), Err(Malformed)),
            ("claims", "exp", json!(941), Ok(())),
            ("claims", "exp", json!(940), Err(Expired)),
            ("claims", "nbf", json!(1_061), Err(Expired)),
        ] {
            assert_eq!(verify_with(part, field, value.clone()), expected, "{part}.{field} = {value}");
        }
    }
}
