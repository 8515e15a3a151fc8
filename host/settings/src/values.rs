//! Parsing and formatting of single values: durations, sizes and addresses.

use super::tree::SettingValue;
use ipnet::IpNet;
use muster_base::secret::Secret;
use muster_base::units::{duration_literal, size_literal};
use std::fmt::Debug;
use std::net::SocketAddr;
use std::num::{NonZeroU32, NonZeroU64, NonZeroUsize};
use std::path::PathBuf;
use std::time::Duration;

/// A value that can be written in a settings file.
pub(super) trait FromSetting: Sized {
    /// Whether the value is a list, which a variable writes as [`SettingValue::into_list`] describes.
    const IS_LIST: bool = false;

    /// Parses the value.
    ///
    /// # Errors
    /// Returns the expected form, to follow "must be".
    fn read(node: &SettingValue) -> Result<Self, String>;
}

/// A value whose range a setting can limit.
pub(super) trait Bounded: FromSetting + PartialOrd + Debug {
    /// Formats the value as it is written in the settings.
    fn show(&self) -> String {
        format!("{self:?}")
    }
}

impl Bounded for u16 {}
impl Bounded for u32 {}
impl Bounded for usize {}
impl Bounded for NonZeroUsize {}

impl Bounded for f64 {
    fn show(&self) -> String {
        self.to_string()
    }
}

/// Returns the default of a count, which is at least 1.
pub(super) fn count(number: usize) -> NonZeroUsize {
    NonZeroUsize::new(number).unwrap_or(NonZeroUsize::MIN)
}

/// A number of bytes, written `64KiB`, `16MiB` or `1GiB`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ByteSize(pub u64);

impl ByteSize {
    /// Returns `count` mebibytes.
    pub const fn mib(count: u64) -> Self {
        Self(count * 1024 * 1024)
    }

    /// Returns the size as a `usize`, saturating.
    pub fn len(self) -> usize {
        usize::try_from(self.0).unwrap_or(usize::MAX)
    }

    /// Returns whether the size is zero.
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }
}

const EXPECTED_DURATION: &str = "a whole number with a unit, such as \"500ms\", \"5s\", \"2m\" or \"1h\"";
const EXPECTED_SIZE: &str = "a whole number with a unit, such as \"64KiB\", \"16MiB\" or \"1GiB\"";

/// Splits `12ms` into (12, "ms").
fn number_and_unit(text: &str) -> Option<(u64, &str)> {
    let text = text.trim();
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(end);
    Some((number.parse().ok()?, unit.trim()))
}

/// Parses a duration such as `500ms`, `5s`, `2m` or `1h`.
pub fn parse_duration(text: &str) -> Option<Duration> {
    let (number, unit) = number_and_unit(text)?;
    let millis = match unit {
        "ms" => 1,
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => return None,
    };
    number.checked_mul(millis).map(Duration::from_millis)
}

impl Bounded for Duration {
    fn show(&self) -> String {
        duration_literal(*self)
    }
}

impl FromSetting for Duration {
    fn read(node: &SettingValue) -> Result<Self, String> {
        node.text().and_then(parse_duration).ok_or_else(|| EXPECTED_DURATION.into())
    }
}

impl FromSetting for ByteSize {
    fn read(node: &SettingValue) -> Result<Self, String> {
        let read = |text: &str| {
            let (number, unit) = number_and_unit(text)?;
            let factor = match unit {
                "B" => 1,
                "KiB" => 1 << 10,
                "MiB" => 1 << 20,
                "GiB" => 1 << 30,
                _ => return None,
            };
            number.checked_mul(factor).map(Self)
        };
        node.text().and_then(read).ok_or_else(|| EXPECTED_SIZE.into())
    }
}

impl Bounded for ByteSize {
    fn show(&self) -> String {
        size_literal(self.0)
    }
}

impl FromSetting for SocketAddr {
    fn read(node: &SettingValue) -> Result<Self, String> {
        let expected = "an IP address with a port, such as \"127.0.0.1:8848\" or \"[::]:8848\"";
        node.text().and_then(|text| text.trim().parse().ok()).ok_or_else(|| expected.into())
    }
}

impl FromSetting for IpNet {
    fn read(node: &SettingValue) -> Result<Self, String> {
        let expected = "a network such as \"10.1.0.0/16\" or \"fd00::/8\"";
        node.text().and_then(|text| text.trim().parse().ok()).ok_or_else(|| expected.into())
    }
}

impl FromSetting for String {
    fn read(node: &SettingValue) -> Result<Self, String> {
        node.text().map(ToOwned::to_owned).ok_or_else(|| "a quoted string".into())
    }
}

impl FromSetting for Secret {
    fn read(node: &SettingValue) -> Result<Self, String> {
        String::read(node).map(|text| Self::new(&text))
    }
}

impl FromSetting for Vec<String> {
    const IS_LIST: bool = true;

    fn read(node: &SettingValue) -> Result<Self, String> {
        node.strings().ok_or_else(|| "a list of quoted strings".into())
    }
}

impl FromSetting for PathBuf {
    fn read(node: &SettingValue) -> Result<Self, String> {
        let path = node.text().filter(|text| !text.trim().is_empty()).map(Self::from);
        path.ok_or_else(|| "a path in quotes".into())
    }
}

impl FromSetting for bool {
    fn read(node: &SettingValue) -> Result<Self, String> {
        node.boolean().ok_or_else(|| "true or false".into())
    }
}

impl FromSetting for f64 {
    fn read(node: &SettingValue) -> Result<Self, String> {
        node.float().filter(|number| number.is_finite()).ok_or_else(|| "a number".into())
    }
}

macro_rules! whole_numbers {
    ($($type:ty: $wanted:literal),*) => {$(
        impl FromSetting for $type {
            fn read(node: &SettingValue) -> Result<Self, String> {
                node.integer().and_then(|number| Self::try_from(number).ok()).ok_or_else(|| $wanted.into())
            }
        }
    )*};
}
whole_numbers!(
    u16: "a whole number from 0 to 65535",
    u32: "a whole number",
    u64: "a whole number",
    usize: "a whole number"
);

macro_rules! counts {
    ($($type:ty),*) => {$(
        impl FromSetting for $type {
            fn read(node: &SettingValue) -> Result<Self, String> {
                let number = node.integer().and_then(|number| number.try_into().ok()).and_then(Self::new);
                number.ok_or_else(|| "a whole number above 0".into())
            }
        }
    )*};
}
counts!(NonZeroU32, NonZeroU64, NonZeroUsize);

/// Implements `FromSetting` for an enum with fixed string values.
macro_rules! words {
    ($type:ty { $($word:literal => $value:path),+ $(,)? }) => {
        impl $crate::values::FromSetting for $type {
            fn read(node: &$crate::tree::SettingValue) -> Result<Self, String> {
                match node.text() {
                    $(Some($word) => Ok($value),)+
                    _ => Err(format!("one of {}", [$(concat!("\"", $word, "\"")),+].join(", "))),
                }
            }
        }
    };
}
pub(super) use words;

#[cfg(test)]
mod tests {
    use super::*;

    fn raw<T: FromSetting>(text: &str) -> Result<T, String> {
        T::read(&SettingValue::Raw(text.to_owned()))
    }

    #[test]
    fn durations_require_a_unit_and_round_trip() {
        for text in ["500ms", "5s", "2m", "1h", "1500ms"] {
            assert_eq!(raw::<Duration>(text).unwrap().show(), text);
        }
        for bad in
            ["5", "5 seconds", "s", "-5s", "1.5s", "", "99999999999999999999s", "18446744073709551615h"]
        {
            assert_eq!(raw::<Duration>(bad).unwrap_err(), EXPECTED_DURATION, "{bad}");
        }
        assert_eq!(Duration::read(&SettingValue::Integer(5)).unwrap_err(), EXPECTED_DURATION);
    }

    #[test]
    fn sizes_require_a_unit_and_round_trip() {
        for text in ["12B", "64KiB", "16MiB"] {
            assert_eq!(raw::<ByteSize>(text).unwrap().show(), text);
        }
        assert_eq!(raw::<ByteSize>("1GiB").unwrap(), ByteSize::mib(1024));
        for bad in ["16", "16MB", "16 mib", "-1B"] {
            assert_eq!(raw::<ByteSize>(bad).unwrap_err(), EXPECTED_SIZE, "{bad}");
        }
    }

    #[test]
    fn environment_values_parse_like_file_values() {
        assert_eq!(raw("true"), Ok(true));
        assert_eq!(raw("0.5"), Ok(0.5));
        assert_eq!(raw("7"), Ok(7_u32));
        assert_eq!(raw("10.1.0.0/16"), Ok("10.1.0.0/16".parse::<IpNet>().unwrap()));
        assert_eq!(raw::<NonZeroU32>("0").unwrap_err(), "a whole number above 0");
        assert_eq!(raw::<u16>("65536").unwrap_err(), "a whole number from 0 to 65535");
    }
}
