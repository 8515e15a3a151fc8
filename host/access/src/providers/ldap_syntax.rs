//! LDAP's filters, distinguished names and binary values.

use ldap3::ldap_escape;

/// Replaces `{name}` and `{dn}` in a filter with escaped values, which are not searched for
/// placeholders in turn.
pub(super) fn fill(filter: &str, name: &str, dn: &str) -> String {
    let parts = filter.split("{name}").map(|part| part.replace("{dn}", &ldap_escape(dn)));
    parts.collect::<Vec<_>>().join(&ldap_escape(name))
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
    let bytes: Vec<_> = domain.iter().chain(&rid.to_le_bytes()).map(|byte| format!("\\{byte:02x}")).collect();
    Some(format!("(objectSid={})", bytes.concat()))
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

/// Formats an `objectGUID` as Active Directory's tools do.
pub(super) fn format_guid(bytes: &[u8]) -> Option<String> {
    let &[a, b, c, d, e, f, g, h, i, j, ref rest @ ..] = <&[u8; 16]>::try_from(bytes).ok()?;
    let parts: [&[u8]; 5] = [&[d, c, b, a], &[f, e], &[h, g], &[i, j], rest];
    Some(parts.map(hex::encode).join("-"))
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
