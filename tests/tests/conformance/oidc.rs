//! Logins through an OpenID Connect provider.

use muster_tests::clock::FakeClock;
use muster_tests::login::{UserSession, admin_password, cli, log_in, run_cli, start_with_auth};
use muster_tests::oidc::{Identity, Provider, Signature, parameters};
use muster_tests::process::{Process, wait_for_line};
use muster_tests::secrets::MARKER;
use muster_tests::wait::{ensure, now_ms};
use muster_tests::{Config, Node, Reply, Request, encode, eventually, never};
use serde_json::{Value, json};
use std::io::Write;
use std::time::Duration;

const DEADLINE: Duration = Duration::from_secs(60);
/// The address of a proxy in front of the node. Nothing connects to it.
const CONSOLE: &str = "https://muster.example/tools";
const SESSION: &str = "/nacos/v3/auth/session";

/// A node whose group `dev` may change the namespace `dev`, and its provider.
struct Site {
    node: Node,
    provider: Provider,
}

/// A browser that is on its way back from the provider.
struct Callback {
    url: String,
    cookie: String,
}

/// Returns the `Set-Cookie` header that sets a cookie whose name starts with `prefix`.
fn set_cookie<'r>(reply: &'r Reply, prefix: &str) -> Option<&'r str> {
    let headers = reply.headers.iter().filter(|(name, _)| name == "set-cookie");
    headers.map(|(_, value)| value.as_str()).find(|value| value.starts_with(prefix))
}

#[track_caller]
fn cookie(reply: &Reply, prefix: &str) -> String {
    let cookie = set_cookie(reply, prefix).and_then(|value| value.split(';').next());
    assert!(cookie.is_some(), "no cookie {prefix} in {reply:?}");
    cookie.unwrap_or_default().to_owned()
}

#[track_caller]
fn assert_refused(reply: &Reply, status: u16, message: &str) {
    reply.has(status, message);
    assert_eq!(set_cookie(reply, "muster_session"), None, "{message}");
}

fn dana() -> Identity {
    Identity::new("dana", &["dev", "sales"])
}

impl Site {
    fn start() -> Self {
        Self::with("")
    }

    /// `settings` continue the section `[access.oidc]`.
    fn with(settings: &str) -> Self {
        Self::on(Config::new(), settings)
    }

    fn on(config: Config, settings: &str) -> Self {
        let provider = Provider::start();
        // The harness fails the run if a line has a code, an access token or the client's secret.
        let config = config.env("MUSTER_LOG", "debug").set("log", "access", "true");
        let node = start_with_auth(config.append(&(provider.settings(CONSOLE) + settings)));
        UserSession::admin(&node).grant("developers", "oidc-group:dev", &[("dev:*:*", "rw")]);
        Self { node, provider }
    }

    fn get(&self, url: &str, cookie: &str) -> Reply {
        let path = url.strip_prefix(CONSOLE).expect("an address in the console");
        self.node.send(&Request::new("GET", format!("/nacos{path}")).header("Cookie", cookie))
    }

    fn begin(&self, query: &str) -> Reply {
        self.get(&format!("{CONSOLE}/v3/auth/oidc/login{query}"), "")
    }

    #[track_caller]
    fn authorize(&self, redirect: &Reply, identity: Identity) -> Callback {
        let url =
            self.provider.authorize(redirect.has(302, "").header("location").expect("a location"), identity);
        Callback { url, cookie: cookie(redirect, "muster_oidc") }
    }

    fn finish(&self, callback: &Callback) -> Reply {
        self.get(&callback.url, &callback.cookie)
    }

    #[track_caller]
    fn log_in(&self, identity: Identity) -> Reply {
        self.finish(&self.authorize(&self.begin(""), identity))
    }

    /// Sends a request as the console does after `login`.
    #[track_caller]
    fn send(&self, login: &Reply, method: &str, target: &str) -> Reply {
        let request = Request::new(method, target).header("X-Muster-Console", "1");
        self.node.send(&request.header("Cookie", &cookie(login, "muster_session")))
    }

    #[track_caller]
    fn user(&self, login: &Reply) -> Value {
        self.send(login, "GET", SESSION).data()["user"].clone()
    }
}

#[test]
fn a_person_has_the_roles_of_their_groups_until_logged_out() {
    let site = Site::start();
    assert_eq!(site.node.get(SESSION).data()["oidcLoginUrl"], format!("{CONSOLE}/v3/auth/oidc/login"));
    let redirect = site.begin("?next=%23%2Fconfigs%3Fns%3Ddev");
    let login = site.finish(&site.authorize(&redirect, dana()));
    assert_eq!(login.has(302, "").header("location"), Some(&*format!("{CONSOLE}/#/configs?ns=dev")));
    for (reply, name, same_site) in [(&redirect, "muster_oidc", "Lax"), (&login, "muster_session", "Strict")]
    {
        let header = set_cookie(reply, name).unwrap();
        for attribute in ["Path=/tools", "HttpOnly", "Secure", &format!("SameSite={same_site}")] {
            assert!(header.contains(attribute), "{header}");
        }
    }
    let session = site.send(&login, "GET", SESSION).data();
    assert_eq!(
        json!([session["user"], session["groups"], session["roles"]]),
        json!(["oidc:dana", ["oidc-group:dev"], ["developers"]])
    );

    let config = |namespace| format!("dataId=a&groupName=G&namespaceId={namespace}");
    let publish = |namespace| {
        site.send(&login, "POST", &format!("/nacos/v3/admin/cs/config?content=x&{}", config(namespace)))
    };
    assert_eq!([publish("dev").status, publish("prod").status], [200, 403]);
    let admin = UserSession::admin(&site.node);
    let history =
        admin.data(&format!("/nacos/v3/admin/cs/history/list?pageNo=1&pageSize=9&{}", config("dev")));
    assert_eq!(history["pageItems"][0]["srcUser"], "oidc:dana", "{history}");
    admin.grant("operators", "oidc-group:dev", &[("prod:*:*", "rw")]);
    publish("prod").data();
    for name in ["oidc:dana", "oidc-group:dev"] {
        let reply = admin.send("PUT", &format!("/nacos/v3/auth/user?username={name}&newPassword={MARKER}"));
        reply.has(400, "has no password in Muster");
    }

    let other = site.log_in(Identity::new("lee", &["dev"]));
    run_cli(&site.node, &["access", "logout", "oidc:dana"]);
    assert_eq!(publish("dev").status, 403);
    assert_eq!(site.user(&other), "oidc:lee");
    assert_eq!(site.user(&site.log_in(dana())), "oidc:dana");
    let token = cookie(&login, "muster_session");
    assert!(!site.node.log().contains(token.split_once('=').unwrap().1));
}

#[test]
fn logins_are_listed_audited_and_ended_by_person() {
    let site = Site::start();
    let person = |name: &str, id: &str| Identity::new(name, &["dev"]).claim("sub", id);
    let people = [
        ("lee", "1"),
        ("lee", "1"),
        ("park", "1"),
        ("kim@a.example", "2"),
        ("kim@b.example", "3"),
        ("sam", "4"),
    ];
    let logins = people.map(|(name, id)| site.log_in(person(name, id)));
    let admin = UserSession::admin(&site.node);
    let notes = |user: &str| {
        let entries = admin.data(&format!("/nacos/v3/admin/muster/audit?q=logged&user={user}"));
        Value::from_iter(entries.as_array().unwrap().iter().map(|entry| entry["note"].clone()))
    };
    eventually(DEADLINE, || ensure(notes("oidc:sam") != json!([]), || "not audited yet".into()));
    assert_eq!(notes("oidc:lee"), json!(["logged in with the identifier 1"]));
    let listed = run_cli(&site.node, &["access", "logins", "park"]);
    assert!(listed.contains("oidc:lee") && !listed.contains("oidc:sam"), "{listed}");

    for (name, message, remaining) in [
        ("oidc:nobody", "no login of oidc:nobody is known", 6),
        ("oidc:park", "Logged out oidc:lee (1)", 3),
        ("ldap:kim@a.example", "no login of ldap:kim@a.example is known", 2),
        ("oidc:kim", "Logged out oidc:kim@b.example (3)", 1),
        ("oidc:lee", "no login of oidc:lee is known", 1),
    ] {
        let (status, output) =
            Process::start(&mut cli(&site.node, &["access", "logout", name]), None).finish(DEADLINE);
        assert!(status.success() && output.contains(message), "{output}");
        assert_eq!(logins.iter().filter(|login| !site.user(login).is_null()).count(), remaining, "{name}");
    }
    assert_eq!(admin.send("POST", "/nacos/v3/admin/muster/access/logout?username=oidc:4").data(), "ok");
    assert_eq!(notes("nacos"), json!(["logged out oidc:4, oidc:sam"]));
    assert_eq!(site.user(&logins[5]), Value::Null);
    site.log_in(person("sam", "4"));
    let listed = admin.data("/nacos/v3/admin/muster/access/logins");
    assert_eq!(json!([listed[0]["account"], listed[0]["id"], listed[1]]), json!(["oidc:sam", "4", null]));
    let namesake = site.log_in(person("sam", "5"));
    run_cli(&site.node, &["access", "logout", "oidc:4"]);
    assert_eq!(site.user(&namesake), "oidc:sam");
    assert_eq!(admin.data("/nacos/v3/admin/muster/access/keys"), json!([]));
    assert_eq!(parameters(site.begin("?prompt=true").header("location").unwrap())["prompt"], "login");
}

#[test]
fn nobody_approves_their_own_proposal_under_another_name() {
    let site = Site::with("[[config.approval]]\nnamespace = 'dev'\napprovers = 'developers'\n");
    let release = "/nacos/v3/admin/muster/config/release?dataId=a&groupName=G&namespaceId=dev";
    let id = site.send(&site.log_in(dana()), "POST", &format!("{release}&content=x")).data()["id"].clone();
    let approve = |identity| {
        site.send(&site.log_in(identity), "PUT", &format!("{release}&id={}", id.as_str().unwrap()))
    };
    let namesake = Identity::new("Dana@corp.example", &["dev"]);
    let renamed = |identity: Identity| identity.claim("preferred_username", "renamed");
    for identity in [renamed(dana()), namesake.clone(), renamed(namesake)] {
        approve(identity).has(400, "your own proposal");
    }
    approve(Identity::new("lee", &["dev"])).data();
}

#[test]
fn a_logout_points_out_the_keys_and_proposals_that_remain() {
    let site = Site::start();
    run_cli(&site.node, &["access", "user", "promote", "oidc-group:dev"]);
    let login = site.log_in(dana());
    for target in
        ["access/key?name=ci&permissions=node/*%3Dr", "config/release?dataId=a&groupName=G&content=x"]
    {
        site.send(&login, "POST", &format!("/nacos/v3/admin/muster/{target}")).data();
    }
    assert!(run_cli(&site.node, &["access", "key", "list"]).contains("oidc:dana"));
    let is_marked =
        || run_cli(&site.node, &["config", "proposal", "list"]).contains("oidc:dana (logged out)");
    assert!(!is_marked());
    let (_, output) =
        Process::start(&mut cli(&site.node, &["access", "logout", "oidc:dana"]), None).finish(DEADLINE);
    assert!(output.contains("oidc:dana has created the API key ci"), "{output}");
    assert!(is_marked());
    site.log_in(dana());
    assert!(!is_marked());
}

#[test]
fn a_logout_names_the_local_users_whose_password_the_person_chose() {
    let site = Site::start();
    run_cli(&site.node, &["access", "user", "promote", "oidc-group:dev"]);
    let leaver = site.log_in(dana());
    let colleague = site.log_in(Identity::new("lee", &["dev"]));
    for (login, method, query) in [
        (&leaver, "POST", "created&password=first-password"),
        (&leaver, "POST", "secured&password=first-password"),
        (&colleague, "PUT", "secured&newPassword=second-password"),
        (&leaver, "POST", "removed&password=first-password"),
        (&colleague, "DELETE", "removed"),
        (&colleague, "POST", "unrelated&password=first-password"),
        (&colleague, "POST", "reset&password=first-password"),
        (&leaver, "PUT", "reset&newPassword=second-password"),
    ] {
        site.send(login, method, &format!("/nacos/v3/auth/user?username={query}")).data();
    }
    let (_, output) =
        Process::start(&mut cli(&site.node, &["access", "logout", "oidc:dana"]), None).finish(DEADLINE);
    let warnings = output.split("oidc:dana has created the local user ").skip(1);
    let named: Vec<_> = warnings.filter_map(|rest| rest.split(' ').next()).collect();
    assert_eq!(named, ["reset", "created"], "{output}");
    assert!(!output.contains("does not show"), "{output}");
}

#[test]
fn user_info_may_verify_an_address() {
    let site = Site::with("name-claim = 'email'\n");
    let mut identity = dana().claim("email", "dana@corp.example");
    assert_refused(&site.log_in(identity.clone()), 403, "email_verified");
    identity.user_info = identity.clone().claim("email_verified", true).claims;
    assert_eq!(site.user(&site.log_in(identity)), "oidc:dana@corp.example");
}

#[test]
fn invalid_id_tokens_are_refused() {
    let site = Site::start();
    for (identity, cause) in [
        (dana().claim("iss", "http://127.0.0.1/other"), "wrong issuer"),
        (dana().claim("aud", "grafana"), "wrong audience"),
        (dana().claim("nonce", "of another login"), "wrong nonce"),
        (dana().claim("exp", now_ms() / 1000 - 120), "expired"),
        (Identity { signature: Signature::ForeignKey, ..dana() }, "wrong signature"),
        (Identity { signature: Signature::None, ..dana() }, "unsupported algorithm"),
    ] {
        assert_refused(&site.log_in(identity), 403, &format!("the ID token is invalid: {cause}"));
    }
    for missing in ["iss", "aud", "nonce", "exp"] {
        assert_refused(&site.log_in(dana().claim(missing, Value::Null)), 403, "the ID token is invalid");
    }
    assert_eq!(site.user(&site.log_in(dana().claim("aud", ["muster"]))), "oidc:dana");
    site.provider.rotate_key();
    assert_eq!(site.user(&site.log_in(dana())), "oidc:dana");
}

#[test]
fn a_callback_works_once_and_only_in_the_browser_that_began_the_login() {
    let site = Site::start();
    let [mine, other] = [(); 2].map(|()| site.authorize(&site.begin(""), dana()));
    for cookie in ["", &other.cookie, &format!("{}x", mine.cookie)] {
        assert_refused(&site.get(&mine.url, cookie), 400, "was started in another browser");
    }
    assert_eq!(site.user(&site.finish(&mine)), "oidc:dana");
    assert_refused(&site.finish(&mine), 403, "the provider refused the login");

    let state = encode(&parameters(&other.url)["state"]);
    let denied = format!("{CONSOLE}/v3/auth/oidc/callback?state={state}&error=%3Cb%3Edenied");
    let page = site.get(&denied, &other.cookie);
    assert_refused(&page, 403, "the provider refused the login");
    assert!(!page.body.contains("<b>"), "{}", page.body);

    for next in ["https://other.example/", "//other.example", "../other", "#/\r\nSet-Cookie: a=b"] {
        site.begin(&format!("?next={}", encode(next))).has(400, "next must be a page of the console");
    }
}

#[test]
fn groups_come_from_the_id_token_or_from_user_info() {
    let site = Site::start();
    let without_groups = || dana().claim("groups", Value::Null);
    assert_eq!(site.user(&site.log_in(without_groups())), "oidc:dana");
    let mixed_up = Identity { user_info: Identity::new("lee", &["dev"]).user_info, ..without_groups() };
    assert_refused(&site.log_in(mixed_up), 403, "UserInfo describes another user");
    let overage = without_groups().claim("_claim_names", json!({"groups": "src1"}));
    assert_refused(&site.log_in(overage), 403, "too many groups");
    assert_refused(&site.log_in(Identity::new("kim", &["dev", "dev"])), 403, "grant nothing: oidc-group:dev");
    assert_refused(&site.log_in(Identity::new("kim", &["/sales/dev"])), 403, "has no role in Muster");

    let page = site.log_in(Identity::new("sam", &["sales", "<b>Dev"]));
    for text in ["has no role in Muster", "sales", "&lt;b&gt;Dev", "muster access role assign ROLE"] {
        assert_refused(&page, 403, text);
    }
}

#[test]
fn only_new_logins_need_the_provider() {
    let mut site = Site::start();
    let login = site.log_in(dana());
    let report = run_cli(&site.node, &["access", "test", "oidc"]);
    assert!(report.contains(&format!("{CONSOLE}/v3/auth/oidc/callback")), "{report}");
    let interrupted = site.authorize(&site.begin(""), dana());

    site.provider.set_down(true);
    site.node.stop();
    site.node.start_again();
    assert_eq!(site.user(&login), "oidc:dana");
    assert_eq!(log_in(&site.node, "nacos", &admin_password()).json()["globalAdmin"], true);
    assert_refused(&site.begin(""), 500, "identity provider is unavailable");
    assert_refused(&site.finish(&interrupted), 500, "identity provider is unavailable");
    let output = |arguments: &[&str]| Process::start(&mut cli(&site.node, arguments), None).finish(DEADLINE);
    let (status, report) = output(&["access", "test", "oidc"]);
    assert!(status.code() == Some(1) && report.contains("FAILED  discovery"), "{report}");
    eventually(DEADLINE, || {
        let (_, status) = output(&["status"]);
        ensure(status.contains("the OIDC provider is unavailable"), || status)
    });

    site.provider.set_down(false);
    assert_eq!(site.user(&site.finish(&interrupted)), "oidc:dana");
}

#[test]
fn the_cli_logs_in_with_a_code_that_only_it_can_redeem() {
    let site = Site::start();
    let mut login =
        Process::start_with_input(&mut cli(&site.node, &["login", "--sso"]), site.node.directory());
    let url = wait_for_line(&login.log, CONSOLE, DEADLINE);
    let page = site.finish(&site.authorize(&site.get(&url, ""), dana()));
    assert_eq!(set_cookie(&page, "muster_session"), None);
    let (_, rest) = page.has(200, "").body.split_once(r#"<code id="code">"#).unwrap();
    let (code, _) = rest.split_once('<').unwrap();

    let stolen = format!("code={}&verifier={}", encode(code), "v".repeat(43));
    site.node
        .send(&Request::new("POST", "/nacos/v3/auth/oidc/token").form(stolen))
        .has(403, "the code is wrong");
    let as_token = UserSession { node: &site.node, token: code.to_owned() };
    assert_eq!(as_token.send("GET", "/nacos/v3/admin/muster/access/me").status, 403);

    writeln!(login.input().unwrap(), "{code}").unwrap();
    let (status, output) = login.finish(DEADLINE);
    assert!(status.success() && output.contains("Logged in as oidc:dana"), "{output}");
    let me = run_cli(&site.node, &["access", "whoami"]);
    assert!(
        ["oidc:dana", "groups: oidc-group:dev", "roles: developers"].iter().all(|text| me.contains(text)),
        "{me}"
    );
    assert!(!site.node.log().contains(code));
}

#[test]
fn a_removed_account_loses_its_logins_also_after_a_restart_and_an_outage() {
    let clock = FakeClock::new();
    let mut site = Site::on(clock.apply(Config::new()), "");
    let logins = [dana(), Identity::new("lee", &["dev"])].map(|person| site.log_in(person));
    let users = |site: &Site| logins.each_ref().map(|login| site.user(login));
    let backup =
        |site: &Site| UserSession::admin(&site.node).send("GET", "/nacos/v3/admin/muster/backup").body;
    clock.set_offset(300);
    eventually(DEADLINE, || ensure(site.provider.renewals() == 2, || "no renewal".to_owned()));
    site.provider.set_down(true);
    site.provider.remove(&dana());
    clock.set_offset(600);
    eventually(DEADLINE, || ensure(site.node.log().contains("cannot reach"), || site.node.log()));
    never(Duration::from_secs(3), || {
        ensure(users(&site) == ["oidc:dana", "oidc:lee"], || "logged out".to_owned())
    });
    let stored = backup(&site);
    assert!(stored.contains("logout:refresh:") && !stored.contains(MARKER), "{stored}");

    site.node.kill();
    site.provider.set_down(false);
    site.node.start_again();
    eventually(DEADLINE, || ensure(site.provider.renewals() == 3, || "no renewal".to_owned()));
    eventually(DEADLINE, || {
        ensure(backup(&site).contains("no longer accepted"), || "not audited".to_owned())
    });
    assert_eq!(users(&site), [Value::Null, json!("oidc:lee")]);
}

#[test]
fn an_account_that_was_removed_behind_a_failing_proxy_loses_its_login() {
    let clock = FakeClock::new();
    let site = Site::on(clock.apply(Config::new()), "");
    let login = site.log_in(dana());
    site.provider.set_bad_gateway(true);
    site.provider.remove(&dana());
    clock.set_offset(300);
    eventually(DEADLINE, || ensure(site.node.log().contains("answered 502"), || site.node.log()));
    assert_eq!(site.user(&login), "oidc:dana");
    site.provider.set_bad_gateway(false);
    clock.set_offset(400);
    eventually(DEADLINE, || ensure(site.user(&login).is_null(), || site.node.log()));
}

#[test]
fn an_account_that_was_removed_after_a_lost_response_loses_its_login() {
    let clock = FakeClock::new();
    let mut site = Site::on(clock.apply(Config::new()), "");
    let login = site.log_in(dana());
    site.provider.set_loses_answers(true);
    clock.set_offset(300);
    eventually(DEADLINE, || ensure(site.provider.renewals() == 1, || "no renewal".to_owned()));
    site.node.kill();
    site.provider.set_loses_answers(false);
    site.provider.remove(&dana());
    site.node.start_again();
    eventually(DEADLINE, || ensure(site.user(&login).is_null(), || site.node.log()));
}

#[test]
fn a_login_whose_refresh_token_was_lost_ends() {
    let clock = FakeClock::new();
    let mut site = Site::on(clock.apply(Config::new()), "");
    site.node.stop();
    let earlier = site.node.copy_data();
    site.node.start_again();
    let lost = site.log_in(dana());
    site.node.kill();
    site.node.restore_data(earlier.path());
    site.node.start_again();
    let kept = site.log_in(Identity::new("lee", &["dev"]));
    assert_eq!(site.user(&lost), "oidc:dana");
    clock.set_offset(400);
    eventually(DEADLINE, || ensure(site.user(&lost).is_null(), || site.node.log()));
    assert_eq!(site.user(&kept), "oidc:lee");
}
