//! JSON encoding of the values exchanged between host and guest.

use crate::bindings::since_v0_1_8::{
    candidates::{Column, Instance},
    dial::{self, DialError},
    fetch::{self, FetchError, Response},
    files::{Content, FileError},
    names::{NameError, Service},
    tls::Certificate,
    types::Problem,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use serde_json::{Value, json};

/// A value that can be written to and read from a trace.
pub(crate) trait TraceValue: Sized {
    fn write(&self) -> Value;
    fn read(value: &Value) -> Option<Self>;
}

/// `{"ok": …}` or `{"error": …}`.
impl<T: TraceValue, E: TraceValue> TraceValue for Result<T, E> {
    fn write(&self) -> Value {
        match self {
            Ok(value) => json!({"ok": value.write()}),
            Err(error) => json!({"error": error.write()}),
        }
    }

    fn read(value: &Value) -> Option<Self> {
        match (value.get("ok"), value.get("error")) {
            (Some(value), None) => T::read(value).map(Ok),
            (None, Some(error)) => E::read(error).map(Err),
            _ => None,
        }
    }
}

/// Error type of infallible calls.
#[derive(Debug)]
pub(crate) enum Never {}

impl TraceValue for Never {
    fn write(&self) -> Value {
        match *self {}
    }

    fn read(_: &Value) -> Option<Self> {
        None
    }
}

impl TraceValue for () {
    fn write(&self) -> Value {
        Value::Bool(true)
    }

    fn read(value: &Value) -> Option<Self> {
        (*value == Value::Bool(true)).then_some(())
    }
}

macro_rules! impl_serde_value {
    ($($type:ty),+) => {
        $(impl TraceValue for $type {
            fn write(&self) -> Value {
                // Cannot fail for numbers, strings, and lists and records of them.
                serde_json::to_value(self).unwrap_or_default()
            }

            fn read(value: &Value) -> Option<Self> {
                serde_json::from_value(value.clone()).ok()
            }
        })+
    };
}

impl_serde_value!(u32, u64, String, Option<String>, Vec<String>, Vec<u8>, Vec<u16>, Vec<f64>);
impl_serde_value!(Vec<Service>, Column, Option<Instance>);

/// Bytes, encoded as text if printable and as base64 otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TraceBytes(pub(crate) Vec<u8>);

impl TraceValue for TraceBytes {
    fn write(&self) -> Value {
        let readable = |c: char| !c.is_control() || matches!(c, '\r' | '\n' | '\t');
        match std::str::from_utf8(&self.0) {
            Ok(text) if text.chars().all(readable) => Value::from(text),
            _ => json!({"base64": STANDARD.encode(&self.0)}),
        }
    }

    fn read(value: &Value) -> Option<Self> {
        match value {
            Value::String(text) => Some(Self(text.clone().into_bytes())),
            other => STANDARD.decode(other.get("base64")?.as_str()?).ok().map(Self),
        }
    }
}

macro_rules! impl_error_value {
    ($type:ident: $($word:literal = $variant:ident),+; $($named:literal = $with:ident),*) => {
        impl TraceValue for $type {
            fn write(&self) -> Value {
                match self {
                    $(Self::$variant => Value::from($word),)+
                    $(Self::$with(text) => json!({$named: text}),)*
                }
            }

            fn read(value: &Value) -> Option<Self> {
                match value.as_str() {
                    $(Some($word) => return Some(Self::$variant),)+
                    _ => {}
                }
                $(if let Some(text) = value.get($named) {
                    return Some(Self::$with(text.as_str()?.to_owned()));
                })*
                None
            }
        }
    };
}

impl_error_value! {
    DialError: "refused" = Refused, "timed-out" = TimedOut, "unreachable" = Unreachable, "closed" = Closed,
        "denied" = Denied; "tls" = Tls, "other" = Other
}
impl_error_value! {
    FetchError: "refused" = Refused, "timed-out" = TimedOut, "unreachable" = Unreachable, "denied" = Denied;
        "bad-response" = BadResponse, "tls" = Tls, "other" = Other
}
macro_rules! impl_secure_error_value {
    ($type:path) => {
        /// Encoded as the inner error, or as `{"settings": {"key": …, "message": …}}`.
        impl TraceValue for $type {
            fn write(&self) -> Value {
                match self {
                    Self::Failed(error) => error.write(),
                    Self::Settings(Problem { key, message }) => {
                        json!({"settings": {"key": key, "message": message}})
                    }
                }
            }

            fn read(value: &Value) -> Option<Self> {
                let Some(problem) = value.get("settings") else {
                    return TraceValue::read(value).map(Self::Failed)
                };
                let text = |key: &str| problem.get(key)?.as_str().map(str::to_owned);
                Some(Self::Settings(Problem { key: text("key")?, message: text("message")? }))
            }
        }
    };
}

impl_secure_error_value!(dial::SecureError);
impl_secure_error_value!(fetch::SecureError);

impl_error_value! {
    FileError: "missing" = Missing, "denied" = Denied, "too-large" = TooLarge, "unreadable" = Unreadable;
}
impl_error_value! {
    NameError: "missing" = Missing, "denied" = Denied, "timed-out" = TimedOut, "too-many" = TooMany,
        "bad-name" = BadName; "other" = Other
}

impl TraceValue for Response {
    fn write(&self) -> Value {
        let body = TraceBytes(self.body.clone()).write();
        json!({"status": self.status, "headers": self.headers, "body": body, "cut": self.cut})
    }

    fn read(value: &Value) -> Option<Self> {
        Some(Self {
            status: u16::try_from(value.get("status")?.as_u64()?).ok()?,
            headers: serde_json::from_value(value.get("headers")?.clone()).ok()?,
            body: TraceBytes::read(value.get("body")?)?.0,
            cut: value.get("cut")?.as_bool()?,
        })
    }
}

impl TraceValue for Option<Certificate> {
    fn write(&self) -> Value {
        let Some(certificate) = self else { return Value::Null };
        json!({
            "subject": certificate.subject, "issuer": certificate.issuer, "names": certificate.names,
            "not-before-ms": certificate.not_before_ms, "not-after-ms": certificate.not_after_ms,
            "days-left": certificate.days_left, "sha256": certificate.sha256,
            "der": TraceBytes(certificate.der.clone()).write(),
        })
    }

    fn read(value: &Value) -> Option<Self> {
        if value.is_null() {
            return Some(None);
        }
        let text = |key: &str| value.get(key)?.as_str().map(str::to_owned);
        Some(Some(Certificate {
            subject: text("subject")?,
            issuer: text("issuer")?,
            names: TraceValue::read(value.get("names")?)?,
            not_before_ms: value.get("not-before-ms")?.as_f64()?,
            not_after_ms: value.get("not-after-ms")?.as_f64()?,
            days_left: i32::try_from(value.get("days-left")?.as_i64()?).ok()?,
            sha256: text("sha256")?,
            der: TraceBytes::read(value.get("der")?)?.0,
        }))
    }
}

impl TraceValue for Content {
    fn write(&self) -> Value {
        json!({"bytes": TraceBytes(self.bytes.clone()).write(), "stamp": self.stamp})
    }

    fn read(value: &Value) -> Option<Self> {
        let stamp = value.get("stamp")?.as_str()?.to_owned();
        Some(Self { bytes: TraceBytes::read(value.get("bytes")?)?.0, stamp })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn round_trip<T: TraceValue>(value: &T) -> Value {
        let written = value.write();
        T::read(&written).map(|read| read.write()).filter(|rewritten| *rewritten == written).unwrap()
    }

    #[test]
    fn values_round_trip() {
        assert_eq!(round_trip(&TraceBytes(b"PING\r\n".to_vec())), json!("PING\r\n"));
        assert_eq!(round_trip(&TraceBytes(vec![0, 255])), json!({"base64": "AP8="}));
        assert_eq!(round_trip(&Ok::<_, DialError>(7_u32)), json!({"ok": 7}));
        assert_eq!(round_trip(&Err::<u32, _>(DialError::TimedOut)), json!({"error": "timed-out"}));
        assert_eq!(round_trip(&Err::<(), _>(FetchError::Tls("no".into()))), json!({"error": {"tls": "no"}}));
        assert_eq!(round_trip(&Ok::<_, FileError>(())), json!({"ok": true}));
        assert_eq!(round_trip(&Ok::<_, dial::SecureError>(Some("h2".to_owned()))), json!({"ok": "h2"}));
        assert_eq!(round_trip(&Ok::<_, dial::SecureError>(None::<String>)), json!({"ok": Value::Null}));
        let problem = Problem { key: "tls-ca".into(), message: "holds no certificate".into() };
        let problem = fetch::SecureError::Settings(problem);
        assert_eq!(round_trip(&Err::<u32, _>(problem))["error"]["settings"]["key"], "tls-ca");
        let refused = fetch::SecureError::Failed(FetchError::Refused);
        assert_eq!(round_trip(&Err::<u32, _>(refused)), json!({"error": "refused"}));
        round_trip(&Response {
            status: 200,
            headers: vec![("a".into(), "b".into())],
            body: vec![1],
            cut: false,
        });
        round_trip(&Content { bytes: b"x".to_vec(), stamp: "s".into() });
        let addresses = vec!["10.0.0.1".into()];
        let service = Service { target: "a".into(), port: 1, priority: 2, weight: 3, addresses };
        round_trip(&Ok::<_, NameError>(vec![service]));
        round_trip(&Err::<Vec<String>, _>(NameError::Other("no".into())));
        round_trip(&Column { values: vec!["a".into()], codes: vec![0, 1] });
    }

    #[test]
    fn invalid_values_are_rejected() {
        assert!(Result::<u32, DialError>::read(&json!({"error": "nonsense"})).is_none());
        assert!(Result::<u32, DialError>::read(&json!({"ok": "text"})).is_none());
        assert!(Result::<u32, DialError>::read(&json!({})).is_none());
        assert!(TraceBytes::read(&json!({"base64": "?"})).is_none());
    }
}
