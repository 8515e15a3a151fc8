//! Fuzzes the verification of ID tokens: it never panics, and accepts only what the provider signed for this login.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_access::providers::id_token::{ExpectedClaims, KeySet};
use muster_fuzz::inputs::for_each_input;
use muster_fuzz::mutation::{Mutation, apply};
use ring::rand::SystemRandom;
use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as ES256, EcdsaKeyPair, KeyPair};
use serde_json::{Value, json};
use std::panic::AssertUnwindSafe;

const EXPECTED: ExpectedClaims<'_> =
    ExpectedClaims { issuer: "https://id", client_id: "muster", nonce: "n", now: 1_000 };
const HEADER: &[u8] = br#"{"alg":"ES256","kid":"1"}"#;
const CLAIMS: &[u8] =
    br#"{"iss":"https://id","aud":["muster"],"azp":"muster","nonce":"n","sub":"1","nbf":900,"exp":1300}"#;

fn encode(bytes: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(bytes)
}

#[test]
fn mutated_tokens_and_keys() {
    let random = SystemRandom::new();
    let pkcs8 = EcdsaKeyPair::generate_pkcs8(&ES256, &random).unwrap();
    let pair = AssertUnwindSafe(EcdsaKeyPair::from_pkcs8(&ES256, pkcs8.as_ref(), &random).unwrap());
    let sign = |header: &[u8], claims: &[u8]| {
        let message = format!("{}.{}", encode(header), encode(claims));
        format!(
            "{message}.{}",
            encode(EcdsaKeyPair::sign(&pair, &SystemRandom::new(), message.as_bytes()).unwrap().as_ref())
        )
    };
    let (x, y) = pair.public_key().as_ref()[1..].split_at(32);
    let key_set = json!({"keys": [
        {"kty": "RSA", "kid": "1", "n": encode(&[0xff; 256]), "e": "AQAB"},
        {"kty": "EC", "kid": "1", "crv": "P-256", "x": encode(x), "y": encode(y)},
    ]})
    .to_string();
    let (keys, token) = (serde_json::from_str::<KeySet>(&key_set).unwrap(), sign(HEADER, CLAIMS));
    let other_algorithm = sign(br#"{"alg":"RS256"}"#, CLAIMS);
    assert!(keys.verify(&token, &EXPECTED).is_ok());
    for_each_input::<Vec<Mutation>>(|edits| {
        // Few of many mutations leave valid JSON.
        let edits = &edits[..edits.len().min(1 + edits.len() % 3)];
        let altered = String::from_utf8_lossy(&apply(token.as_bytes(), edits)).into_owned();
        assert_eq!(keys.verify(&altered, &EXPECTED).is_ok(), altered == token, "{altered}");
        if let Ok(keys) = serde_json::from_slice::<KeySet>(&apply(key_set.as_bytes(), edits)) {
            assert!(keys.verify(&token, &EXPECTED).is_err() || keys.usable() > 0);
            assert!(keys.verify(&other_algorithm, &EXPECTED).is_err());
        }
        let header = apply(HEADER, edits);
        if keys.verify(&sign(&header, CLAIMS), &EXPECTED).is_ok() {
            assert!(String::from_utf8_lossy(&header).contains("ES256"));
        }
        if let Ok(claims) = keys.verify(&sign(HEADER, &apply(CLAIMS, edits)), &EXPECTED).map(Value::Object) {
            assert!(
                claims["iss"] == "https://id" && claims["nonce"] == "n" && claims["sub"].is_string(),
                "{claims}"
            );
            assert!(
                claims["aud"].to_string().contains(r#""muster""#) && claims["exp"].as_f64() > Some(940.0),
                "{claims}"
            );
        }
    });
}
