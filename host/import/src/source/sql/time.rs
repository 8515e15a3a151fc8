//! Reads the times of a dump, which usually have no time zone.

use crate::source::error::Error;
use jiff::Timestamp;
use jiff::civil::DateTime;
use jiff::tz::{Offset, TimeZone};
use muster_core::base::time::Millis;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct InvalidTime;

/// The time zone in which a dump's times are read.
#[derive(Clone, Debug)]
pub(super) struct Zone {
    zone: TimeZone,
    name: String,
}

impl Zone {
    /// Looks up a name or an offset. `None` is the time zone of this machine.
    pub(super) fn new(name: Option<&str>) -> Result<Self, Error> {
        let Some(name) = name else {
            let zone = TimeZone::system();
            let name =
                format!("this machine's time zone, {}", zone.iana_name().unwrap_or("which has no name"));
            return Ok(Self { zone, name });
        };
        let zone =
            offset(name).map(TimeZone::fixed).or_else(|| TimeZone::get(name).ok()).ok_or_else(|| {
                Error::Options(format!(
                    "unknown time zone {name}; use a name such as Asia/Shanghai, or an offset such as +08:00"
                ))
            })?;
        Ok(Self { zone, name: name.to_owned() })
    }

    /// Parses a date and time. Empty text, MySQL's zero date and times before 1970 give `None`.
    pub(super) fn parse(&self, text: &str) -> Result<Option<Millis>, InvalidTime> {
        let text = text.trim();
        if text.is_empty() || text.starts_with("0000-00-00") {
            return Ok(None);
        }
        let clock = text.find(':').unwrap_or(text.len());
        let end = text[clock..].find(['+', '-', 'Z']).map_or(text.len(), |at| clock + at);
        let (local, fraction) =
            text[..end].trim_end().split_once('.').unwrap_or((text[..end].trim_end(), ""));
        let fields: Result<Vec<i16>, _> = local.split(['-', '/', ' ', 'T', ':']).map(str::parse).collect();
        let mut fields = fields.map_err(|_| InvalidTime)?;
        if !matches!(fields.len(), 3 | 5 | 6)
            || fields[0] < 1000
            || !fraction.bytes().all(|b| b.is_ascii_digit())
        {
            return Err(InvalidTime);
        }
        fields.resize(6, 0);
        let field = |index: usize| i8::try_from(fields[index]).map_err(|_| InvalidTime);
        let millis: i32 = format!("{fraction:0<3.3}").parse().map_err(|_| InvalidTime)?;
        let local = DateTime::new(
            fields[0],
            field(1)?,
            field(2)?,
            field(3)?,
            field(4)?,
            field(5)?,
            millis * 1_000_000,
        )
        .map_err(|_| InvalidTime)?;
        let time = match &text[end..] {
            "" => self.zone.to_timestamp(local),
            suffix => offset(suffix).ok_or(InvalidTime)?.to_timestamp(local),
        };
        Ok(u64::try_from(time.map_err(|_| InvalidTime)?.as_millisecond()).ok().map(Millis))
    }

    /// Explains how `text` is read, or returns `None` if the zone does not matter to it.
    pub(super) fn example(&self, text: &str) -> Option<String> {
        let has_offset = text.split_once(':').is_some_and(|(_, clock)| clock.contains(['+', '-', 'Z']));
        let time = self.parse(text).ok()?.filter(|_| !has_offset)?;
        let time = Timestamp::from_millisecond(time.0.try_into().ok()?).ok()?;
        Some(format!("{text} is read as {time}, in {}", self.name))
    }
}

/// Rewrites a time in one of Oracle's formats, such as `DD-MON-RR HH.MI.SSXFF AM`, so that the
/// year comes first.
pub(super) fn reorder(text: &[u8], format: &[u8]) -> Option<String> {
    const MONTHS: [&str; 12] =
        ["JAN", "FEB", "MAR", "APR", "MAY", "JUN", "JUL", "AUG", "SEP", "OCT", "NOV", "DEC"];
    let fields = |bytes: &[u8]| -> Vec<String> {
        let text = String::from_utf8_lossy(bytes).to_uppercase().replace("SSXFF", "SS.FF");
        text.split(|c: char| !c.is_alphanumeric()).filter(|field| !field.is_empty()).map(Into::into).collect()
    };
    let mut time = [0_u32; 6];
    let mut fraction = String::new();
    let mut is_afternoon = None;
    let names = fields(format);
    let values = fields(text);
    if values.len() > names.len() {
        return None;
    }
    for (name, value) in names.iter().zip(values) {
        let number = value.trim_end_matches('月').parse().ok();
        match name.as_str() {
            "YYYY" | "SYYYY" | "RRRR" => time[0] = number?,
            "YY" | "RR" => time[0] = number.map(|year| if year < 100 { year + 2000 } else { year })?,
            "MM" | "MON" => {
                time[1] = number.or_else(|| Some((1..).zip(MONTHS).find(|(_, name)| *name == value)?.0))?
            }
            "DD" => time[2] = number?,
            "HH" | "HH12" | "HH24" => time[3] = number?,
            "MI" => time[4] = number?,
            "SS" => time[5] = number?,
            "AM" | "PM" => is_afternoon = Some(matches!(value.as_str(), "PM" | "下午")),
            _ if name.starts_with("FF") => fraction = format!(".{value}"),
            _ => return None,
        }
    }
    let [year, month, day, hour, minute, second] = time;
    let hour = is_afternoon.map_or(hour, |is_afternoon| hour % 12 + 12 * u32::from(is_afternoon));
    Some(format!("{year}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}{fraction}"))
}

/// Parses `Z`, `UTC`, `+08`, `+0800` or `+08:00`.
fn offset(text: &str) -> Option<Offset> {
    let (sign, digits) = match text.split_at_checked(1)? {
        ("Z", "") | ("U", "TC") => return Some(Offset::UTC),
        ("+", digits) => (1, digits),
        ("-", digits) => (-1, digits),
        _ => return None,
    };
    let (hours, minutes) =
        digits.split_once(':').or_else(|| digits.split_at_checked(2)).unwrap_or((digits, ""));
    let minutes =
        if minutes.is_empty() { 0 } else { minutes.parse::<u8>().ok().filter(|minutes| *minutes < 60)? };
    Offset::from_seconds(sign * (i32::from(hours.parse::<u8>().ok()?) * 3600 + i32::from(minutes) * 60)).ok()
}
