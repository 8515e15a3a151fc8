//! Digests and big-endian integers.

use crate::secrets::{mask_digest, reveal};
use crate::text::bytes;
use crate::{ScriptResult, verdicts};
use hmac::{Hmac, KeyInit, Mac};
use rhai::{Blob, Dynamic, Engine};
use sha2::{Digest, Sha256};

pub(crate) fn register(engine: &mut Engine) {
    engine
        .register_fn("sha256", sha256)
        .register_fn("hmac_sha256", hmac_sha256)
        .register_fn("be_int", |blob: &mut Blob, offset: i64, length: i64| read(blob, offset, length, true))
        .register_fn("be_uint", |blob: &mut Blob, offset: i64, length: i64| read(blob, offset, length, false))
        .register_fn("be_bytes", write);
}

fn sha256(data: Dynamic) -> ScriptResult<Blob> {
    digest([bytes(data)?], |[data]| Ok(Sha256::digest(data).to_vec()))
}

fn hmac_sha256(key: Dynamic, data: Dynamic) -> ScriptResult<Blob> {
    digest([bytes(key)?, bytes(data)?], |[key, data]| {
        let mac = Hmac::<Sha256>::new_from_slice(key).map_err(|_| "invalid key")?;
        Ok(mac.chain_update(data).finalize().into_bytes().to_vec())
    })
}

/// Computes a digest with the secret in place of its placeholder. The script gets the real bytes, because
/// logins compute with them.
fn digest<const N: usize>(
    inputs: [Blob; N],
    compute: fn(&[Blob; N]) -> ScriptResult<Blob>,
) -> ScriptResult<Blob> {
    let revealed = inputs.each_ref().map(|input| reveal(input));
    let digest = compute(&revealed)?;
    if revealed != inputs {
        mask_digest(&digest)?;
    }
    Ok(digest)
}

fn width(length: i64) -> ScriptResult<usize> {
    match usize::try_from(length) {
        Ok(width @ 1..=8) => Ok(width),
        _ => Err(format!("an integer has 1 to 8 bytes, not {length}").into()),
    }
}

/// Reads an integer from a response. If that is too short, the target has failed.
fn read(blob: &[u8], offset: i64, length: i64, is_signed: bool) -> ScriptResult<i64> {
    let width = width(length)?;
    let Some(bytes) = usize::try_from(offset).ok().and_then(|offset| blob.get(offset..)?.get(..width)) else {
        let message = format!("cannot read {width} bytes at offset {offset} of {} bytes", blob.len());
        return Err(verdicts::bad_response(message));
    };
    let sign = if is_signed && bytes[0] >= 0x80 { -1 } else { 0 };
    let value = bytes.iter().fold(sign, |value: i128, byte| (value << 8) | i128::from(*byte));
    i64::try_from(value).map_err(|_| format!("{value} is too large for an integer; use be_int").into())
}

/// Encodes a signed or unsigned integer.
fn write(value: i64, length: i64) -> ScriptResult<Blob> {
    let width = width(length)?;
    let count = 1_i128 << (8 * width);
    if !(-count / 2..count).contains(&i128::from(value)) {
        return Err(format!("{value} does not fit into {width} bytes").into());
    }
    Ok(value.to_be_bytes()[8 - width..].to_vec())
}
