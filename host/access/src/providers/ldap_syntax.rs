//! LDAP's filters, distinguished names and binary values.

use jiff::Timestamp;
use ldap3::ldap_escape;
use muster_core::Millis;

/// Replaces `{name}` and `{dn}` in a filter with escaped values, which are not searched for
/// placeholders in turn.
pub(super) fn fill(filter: &str, name: &str, dn: &str) -> String {
    let parts = filter.split("{name}").map(|part| part.replace("{dn}", &ldap_escape(dn)));
    parts.collect::<Vec<_>>().join(&ldap_escape(name))
}

/// Returns the filter for the people whom `user_filter` finds under one of `names`.
pub(super) fn any_name(user_filter: &str, names: &[&str]) -> String {
    let filters: String = names.iter().map(|name| enclose(&fill(user_filter, name, ""))).collect();
    format!("(|{filters})")
}

/// Returns the filter for the person with the UUID `id`, if `user_filter` finds them under any name.
/// Their former `names` serve where it allows no wildcard. Returns `None` for another kind of identifier.
pub(super) fn by_uuid(user_filter: &str, id: &str, names: &[&str]) -> Option<String> {
    let guid = escape_bytes(&swap_guid(hex::decode(id.replace('-', "")).ok()?.try_into().ok()?));
    let anyone = enclose(&user_filter.replace("{name}", "*"));
    let anyone = if ldap3::parse_filter(&anyone).is_ok() { anyone.as_str() } else { "" };
    Some(format!("(&(|(entryUUID={id})(objectGUID={guid}))(|{anyone}{}))", any_name(user_filter, names)))
}

fn escape_bytes(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("\\{byte:02x}")).collect()
}

/// Adds the outer parentheses, which a setting may omit.
pub(super) fn enclose(filter: &str) -> String {
    if filter.starts_with('(') { filter.into() } else { format!("({filter})") }
}

/// Turns the filter for one person's groups into a filter for all groups.
/// The classes find those that are empty.
pub(super) fn any_group(group_filter: &str) -> String {
    let widen = |part: &str| match part.split_once(')') {
        Some((item, rest)) if item.contains("{dn}") || item.contains("{name}") => {
            let attribute = item.split([':', '=']).next().unwrap_or_default();
            let class = if attribute.eq_ignore_ascii_case("memberUid") { "posixGroup" } else { "group" };
            format!("|({attribute}=*)(objectClass={class})){rest}")
        }
        _ => part.to_owned(),
    };
    enclose(group_filter).split('(').map(widen).collect::<Vec<_>>().join("(")
}

/// Returns the filter for the group `rid` in the domain of `sid`.
/// Active Directory lists no members of a primary group.
pub(super) fn primary_group(sid: &[u8], rid: u32) -> Option<String> {
    let (domain, _) = sid.split_last_chunk::<4>()?;
    Some(format!("(objectSid={}{})", escape_bytes(domain), escape_bytes(&rid.to_le_bytes())))
}

/// Returns a form of a group's DN in which case and the spaces around its parts do not count, or `None` for
/// a short name.
pub fn normalize_dn(name: &str) -> Option<String> {
    let name = name.to_lowercase().replace(r"\\", r"\5c").replace(r"\,", r"\2c").replace(r"\ ", r"\20");
    let part =
        |part: &str| part.split_once('=').map(|(key, value)| format!("{}={}", key.trim(), value.trim()));
    let parts = name.split(',').map(part).collect::<Option<Vec<_>>>()?;
    (parts.len() > 1).then(|| parts.join(","))
}

/// Converts between the byte orders of an `objectGUID` and of its text.
const fn swap_guid([a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p]: [u8; 16]) -> [u8; 16] {
    [d, c, b, a, f, e, h, g, i, j, k, l, m, n, o, p]
}

/// Formats an `objectGUID` as Active Directory's tools do.
pub(super) fn format_guid(bytes: &[u8]) -> Option<String> {
    let bytes = swap_guid(bytes.try_into().ok()?);
    Some([0..4, 4..6, 6..8, 8..10, 10..16].map(|part| hex::encode(&bytes[part])).join("-"))
}

/// The attributes that can disable an account or end it, for [`disables`].
pub(super) const LOCK_ATTRIBUTES: [&str; 7] = [
    "userAccountControl",
    "pwdAccountLockedTime",
    "nsAccountLock",
    "msDS-UserAccountDisabled",
    "accountExpires",
    "pwdEndTime",
    "krbPrincipalExpiration",
];

/// Returns whether a value says that an administrator has disabled the account, or that it has expired by
/// `date`. A lockout after wrong passwords does not, because anyone can cause one.
pub(super) fn disables(attribute: &str, value: &str, date: Millis) -> bool {
    /// Source: Active Directory's `ADS_UF_ACCOUNTDISABLE`.
    const ACCOUNT_DISABLE: i64 = 2;
    /// The milliseconds from the year 1601 to the Unix epoch.
    const WINDOWS_EPOCH: u64 = 11_644_473_600_000;
    match attribute {
        "userAccountControl" => value.parse::<i64>().is_ok_and(|flags| flags & ACCOUNT_DISABLE != 0),
        // The year 0 marks a permanent lock (draft-behera-ldap-password-policy, 5.3.3).
        "pwdAccountLockedTime" => value.starts_with("00000101"),
        "nsAccountLock" | "msDS-UserAccountDisabled" => value.eq_ignore_ascii_case("true"),
        // It counts units of 100 ns. Both 0 and the largest value mean never.
        "accountExpires" => {
            value.parse::<u64>().is_ok_and(|end| end != 0 && end / 10_000 <= date.0 + WINDOWS_EPOCH)
        }
        "pwdEndTime" | "krbPrincipalExpiration" => {
            generalized_time(value).is_some_and(|end| i128::from(end.as_millisecond()) <= date.0.into())
        }
        _ => false,
    }
}

/// Parses a Generalized Time (RFC 4517, 3.3.13) without its fraction. Minutes and seconds are optional.
fn generalized_time(text: &str) -> Option<Timestamp> {
    let (time, zone) = text.split_at(text.find(['Z', '+', '-'])?);
    let digits = time.split(['.', ',']).next()?;
    let zone = if zone == "Z" { "+0000" } else { zone };
    Timestamp::strptime("%Y%m%d%H%M%S%z", format!("{digits:0<14}{zone:0<5}")).ok()
}

/// Returns whether a password policy response has the error `changeAfterReset`
/// (draft-behera-ldap-password-policy, 6.2).
pub(super) fn is_reset(response: &[u8]) -> bool {
    let error = match response {
        [0x30, _, 0xa0, warning_bytes, rest @ ..] => rest.get(usize::from(*warning_bytes)..),
        _ => response.get(2..),
    };
    matches!(error, Some([0x81, 1, 2]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_cannot_change_a_filter() {
        assert_eq!(fill("(uid={name})", "a)(uid=*\\\0", ""), r"(uid=a\29\28uid=\2a\5c\00)");
        assert_eq!(fill("(|(a={dn})(b={name}))", "{dn}", "cn={name}*"), r"(|(a=cn={name}\2a)(b={dn}))");
    }

    #[test]
    fn the_filter_for_all_groups_keeps_the_other_conditions() {
        assert_eq!(any_group("(&(member:1.2:={dn})(ou=a))"), "(&(|(member=*)(objectClass=group))(ou=a))");
        assert_eq!(any_group("memberUid={name}"), "(|(memberUid=*)(objectClass=posixGroup))");
    }

    #[test]
    fn a_person_is_searched_by_either_kind_of_uuid_within_the_user_filter() {
        let id = "03020100-0504-0706-0809-0a0b0c0d0e0f";
        let guid = r"\00\01\02\03\04\05\06\07\08\09\0a\0b\0c\0d\0e\0f";
        let expected = |rest| Some(format!("(&(|(entryUUID={id})(objectGUID={guid})){rest})"));
        assert_eq!(by_uuid("uid={name}", id, &["a*"]), expected(r"(|(uid=*)(|(uid=a\2a)))"));
        assert_eq!(by_uuid("(uid:1.2:={name})", id, &["a"]), expected("(|(|(uid:1.2:=a)))"));
        assert_eq!(by_uuid("uid={name}", "uid=a,dc=example", &["a"]), None);
    }

    #[test]
    fn only_an_administrator_or_an_end_date_disables_an_account() {
        // 2027-01-01 12:00:00 UTC.
        let date = Millis(1_798_804_800_000);
        let values: [(&[&str], &[&str]); 7] = [
            (&["514"], &["528"]),
            (&["000001010000Z"], &["20260105120000Z"]),
            (&["TRUE"], &["false"]),
            (&["TRUE"], &["FALSE"]),
            (&["134432784000000000"], &["134432784010000000", "0", "9223372036854775807"]),
            (
                &["20270101120000Z", "2027010112Z", "20270101200000.5+0800"],
                &["20270101120001Z", "2027010112-01"],
            ),
            (&["202701010000Z"], &["99991231235959Z", "never"]),
        ];
        for (attribute, (ended, valid)) in LOCK_ATTRIBUTES.into_iter().zip(values) {
            assert!(ended.iter().all(|value| disables(attribute, value, date)), "{attribute}");
            assert!(!valid.iter().any(|value| disables(attribute, value, date)), "{attribute}");
        }
    }

    #[test]
    fn only_spellings_of_one_dn_are_equal() {
        assert_eq!(normalize_dn(r"CN=a\, b, OU = Sales").as_deref(), Some(r"cn=a\2c b,ou=sales"));
        assert_ne!(normalize_dn(r"cn=a\,ou=b,dc=c"), normalize_dn("cn=a,ou=b,dc=c"));
        assert_eq!(["dev", "a=b", "Sales, EU"].map(normalize_dn), [None, None, None]);
    }

    #[test]
    fn binary_values_are_decoded() {
        let guid: Vec<u8> = (0..16).collect();
        assert_eq!(format_guid(&guid).as_deref(), Some("03020100-0504-0706-0809-0a0b0c0d0e0f"));
        assert_eq!(primary_group(&[1, 9, 9, 9, 9], 513).as_deref(), Some(r"(objectSid=\01\01\02\00\00)"));
        // The second has only a warning: two more logins are allowed.
        assert!(is_reset(&[0x30, 3, 0x81, 1, 2]) && !is_reset(&[0x30, 5, 0xa0, 3, 0x81, 1, 2]));
    }
}
