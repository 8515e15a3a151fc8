use super::*;

const FOREVER: Millis = Millis(u64::MAX);

fn names(groups: &str) -> Vec<String> {
    groups.split_whitespace().map(Into::into).collect()
}

fn token(second: u64, groups: &str) -> Identity {
    Identity {
        account: "ldap:dana".into(),
        id: Some("1".into()),
        aliases: Vec::new(),
        groups: names(groups),
        verified: Millis::from_secs(second),
        has_refresh_token: false,
    }
}

fn using(token: &Identity) -> OpenLogins {
    let mut logins = OpenLogins::default();
    logins.watch_used(token, FOREVER);
    logins
}

#[track_caller]
fn due(logins: &OpenLogins, second: u64) -> DueCheck {
    logins.due(Millis::from_secs(second)).pop().expect("a check is due")
}

fn is_due(logins: &OpenLogins, second: u64) -> bool {
    !logins.due(Millis::from_secs(second)).is_empty()
}

#[track_caller]
fn check(logins: &mut OpenLogins, second: u64, groups: &str) -> bool {
    logins.record_groups(&due(logins, second), Millis::from_secs(second), names(groups))
}

/// Stores the unsaved groups, and returns the row.
fn save(logins: &mut OpenLogins) -> Option<Membership> {
    let UnsavedResult::Groups(membership) = logins.unsaved().pop()? else { panic!("a dismissal") };
    logins.insert_row(membership.clone());
    Some(membership)
}

#[test]
fn a_person_is_checked_every_five_minutes_and_only_changes_are_stored() {
    let token = token(0, "dev ops");
    let mut logins = using(&token);
    assert!(save(&mut logins).is_some() && !is_due(&logins, 299));
    assert!(!check(&mut logins, 300, "dev ops"));
    assert!(save(&mut logins).is_none() && !is_due(&logins, 599));
    assert!(check(&mut logins, 600, "dev sales"));
    assert_eq!(logins.groups_of(&token), ["dev", "sales"]);
    assert!(matches!(&logins.unsaved()[..], [UnsavedResult::Groups(row)] if row.groups == ["dev", "sales"]));
    assert!(save(&mut logins).is_some() && save(&mut logins).is_none());
}

#[test]
fn an_idle_token_is_outdated_before_its_next_use() {
    let mut logins = OpenLogins::default();
    logins.watch_recorded(&KnownLogin { id: "1".into(), until: FOREVER, ..KnownLogin::default() });
    check(&mut logins, 300, "dev");
    let idle = token(0, "dev ops");
    assert!(!logins.watch_used(&idle, FOREVER));
    assert_eq!(logins.groups_of(&idle), ["dev"]);
}

#[test]
fn a_group_that_came_and_went_between_two_rows_is_lost_at_every_member() {
    let mut logins = using(&token(0, "dev"));
    let first = save(&mut logins).unwrap();
    let between = token(100, "dev ops");
    assert!(logins.watch_used(&between, FOREVER));
    check(&mut logins, 300, "dev");
    let second = save(&mut logins).unwrap();
    assert!(logins.obsolete_rows(&second, Millis(0)).eq([&first]));

    let mut restarted = OpenLogins::default();
    restarted.insert_row(second);
    restarted.watch_used(&between, FOREVER);
    assert_eq!(restarted.groups_of(&between), ["dev"]);
    assert_eq!(restarted.unsaved(), []);
}

#[test]
fn a_login_during_a_check_is_the_later_result() {
    let mut logins = using(&token(0, "dev"));
    let running = due(&logins, 300);
    let later = token(301, "ops");
    logins.watch_used(&later, FOREVER);
    assert!(!logins.record_groups(&running, Millis::from_secs(300), names("dev")));
    assert_eq!(logins.groups_of(&token(0, "dev")), ["ops"]);
}

#[test]
fn a_token_from_a_wrong_date_is_checked_too() {
    let future = token(1_000_000, "dev ops");
    let mut logins = using(&future);
    check(&mut logins, 10, "dev");
    assert_eq!(logins.groups_of(&future), ["dev"]);
}

#[test]
fn a_failed_check_keeps_the_groups_and_is_repeated_sooner() {
    let token = token(0, "dev");
    let mut logins = using(&token);
    logins.record_failure(&due(&logins, 300), Millis::from_secs(300), "no answer".into());
    assert_eq!(logins.groups_of(&token), ["dev"]);
    assert!(logins.failures().eq([("ldap:dana", "no answer")]) && !is_due(&logins, 329));
    check(&mut logins, 330, "dev");
    assert_eq!(logins.failures().count(), 0);
}

#[test]
fn a_dismissal_ends_the_checks_and_is_kept_until_it_is_stored() {
    let mut logins = OpenLogins::default();
    logins.watch_used(&token(0, "dev"), Millis::from_secs(400));
    let at = Millis::from_secs(300);
    let dismissal = Dismissal { id: "1".into(), account: "ldap:dana".into(), at, reason: "is gone" };
    logins.record_dismissal(&due(&logins, 300), dismissal.clone());
    assert!(!is_due(&logins, 900) && !logins.expire(Millis::from_secs(900)));
    assert_eq!(logins.unsaved(), [UnsavedResult::Dismissal(dismissal.clone())]);
    logins.mark_saved(&dismissal);
    assert_eq!(save(&mut logins).map(|row| row.groups), Some(Vec::new()));
    assert!(logins.expire(Millis::from_secs(900)));
}
