//! Encrypts the token signing key for a backup, so that a restored cluster can accept the tokens
//! of running clients.
//!
//! A backup must allow neither forging a token nor cheap guessing of `cluster.secret`. So the encryption key
//! is derived from that secret with a salted, slow function. The file is the salt, followed by the cipher
//! text.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use muster_base::secret::Secret;
use muster_core::access::{AccessKey, AccessRow, RedactedString};
use muster_core::persist::{Row, RowChange, RowKey};
use muster_raft::backup::FileChunk;
use ring::aead::{Aad, CHACHA20_POLY1305, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::pbkdf2;
use std::num::NonZeroU32;

/// Name of the file in a backup. Other algorithms or another number of iterations need another name.
pub const FILE_NAME: &str = "token-key.v1";
/// What a backup without the file loses.
pub const LOSS: &str = "a restore of its backups ends all logins, and most running applications are then \
                        refused until they restart";
/// How to get backups with the file.
pub const REMEDY: &str = "add the line `secret = \"VALUE\"` to the section [cluster] of its settings \
                          (MUSTER_CLUSTER__SECRET in a container), with a VALUE from `openssl rand -hex 32`; \
                          then restart the node, and take a new backup";
/// The row that holds the signing key.
pub const ROW_KEY: RowKey = RowKey::Access(AccessKey::TokenSecret);
/// 600,000 iterations of PBKDF2-HMAC-SHA256 for each guess, as is usual for passwords.
const ITERATIONS: NonZeroU32 = NonZeroU32::MIN.saturating_add(599_999);
const SALT_BYTES: usize = 16;

fn derive_key(secret: &Secret, salt: &[u8]) -> Option<(LessSafeKey, Nonce)> {
    let mut key = [0; 32];
    pbkdf2::derive(pbkdf2::PBKDF2_HMAC_SHA256, ITERATIONS, salt, secret.reveal().as_bytes(), &mut key);
    let key = UnboundKey::new(&CHACHA20_POLY1305, &key).ok()?;
    // The salt is random, so each key encrypts one message.
    Some((LessSafeKey::new(key), Nonce::assume_unique_for_key([0; NONCE_LEN])))
}

/// Encrypts the signing key. Returns `None` for any other row. Blocks for a fraction of a second.
pub fn encrypt(row: &Row, secret: &Secret) -> Option<FileChunk> {
    let Row::Access(row) = row else { return None };
    let AccessRow::TokenSecret(signing_key) = &**row else { return None };
    let salt: [u8; SALT_BYTES] = rand::random();
    let (key, nonce) = derive_key(secret, &salt)?;
    let mut text = signing_key.0.as_bytes().to_vec();
    key.seal_in_place_append_tag(nonce, Aad::from(FILE_NAME), &mut text).ok()?;
    let file = [&salt[..], &text].concat();
    Some(FileChunk {
        name: FILE_NAME.into(),
        from: 0,
        size: file.len() as u64,
        base64: STANDARD.encode(file),
    })
}

/// Returns the row with the signing key, or `None` if `file` was encrypted with another secret
/// or was altered.
pub fn decrypt(file: &FileChunk, secret: &Secret) -> Option<RowChange> {
    let mut bytes = STANDARD.decode(&file.base64).ok()?;
    let (salt, text) = bytes.split_at_mut_checked(SALT_BYTES)?;
    let (key, nonce) = derive_key(secret, salt)?;
    let plain = key.open_in_place(nonce, Aad::from(FILE_NAME), text).ok()?;
    let signing_key = RedactedString(String::from_utf8(plain.to_vec()).ok()?);
    Some(RowChange { key: ROW_KEY, row: Some(Row::Access(AccessRow::TokenSecret(signing_key).into())) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_secret_decrypts_the_key_and_each_backup_has_its_own_salt() {
        let row = Row::Access(AccessRow::TokenSecret(RedactedString("signing key".into())).into());
        let secret = Secret::new("the secret of the cluster");
        let file = encrypt(&row, &secret).unwrap();
        assert!(!String::from_utf8_lossy(&STANDARD.decode(&file.base64).unwrap()).contains("signing key"));
        assert_ne!(encrypt(&row, &secret).unwrap(), file);
        assert_eq!(decrypt(&file, &secret).unwrap().row, Some(row));
        assert_eq!(decrypt(&file, &Secret::new("another secret")), None);
        assert_eq!(decrypt(&FileChunk { base64: "AAAA".into(), ..file }, &secret), None);
    }
}
