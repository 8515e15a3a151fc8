//! Extracts form fields from URL-encoded and multipart bodies, by `Content-Type`.

use super::error::ApiError;
use super::header::header_text;
use super::params::{MAX_PARAMS, check_charset};
use bytes::Bytes;
use futures_util::{FutureExt, stream};
use http::HeaderMap;
use http::header::CONTENT_TYPE;
use multer::Multipart;
use std::convert::Infallible;

/// A parsed `Content-Type`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ContentType<'h> {
    /// `type/subtype` as sent; empty if absent.
    kind: &'h str,
    parameters: &'h str,
}

impl<'h> ContentType<'h> {
    /// Parses the header. A value that is not UTF-8 counts as absent.
    pub(crate) fn from_headers(headers: &'h HeaderMap) -> Self {
        let value = header_text(headers, CONTENT_TYPE).unwrap_or_default();
        let (kind, parameters) = value.split_once(';').unwrap_or((value, ""));
        Self { kind: kind.trim(), parameters }
    }

    fn parameter(self, name: &str) -> Option<&'h str> {
        let mut pairs = self.parameters.split(';').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(name))?;
        Some(value.trim().trim_matches('"'))
    }

    /// Returns the declared charset.
    pub(crate) fn charset(self) -> Option<&'h str> {
        self.parameter("charset")
    }

    /// Returns the type if its body is not searched for parameters.
    pub(crate) fn non_form_type(self) -> Option<&'h str> {
        (!self.is_form() && !self.is_multipart()).then_some(self.kind)
    }

    /// Old clients send forms without the proper content type.
    fn is_form(self) -> bool {
        let has_prefix =
            |start: &str| self.kind.get(..start.len()).is_some_and(|kind| kind.eq_ignore_ascii_case(start));
        self.kind.is_empty() || has_prefix("application/x-www-form-urlencoded") || has_prefix("text/")
    }

    fn is_multipart(self) -> bool {
        self.kind.eq_ignore_ascii_case("multipart/form-data")
    }

    /// Returns the body if it is a URL-encoded form, and an empty slice otherwise.
    pub(crate) fn form(self, body: &[u8]) -> &[u8] {
        // As part of the first name, a byte order mark would silently drop a namespace or a beta rule.
        if self.is_form() { body.strip_prefix("\u{feff}".as_bytes()).unwrap_or(body) } else { &[] }
    }

    /// Parses a `multipart/form-data` body, with one file if `accepts_file`. Other bodies yield no fields.
    ///
    /// # Errors
    /// Returns 400 for a malformed body, an unexpected file, or a field that is not UTF-8.
    pub(crate) fn fields(self, body: &Bytes, accepts_file: bool) -> Result<MultipartForm, ApiError> {
        if !self.is_multipart() || body.is_empty() {
            return Ok(MultipartForm::default());
        }
        let boundary = self.parameter("boundary").filter(|boundary| !boundary.is_empty());
        let boundary = boundary.ok_or_else(|| malformed("its Content-Type names no boundary"))?;
        // The body is fully buffered, so parsing never waits.
        let read = fields(body.clone(), boundary, accepts_file).now_or_never();
        read.unwrap_or_else(|| Err(malformed("it is truncated")))
    }
}

fn malformed(reason: impl std::fmt::Display) -> ApiError {
    ApiError::illegal(format!("the multipart/form-data body is malformed: {reason}"))
}

/// The fields and file of a multipart form.
#[derive(Debug, Default)]
pub(crate) struct MultipartForm {
    pub(crate) fields: Vec<(String, String)>,
    pub(crate) file: Option<Bytes>,
}

async fn fields(body: Bytes, boundary: &str, accepts_file: bool) -> Result<MultipartForm, ApiError> {
    let mut parts = Multipart::new(stream::iter([Ok::<_, Infallible>(body)]), boundary);
    let mut fields = Vec::new();
    let mut file = None;
    while let Some(part) = parts.next_field().await.map_err(malformed)? {
        let name = part.name().ok_or_else(|| malformed("a field has no name in UTF-8"))?.to_owned();
        if part.file_name().is_some() && accepts_file && file.is_none() {
            file = Some(part.bytes().await.map_err(malformed)?);
            continue;
        }
        if part.file_name().is_some() {
            let text = format!("Param '{name}' is sent as a file; send its text as an ordinary field");
            return Err(ApiError::illegal(text));
        }
        if fields.len() == MAX_PARAMS {
            return Err(ApiError::too_many_params(MAX_PARAMS));
        }
        let charset = ContentType::from_headers(part.headers()).charset().map(str::to_owned);
        let bytes = part.bytes().await.map_err(malformed)?;
        let value = String::from_utf8(bytes.into()).map_err(|_| ApiError::not_utf8(&name))?;
        check_charset(&name, &value, charset.as_deref())?;
        fields.push((name, value));
    }
    Ok(MultipartForm { fields, file })
}

#[cfg(test)]
mod tests {
    use super::super::params::Params;
    use super::*;
    use http::HeaderValue;
    use proptest::prelude::*;

    fn headers(kind: &'static str) -> HeaderMap {
        HeaderMap::from_iter([(CONTENT_TYPE, HeaderValue::from_static(kind))])
    }

    #[test]
    fn content_type_ignores_case_and_quotes() {
        let parse = |kind| {
            let headers = headers(kind);
            let kind = ContentType::from_headers(&headers);
            (kind.is_form(), kind.charset().map(str::to_owned))
        };
        assert_eq!(parse("application/x-www-form-urlencoded"), (true, None));
        assert_eq!(parse("Application/X-WWW-Form-Urlencoded ; Charset=\"GBK\""), (true, Some("GBK".into())));
        assert_eq!(parse("text/plain; a=b; charset=utf-8"), (true, Some("utf-8".into())));
        assert_eq!(parse("application/json"), (false, None));
        assert!(ContentType::from_headers(&HeaderMap::new()).is_form());
    }

    fn read(body: &[u8]) -> Result<Vec<(String, String)>, String> {
        let read = fields(Bytes::copy_from_slice(body), "x-1", false).now_or_never().unwrap();
        read.map(|form| form.fields).map_err(|error| error.text().into_owned())
    }

    fn part(name: &str, value: &[u8]) -> Vec<u8> {
        let head = format!("--x-1\r\nContent-Disposition: form-data; name=\"{name}\"\r\n\r\n");
        [head.as_bytes(), value, b"\r\n"].concat()
    }

    #[test]
    fn malformed_form_is_rejected_with_a_reason() {
        let whole = [part("port", b"80"), b"--x-1--\r\n".to_vec()].concat();
        assert_eq!(read(&whole), Ok(vec![("port".into(), "80".into())]));
        for cut in 1..whole.len() - 2 {
            assert!(read(&whole[..cut]).unwrap_err().contains("malformed"), "{cut}");
        }
        let gbk = [part("owner", b"\xD5\xC5"), b"--x-1--".to_vec()].concat();
        assert_eq!(read(&gbk).unwrap_err(), ApiError::not_utf8("owner").text());
        let file = String::from_utf8(whole).unwrap().replace("\"port\"", "\"port\"; filename=\"a.txt\"");
        assert!(read(file.as_bytes()).unwrap_err().starts_with("Param 'port' is sent as a file"));
        let form =
            fields(Bytes::copy_from_slice(file.as_bytes()), "x-1", true).now_or_never().unwrap().unwrap();
        assert_eq!((form.file.as_deref(), form.fields.len()), (Some(&b"80"[..]), 0));
        let many = part("a", b"").repeat(MAX_PARAMS + 1);
        assert!(read(&many).unwrap_err().contains("more than 1000 parameters"));
    }

    #[test]
    fn a_multipart_form_needs_its_boundary() {
        let body = [part("port", b"80"), b"--x-1--".to_vec()].concat().into();
        let parse = |kind| {
            ContentType::from_headers(&headers(kind))
                .fields(&body, false)
                .map(|form| Params::from_iter(form.fields))
        };
        assert_eq!(parse("Multipart/Form-Data; boundary=\"x-1\"").unwrap().get("port"), Some("80"));
        assert!(parse("multipart/form-data").unwrap_err().text().contains("names no boundary"));
        assert_eq!(parse("application/json").unwrap().get("port"), None);
    }

    proptest! {
        #[test]
        fn fields_round_trip(
            pairs in prop::collection::vec(("[a-zA-Z.;= \u{e9}]{1,9}", "[ -~\r\n\u{e9}\u{5f20}]{0,20}"), 0..9),
        ) {
            let mut body: Vec<u8> =
                pairs.iter().flat_map(|(name, value)| part(name, value.as_bytes())).collect();
            body.extend_from_slice(b"--x-1--\r\n");
            prop_assert_eq!(read(&body), Ok(pairs));
        }

        #[test]
        fn arbitrary_bytes_do_not_panic(
            pieces in prop::collection::vec(prop_oneof![
                Just(b"--x-1".to_vec()), Just(b"\r\n".to_vec()), Just(b"--".to_vec()), Just(b"\r\n\r\n".to_vec()),
                Just(b"Content-Disposition: form-data; name=".to_vec()), Just(b"\"a\\\"".to_vec()),
                prop::collection::vec(any::<u8>(), 0..5),
            ], 0..20),
        ) {
            let _ = read(&pieces.concat());
        }
    }
}
