//! `GRPC`: checks an instance with the gRPC health checking protocol (`grpc.health.v1.Health/Check`).
//!
//! The HTTP/2 client is written by hand. Each connection carries one call, so there is no connection state to
//! track. Frame types are from RFC 9113, header field indices from RFC 7541.

mod headers;

use muster_sdk::health_check::*;
use std::io::{self, BufReader, Read, Write};

/// Health check that makes one `Check` call.
pub struct Grpc;

impl HealthCheck for Grpc {
    fn describe() -> Descriptor {
        Descriptor::new(
            "GRPC",
            env!("CARGO_PKG_VERSION"),
            "the server reports SERVING through the gRPC health checking protocol",
        )
        .setting(
            Setting::text("service", "name of the service to check; empty for the whole server").default(""),
        )
        .with_tls()
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let too_long = settings.text("service").len() > MAX_SERVICE_NAME_BYTES;
        let too_long = too_long.then(|| Problem::new("service", "must be at most 256 bytes long"));
        too_long.into_iter().chain(Tls::of(settings).err()).collect()
    }

    fn check(target: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let tls = Tls::of(settings)?.map(|tls| tls.protocols(&["h2"]));
        let mut connection = match net.connect(None) {
            Ok(connection) => connection,
            Err(error) => return Ok(error.verdict("grpc")),
        };
        if let Some(tls) = &tls {
            match connection.secure(tls)? {
                Ok(Some(_)) => {}
                Ok(None) => {
                    return Ok(Verdict::failed(
                        "grpc.no-http2",
                        "the server did not negotiate h2 (ALPN) over TLS",
                    ));
                }
                Err(error) => return Ok(error.verdict("grpc")),
            }
        }
        let scheme = if tls.is_some() { HTTPS } else { HTTP };
        let authority = match tls.as_ref().and_then(Tls::name) {
            Some(name) => uri_host(name),
            None => format!("{}:{}", uri_host(&target.address), target.port),
        };
        let request = request(scheme, &authority, settings.text("service"));
        let mut http_status = None;
        let response = call(&mut connection, &request, &mut http_status);
        // A proxy's error page is no gRPC message, and its status says more than its content.
        let explain = |otherwise: &str| match http_status {
            None | Some(..=200) => otherwise.to_owned(),
            Some(status) => format!("the server or its proxy responded with HTTP status {status}"),
        };
        Ok(match response {
            Ok(HealthResponse::Status(SERVING)) => Verdict::passed(),
            Ok(HealthResponse::Status(2)) => {
                Verdict::failed("grpc.not-serving", "the server reports NOT_SERVING")
            }
            Ok(HealthResponse::Status(3) | HealthResponse::Error(NOT_FOUND)) => {
                Verdict::failed("grpc.unknown-service", "the server has no service with that name")
            }
            Ok(HealthResponse::Status(_)) => {
                Verdict::failed("grpc.unknown", "the server reports an unknown serving status")
            }
            Ok(HealthResponse::NoStatus | HealthResponse::Error(OK | UNIMPLEMENTED)) => Verdict::failed(
                "grpc.no-status",
                explain("the call ended without a status; does the server implement grpc.health.v1.Health?"),
            ),
            Ok(HealthResponse::Error(code @ (PERMISSION_DENIED | UNAUTHENTICATED))) => Verdict::inconclusive(
                "grpc.access-denied",
                format!("the server refuses the node's call with gRPC status {code}"),
            ),
            Ok(HealthResponse::Error(code)) => {
                Verdict::failed("grpc.no-status", format!("the call failed with gRPC status {code}"))
            }
            Ok(HealthResponse::Invalid(reason)) => Verdict::failed("grpc.bad-response", explain(reason)),
            Err(error) => DialError::from(error).verdict("grpc"),
        })
    }
}

/// Maximum length of a service name. The frame limit below is the HTTP/2 default; no larger one is
/// advertised.
const MAX_SERVICE_NAME_BYTES: usize = 256;
const MAX_FRAME_BYTES: usize = 16 << 10;
/// Maximum number of frames to read. The buffer below fits a whole response, because each read is a host
/// call.
const MAX_FRAMES: usize = 64;
const READ_BUFFER_BYTES: usize = 1 << 10;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const CONTINUATION: u8 = 9;
/// `END_STREAM` on DATA and HEADERS frames; `ACK` on SETTINGS and PING frames.
const END: u8 = 1;
const END_HEADERS: u8 = 4;
const PADDED: u8 = 8;
const PRIORITY: u8 = 32;

/// gRPC status codes.
const OK: u8 = 0;
const NOT_FOUND: u8 = 5;
const PERMISSION_DENIED: u8 = 7;
const UNIMPLEMENTED: u8 = 12;
const UNAUTHENTICATED: u8 = 16;

/// The `ServingStatus` of a healthy server.
const SERVING: u64 = 1;

/// `:scheme` entries of the HPACK static table.
const HTTP: u8 = 0x86;
const HTTPS: u8 = 0x87;

/// Result of a `Check` call.
enum HealthResponse {
    /// A `ServingStatus`.
    Status(u64),
    /// The call ended with this gRPC status code. With `OK`, it had no message.
    Error(u8),
    /// The call ended with neither.
    NoStatus,
    /// The response is not valid gRPC.
    Invalid(&'static str),
}

/// Returns the host part of a URI: an IPv6 address has brackets and no zone. Source: RFC 3986, section 3.2.2.
fn uri_host(host: &str) -> String {
    if !host.contains(':') {
        return host.to_owned();
    }
    let address = host.trim_matches(['[', ']']);
    format!("[{}]", address.split('%').next().unwrap_or(address))
}

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let [.., a, b, c] = payload.len().to_be_bytes();
    [&[a, b, c, kind, flags, 0, 0, 0, stream], payload].concat()
}

/// Appends an HPACK string literal: the length as an integer with a 7-bit prefix, then the bytes.
fn write_hpack_string(out: &mut Vec<u8>, value: &str) {
    match value.len().checked_sub(127) {
        None => out.extend(u8::try_from(value.len())),
        Some(more) => {
            out.push(127);
            write_varint(out, more);
        }
    }
    out.extend_from_slice(value.as_bytes());
}

fn write_varint(out: &mut Vec<u8>, mut number: usize) {
    while number > 127 {
        out.push(u8::try_from(number & 127).unwrap_or(0) | 128);
        number >>= 7;
    }
    out.extend(u8::try_from(number));
}

/// Encodes the connection preface and the complete request.
fn request(scheme: u8, authority: &str, service: &str) -> Vec<u8> {
    // The static table has `:method: POST`, and the names `:path`, `:authority` and `content-type`.
    let mut fields = vec![0x83, scheme, 0x04];
    write_hpack_string(&mut fields, "/grpc.health.v1.Health/Check");
    fields.push(0x01);
    write_hpack_string(&mut fields, authority);
    fields.extend([0x0f, 0x10]);
    write_hpack_string(&mut fields, "application/grpc");
    fields.push(0x00);
    write_hpack_string(&mut fields, "te");
    write_hpack_string(&mut fields, "trailers");
    // `string service = 1`, omitted if empty.
    let mut encoded = Vec::new();
    if !service.is_empty() {
        encoded.push(0x0a);
        write_varint(&mut encoded, service.len());
        encoded.extend_from_slice(service.as_bytes());
    }
    let [.., a, b, c, d] = encoded.len().to_be_bytes();
    let message = [&[0, a, b, c, d], &encoded[..]].concat();
    [
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(),
        frame(SETTINGS, 0, 0, &[]),
        frame(HEADERS, END_HEADERS, 1, &fields),
        frame(DATA, END, 1, &message),
    ]
    .concat()
}

/// Makes the call, and sets `http_status` when the response begins.
///
/// As for any gRPC client, `SERVING` counts only if the trailers then report that the call has succeeded.
fn call(
    connection: &mut (impl Read + Write),
    request: &[u8],
    http_status: &mut Option<u16>,
) -> io::Result<HealthResponse> {
    connection.write_all(request)?;
    let mut connection = BufReader::with_capacity(READ_BUFFER_BYTES, connection);
    // Acknowledgements are sent only before a blocking read: a server that has already responded does not
    // need them.
    let mut pending_acks = Vec::new();
    let mut message = Vec::new();
    let mut header_block = Vec::new();
    let mut has_ended = false;
    for _ in 0..MAX_FRAMES {
        if connection.buffer().is_empty() && !pending_acks.is_empty() {
            connection.get_mut().write_all(&pending_acks)?;
            pending_acks.clear();
        }
        let mut header = [0; 9];
        connection.read_exact(&mut header)?;
        let [a, b, c, kind, flags, ..] = header;
        let length = usize::from(a) << 16 | usize::from(b) << 8 | usize::from(c);
        if length > MAX_FRAME_BYTES {
            return Ok(HealthResponse::Invalid("the server does not use HTTP/2"));
        }
        let mut payload = vec![0; length];
        connection.read_exact(&mut payload)?;
        match kind {
            SETTINGS if flags & END == 0 => pending_acks.extend(frame(SETTINGS, END, 0, &[])),
            PING if flags & END == 0 => pending_acks.extend(frame(PING, END, 0, &payload)),
            DATA => message.extend_from_slice(strip_padding(&payload, flags)),
            HEADERS => {
                let priority_bytes = if flags & PRIORITY == 0 { 0 } else { 5 };
                header_block =
                    strip_padding(&payload, flags).get(priority_bytes..).unwrap_or_default().to_vec();
                has_ended = flags & END != 0;
            }
            CONTINUATION => header_block.extend_from_slice(&payload),
            // The server may still answer streams up to the one that it names. Source: RFC 9113, section 6.8.
            GOAWAY if !matches!(payload[..], [0 | 0x80, 0, 0, 0, ..]) => {}
            RESET | GOAWAY => return Ok(HealthResponse::NoStatus),
            _ => {}
        }
        let is_serving = match parse_status(&message) {
            Some(HealthResponse::Status(SERVING)) => true,
            Some(other) => return Ok(other),
            None => false,
        };
        if matches!(kind, HEADERS | CONTINUATION) && flags & END_HEADERS != 0 {
            *http_status = headers::http_status(&header_block).or(*http_status);
            if has_ended {
                return Ok(match headers::grpc_status(&header_block) {
                    Some(OK) if is_serving && *http_status == Some(200) => HealthResponse::Status(SERVING),
                    Some(code) => HealthResponse::Error(code),
                    None => HealthResponse::NoStatus,
                });
            }
        }
        if kind == DATA && flags & END != 0 {
            return Ok(HealthResponse::NoStatus);
        }
    }
    Ok(HealthResponse::Invalid("too many frames without a status"))
}

fn strip_padding(payload: &[u8], flags: u8) -> &[u8] {
    match payload.split_first() {
        Some((padding, rest)) if flags & PADDED != 0 => {
            &rest[..rest.len().saturating_sub(usize::from(*padding))]
        }
        _ => payload,
    }
}

/// Parses the status from a gRPC message. Returns `None` if the message is incomplete.
fn parse_status(message: &[u8]) -> Option<HealthResponse> {
    let (&[compressed, a, b, c, d], rest) = message.split_first_chunk::<5>()?;
    let length = usize::try_from(u32::from_be_bytes([a, b, c, d])).ok()?;
    if compressed > 1 {
        return Some(HealthResponse::Invalid("the response is not a gRPC message"));
    }
    if compressed == 1 || length > MAX_FRAME_BYTES {
        return Some(HealthResponse::Invalid("the response is compressed or too large"));
    }
    if rest.len() > length {
        return Some(HealthResponse::Invalid("the response has more than one message"));
    }
    let status = serving_status(rest.get(..length)?);
    Some(
        status
            .map_or(HealthResponse::Invalid("the response is not a serving status"), HealthResponse::Status),
    )
}

/// Decodes `ServingStatus status = 1`, which is omitted if 0. Skips unknown fields.
fn serving_status(mut message: &[u8]) -> Option<u64> {
    let mut status = 0;
    while !message.is_empty() {
        let key = take_varint(&mut message)?;
        let skipped = match key & 7 {
            0 => {
                let value = take_varint(&mut message)?;
                status = if key >> 3 == 1 { value } else { status };
                0
            }
            1 => 8,
            2 => take_varint(&mut message)?.try_into().ok()?,
            5 => 4,
            _ => return None,
        };
        message = message.get(skipped..)?;
    }
    Some(status)
}

fn take_varint(bytes: &mut &[u8]) -> Option<u64> {
    let length = bytes.iter().take(10).position(|byte| *byte < 0x80)? + 1;
    Some(bytes.split_off(..length)?.iter().rfold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
}

muster_sdk::export_health_check!(Grpc);

#[cfg(test)]
mod tests;
