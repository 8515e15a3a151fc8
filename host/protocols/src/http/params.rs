//! Parameters: query string first, then form body, for every method.

use super::error::ApiError;
use memchr::{memchr_iter, memchr2};
use muster_core::base::ids::trimmed;
use std::borrow::Cow;
use std::str::FromStr;

/// The parameters of one request, borrowed from it unless they had to be decoded.
///
/// A list rather than a map: requests carry about ten, and most handlers read all of them.
#[derive(Debug, Default)]
pub struct Params<'a>(Vec<(Cow<'a, str>, Cow<'a, str>)>);

/// Maximum number of parameters per request. Source: `maxParameterCount` of Nacos's servlet container.
pub const MAX_PARAMS: usize = 1_000;

impl FromIterator<(String, String)> for Params<'_> {
    fn from_iter<T: IntoIterator<Item = (String, String)>>(pairs: T) -> Self {
        Self(pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect())
    }
}

impl<'a> Params<'a> {
    /// Parses the query string and a form body. Query values come first.
    ///
    /// # Errors
    /// Returns 400 for invalid UTF-8 or too many parameters.
    pub fn parse(query: Option<&'a str>, form: &'a [u8]) -> Result<Self, ApiError> {
        let query = query.unwrap_or_default();
        if query.is_empty() && form.is_empty() {
            return Ok(Self::default());
        }
        let mut pairs = Vec::with_capacity(16);
        split(query, &mut pairs)?;
        if !form.is_empty() {
            split(std::str::from_utf8(form).map_err(|_| not_utf8(form))?, &mut pairs)?;
        }
        Ok(Self(pairs))
    }

    /// Appends `more` to these parameters.
    pub fn chain(mut self, more: Self) -> Self {
        if self.0.is_empty() {
            return more;
        }
        self.0.extend(more.0);
        self
    }

    /// Checks all parameters against the declared `charset`. `None` means UTF-8.
    ///
    /// # Errors
    /// See [`check_charset`].
    #[inline]
    pub fn check_charset(&self, charset: Option<&str>) -> Result<(), ApiError> {
        if charset.is_none() {
            return Ok(());
        }
        self.0.iter().try_for_each(|(name, value)| check_charset(name, value, charset))
    }

    /// Returns all pairs, with trimmed values.
    pub fn pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_ref(), trimmed(value)))
    }

    /// Returns all pairs, untrimmed.
    pub(super) fn raw_pairs(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_ref(), value.as_ref()))
    }

    /// Returns the first value of `name`, trimmed, unless it is blank.
    #[inline]
    pub fn get(&self, name: &str) -> Option<&str> {
        self.raw(name).map(trimmed).filter(|value| !value.is_empty())
    }

    /// Returns the first value of `name`, untrimmed.
    #[inline] // Inlining turns the comparison with a constant name into a few integer comparisons.
    pub fn raw(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(key, _)| key == name)?;
        Some(&**value)
    }

    /// Returns the first non-blank value of `name`, untrimmed, ignoring the case of the name (A015).
    pub fn credential(&self, name: &str) -> Option<&str> {
        let mut found = self.0.iter().filter(|(key, _)| key.eq_ignore_ascii_case(name));
        found.find(|(_, value)| !value.trim().is_empty()).map(|(_, value)| &**value)
    }

    /// Returns the value of the first of `names` that has one.
    pub fn get_any(&self, names: &[&str]) -> Option<&str> {
        names.iter().find_map(|name| self.get(name))
    }

    /// Returns the value of `name`, or `default`.
    #[inline]
    pub fn or<'s>(&'s self, name: &str, default: &'s str) -> &'s str {
        self.get(name).unwrap_or(default)
    }

    /// Returns the value of a required parameter.
    ///
    /// # Errors
    /// Returns [`ApiError::missing`] if it is absent or blank.
    #[inline]
    pub fn required(&self, name: &'static str) -> Result<&str, ApiError> {
        self.get(name).ok_or_else(|| ApiError::missing(name))
    }

    /// Parses an optional number.
    ///
    /// # Errors
    /// Returns [`ApiError::not_a_number`] if it is invalid.
    #[inline]
    pub fn number<T: FromStr>(&self, name: &str) -> Result<Option<T>, ApiError> {
        self.get(name).map(|text| parse(text)).transpose()
    }

    /// Parses a required number.
    ///
    /// # Errors
    /// Returns [`ApiError::missing`] or [`ApiError::not_a_number`].
    pub fn required_number<T: FromStr>(&self, name: &'static str) -> Result<T, ApiError> {
        let text = self.get(name).ok_or_else(|| ApiError::missing_kind(name, "Integer", false))?;
        parse(text)
    }

    /// Parses an optional boolean.
    ///
    /// # Errors
    /// Returns 400 if the value is invalid in `syntax`.
    pub fn flag(&self, name: &str, syntax: BoolSyntax) -> Result<Option<bool>, ApiError> {
        self.get(name).map(|text| syntax.parse(text)).transpose()
    }
}

/// Checks a parameter against the declared charset. Parameters are always decoded as UTF-8, so other charsets
/// are accepted only for ASCII.
///
/// # Errors
/// Returns 400 for non-ASCII text if `charset` is not UTF-8.
pub fn check_charset(name: &str, value: &str, charset: Option<&str>) -> Result<(), ApiError> {
    let is_utf8 =
        |charset: &str| ["", "utf-8", "utf8"].iter().any(|known| charset.eq_ignore_ascii_case(known));
    let is_ascii = name.is_ascii() && value.is_ascii();
    match charset {
        Some(charset) if !is_ascii && !is_utf8(charset) => Err(ApiError::other_charset(name, charset)),
        _ => Ok(()),
    }
}

fn split<'a>(text: &'a str, pairs: &mut Vec<(Cow<'a, str>, Cow<'a, str>)>) -> Result<(), ApiError> {
    // One search skips all pairs without escapes, which are the majority.
    let next_encoded = |from: usize| memchr2(b'%', b'+', &text.as_bytes()[from..]).map(|at| from + at);
    let mut start = 0;
    let mut encoded = next_encoded(0);
    for end in memchr_iter(b'&', text.as_bytes()).chain([text.len()]) {
        let piece = &text[start..end];
        start = end + 1;
        if piece.is_empty() {
            continue;
        }
        let (name, value) = split_at_byte(piece, b'=');
        let (name, value) = if encoded.is_some_and(|at| at < end) {
            let is_in_name = encoded.is_some_and(|at| at < end - value.len());
            encoded = next_encoded(end);
            let name =
                if is_in_name { decode(name).ok_or_else(|| ApiError::not_utf8(name))? } else { name.into() };
            let value = decode(value).ok_or_else(|| ApiError::not_utf8(&name))?;
            (name, value)
        } else {
            (name.into(), value.into())
        };
        if pairs.len() == MAX_PARAMS {
            return Err(ApiError::too_many_params(MAX_PARAMS));
        }
        pairs.push((name, value));
    }
    Ok(())
}

/// Splits at the first `at`. The pieces are so short that a string search would spend longer on setup.
fn split_at_byte(text: &str, at: u8) -> (&str, &str) {
    let end = text.bytes().position(|byte| byte == at);
    end.map_or((text, ""), |end| (&text[..end], &text[end + 1..]))
}

/// Returns an error naming the parameter that is not UTF-8.
fn not_utf8(text: &[u8]) -> ApiError {
    let mut pieces = text.split(|byte| *byte == b'&');
    let piece = pieces.find(|piece| std::str::from_utf8(piece).is_err()).unwrap_or_default();
    let name = piece.split(|byte| *byte == b'=').next().unwrap_or_default();
    ApiError::not_utf8(&String::from_utf8_lossy(name))
}

/// Percent-decodes `text`, or returns `None` if the result is not UTF-8. Unlike the library, it copies whole
/// runs between escapes: every grouped name has two escapes, and content can have 100,000 characters.
fn decode(text: &str) -> Option<Cow<'_, str>> {
    let digit = |byte: &u8| u8::try_from(char::from(*byte).to_digit(16)?).ok();
    let mut rest = text.as_bytes();
    let mut decoded = Vec::with_capacity(text.len());
    while let Some((first, after)) = rest.split_first() {
        let length = match (first, after) {
            (b'+', _) => {
                decoded.push(b' ');
                1
            }
            (b'%', [high, low, ..]) if high.is_ascii_hexdigit() && low.is_ascii_hexdigit() => {
                decoded.push(digit(high)? << 4 | digit(low)?);
                3
            }
            _ => {
                let plain = 1 + memchr2(b'%', b'+', after).unwrap_or(after.len());
                decoded.extend_from_slice(&rest[..plain]);
                plain
            }
        };
        rest = &rest[length..];
    }
    String::from_utf8(decoded).ok().map(Cow::Owned)
}

fn parse<T: FromStr>(text: &str) -> Result<T, ApiError> {
    text.parse().map_err(|_| ApiError::not_a_number(text))
}

/// Accepted spellings of booleans.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BoolSyntax {
    /// v1: `true t yes y on` in any case are true, everything else is false. Source: Nacos `ConvertUtils`.
    Loose,
    /// v2 and v3: `true on yes 1`, `false off no 0`, all else is an error. Source: Spring's data binder.
    Strict,
}

impl BoolSyntax {
    /// Parses a boolean.
    ///
    /// # Errors
    /// Returns 400 if `text` is invalid in this syntax.
    pub fn parse(self, text: &str) -> Result<bool, ApiError> {
        let is_any_of = |words: &[&str]| words.iter().any(|word| text.eq_ignore_ascii_case(word));
        match self {
            Self::Loose => Ok(is_any_of(&["true", "t", "yes", "y", "on"])),
            Self::Strict if is_any_of(&["true", "on", "yes", "1"]) => Ok(true),
            Self::Strict if is_any_of(&["false", "off", "no", "0"]) => Ok(false),
            Self::Strict => Err(ApiError::illegal(format!("Invalid boolean value [{text}]"))),
        }
    }
}

/// Returns whether `text` is `true`, ignoring case. Source: Java `Boolean.parseBoolean`.
pub fn is_true(text: &str) -> bool {
    text.eq_ignore_ascii_case("true")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn n056_query_and_form_are_merged_with_the_query_first() {
        let params = Params::parse(Some("a=1&b=%20x+y%20"), b"a=2&c=3").unwrap();
        assert_eq!((params.get("a"), params.get("b"), params.get("c")), (Some("1"), Some("x y"), Some("3")));
    }

    #[test]
    fn plain_and_encoded_pairs_are_decoded() {
        for text in ["a=1&b=2", "a=%31&b", "&&=x&a==&%61=+", "a=\u{e9}&b=%C3%A9&c=%2B%zz%", "a;b=1&c=d=e%3Df"]
        {
            let expected: Vec<_> = form_urlencoded::parse(text.as_bytes()).collect();
            assert_eq!(Params::parse(Some(text), b"").unwrap().0, expected, "{text}");
            assert_eq!(Params::parse(None, text.as_bytes()).unwrap().0, expected, "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn any_query_decodes_like_form_urlencoded(text in "([a=&+ \u{e9}]|%2B|%26|%C3%A9|%c3%a9|%25|%z|%2z){0,60}(%|%2)?") {
            let expected: Vec<_> = form_urlencoded::parse(text.as_bytes()).collect();
            let params = Params::parse(Some(&text), b"").unwrap();
            assert!(params.pairs().eq(expected.iter().map(|(name, value)| (&**name, value.trim()))));
            assert_eq!(params.0, expected);
        }
    }

    #[test]
    fn ascii_is_accepted_in_any_charset() {
        let (plain, text) =
            (Params::parse(Some("a=b"), b"").unwrap(), Params::parse(Some("a=%C3%A9"), b"").unwrap());
        for charset in [None, Some("UTF-8"), Some("utf8"), Some("")] {
            assert_eq!(
                (plain.check_charset(charset), text.check_charset(charset)),
                (Ok(()), Ok(())),
                "{charset:?}"
            );
        }
        for charset in [Some("GBK"), Some("no-such")] {
            assert_eq!(plain.check_charset(charset), Ok(()));
            assert!(
                text.check_charset(charset)
                    .unwrap_err()
                    .text()
                    .starts_with("Param 'a' has non-ASCII characters")
            );
        }
    }

    #[test]
    fn non_utf8_parameter_is_rejected_by_name() {
        let error_of = |query, form| Params::parse(query, form).unwrap_err().text().into_owned();
        let expected = "Param 'owner' is not UTF-8 text: send it in UTF-8.";
        assert_eq!(error_of(None, b"a=1&owner=\xD5\xC5\xC8\xFD"), expected);
        assert_eq!(error_of(Some("a=1&owner=%D5%C5"), b""), expected);
        assert!(error_of(None, b"\xD5\xC5=1").starts_with("Param '\u{fffd}"));
        assert!(error_of(Some(&"a&".repeat(MAX_PARAMS + 1)), b"").contains("more than 1000 parameters"));
    }

    #[test]
    fn blank_value_is_treated_as_absent() {
        let params = Params::parse(Some("a=&b=%20"), b"").unwrap();
        assert_eq!((params.get("a"), params.get("b"), params.or("a", "d")), (None, None, "d"));
        assert_eq!(params.required("b"), Err(ApiError::missing("b")));
    }

    #[test]
    fn n057_booleans_are_loose_in_v1_and_strict_in_v2() {
        let params = Params::parse(Some("a=False&b=T&c=perhaps&d=1"), b"").unwrap();
        let loose = |name| params.flag(name, BoolSyntax::Loose).unwrap();
        assert_eq!(
            ["a", "b", "c", "d", "e"].map(loose),
            [Some(false), Some(true), Some(false), Some(false), None]
        );
        assert_eq!(params.flag("d", BoolSyntax::Strict), Ok(Some(true)));
        assert!(params.flag("c", BoolSyntax::Strict).is_err());
    }

    #[test]
    fn invalid_number_uses_the_java_message() {
        let params = Params::parse(Some("n=ten"), b"").unwrap();
        assert_eq!(params.number::<u16>("n").unwrap_err().text(), "For input string: \"ten\"");
    }
}
