//! Generated changes: whatever route an edit takes, it gets the answer of its dry run.

use muster_tests::approval::{CHANGE, RELEASE, author_and_approver, post_json, with_rule};
use muster_tests::grpc::SETUP;
use muster_tests::login::{UserSession, start_with_auth};
use muster_tests::{Config, Grpc, Reply, Request, encode};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::io::{Cursor, Write};

const SEED: u64 = 1;
/// The number of times that each kind of edit takes each of its routes.
const ROUNDS: usize = 12;
const SETTINGS: &str =
    "[[validator]]\nplugin = 'json-schema'\nrules = 'SCHEMAS/{data-id}.json'\nmode = 'refuse'\n";

/// The kinds of edits, and the routes that take each besides `change` and `proposal`.
const KINDS: [(&str, &[&str]); 6] = [
    (
        "publish",
        &[
            "/v1/cs/configs",
            "/v2/cs/config",
            "/v3/admin/cs/config",
            "/v3/admin/muster/config",
            "grpc",
            "archive",
            "clone",
        ],
    ),
    ("beta", &["/v1/cs/configs", "/v3/console/cs/config", "/v3/admin/muster/config", "grpc"]),
    ("promote", &["/v3/admin/muster/config/promotion"]),
    ("details", &["/v3/admin/cs/config/metadata"]),
    ("stop", &["/v1/cs/configs", "/v3/admin/cs/config", "/v3/admin/muster/config", "grpc"]),
    (
        "delete",
        &["/v1/cs/configs", "/v2/cs/config", "/v3/admin/cs/config", "/v3/admin/muster/config", "grpc"],
    ),
];

/// A linear congruential generator.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(self.0 >> 40).expect("24 bits") % bound
    }

    fn pick<T: Copy>(&mut self, items: &[T]) -> T {
        items[self.below(items.len())]
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

fn named(edit: &Value) -> String {
    let (group, name) = (text(&edit["groupName"]), encode(text(&edit["dataId"])));
    format!("group={group}&groupName={group}&dataId={name}")
}

fn versions(user: &UserSession<'_>, edit: &Value) -> Value {
    user.data(&format!("/nacos/v3/admin/muster/config?{}", named(edit)))["versions"].take()
}

/// Generates an edit. `G` is under the rule, and `Q` has a quota.
fn generate(random: &mut Random, robot: &UserSession<'_>, kind: &str, route: &str) -> Value {
    let name = random.pick(&["a.yaml", "a.yaml", "a.yaml", "b.yaml", "b.yaml", "c.yaml", "\u{8ba2}.yaml"]);
    let mut edit = json!({"action": kind, "groupName": random.pick(&["G", "G", "Q"]), "dataId": name});
    let large = format!("pool: 1 # {}", "x".repeat(100));
    match kind {
        "publish" | "beta" => {
            edit["action"] = "publish".into();
            edit["content"] = random
                .pick(&["pool: 1", "pool: 2", "pool: 3", "pool: 4", "pool: 500", "pool: [", &large])
                .into();
            edit["type"] = (if route == "clone" { "text" } else { "yaml" }).into();
            if kind == "beta" {
                edit["rule"] = json!({"kind": "tag", "expression": "t"});
            }
        }
        "promote" | "stop" => edit["version"] = "tag_t".into(),
        "details" => edit["description"] = random.pick(&["short", "other", &"long".repeat(40)]).into(),
        _ => {}
    }
    // Mostly, there is something to act on. The name or the quota may refuse that.
    if !["publish", "beta"].contains(&kind) && random.below(5) > 0 {
        let tag = if edit["version"].is_null() { "" } else { "t" };
        robot.send("POST", &format!("/nacos/v3/admin/cs/config?{}&content=pool:+9&tag={tag}", named(&edit)));
    }
    if kind == "promote"
        || (kind != "details" && ["change", "proposal", "/v3/admin/muster/config"].contains(&route))
    {
        let stored = versions(robot, &edit);
        let md5 = |name: &str| {
            let found = stored.as_array().into_iter().flatten().find(|version| version["name"] == name);
            found.map_or("none", |version| text(&version["md5"]))
        };
        let seen = md5(if ["publish", "delete"].contains(&kind) { "" } else { "tag_t" });
        edit["expectedMd5"] =
            (if random.below(6) > 0 { seen } else { "0123456789abcdef0123456789abcdef" }).into();
        edit["expectedFormalMd5"] = md5("").into();
    }
    edit
}

/// Returns the response if it is a refusal.
fn refusal(reply: Reply) -> Option<String> {
    (reply.status != 200 || reply.body.contains("Nothing was imported")).then_some(reply.body)
}

/// Sends `edit` through one of the routes that take a single edit, and returns any refusal.
fn send(
    user: &UserSession<'_>,
    robot: &UserSession<'_>,
    grpc: &Grpc,
    route: &str,
    edit: &Value,
) -> Option<String> {
    let (action, content) = (text(&edit["action"]), text(&edit["content"]));
    let (group, name) = (text(&edit["groupName"]), text(&edit["dataId"]));
    let tag = if edit["rule"].is_null() && edit["version"].is_null() { "" } else { "t" };
    let transfer = |path: &str, request: &dyn Fn(String) -> Request| {
        let [dry, real] = [true, false].map(|dry_run| {
            let target = format!(
                "/nacos/v3/admin/cs/config/{path}?namespaceId=public&policy=OVERWRITE&dryRun={dry_run}"
            );
            refusal(
                user.node.send(&request(target).header("Authorization", &format!("Bearer {}", user.token))),
            )
        });
        assert_eq!(dry, real, "{edit}");
        real
    };
    match route {
        "grpc" => {
            let kind = if action == "publish" { "ConfigPublishRequest" } else { "ConfigRemoveRequest" };
            let body = json!({"group": group, "dataId": name, "content": content, "tag": tag});
            let response = grpc.call_with_token(&user.token, kind, &body.to_string()).json;
            (response["resultCode"] != 200).then(|| response.to_string())
        }
        "archive" => {
            let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
            zip.start_file(format!("{group}/{name}"), zip::write::SimpleFileOptions::default())
                .expect("an entry");
            zip.write_all(content.as_bytes()).expect("written");
            let head = b"--x-1\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a.zip\"\r\n\r\n";
            let body =
                [&head[..], &zip.finish().expect("finished").into_inner(), b"\r\n--x-1--\r\n"].concat();
            transfer("import", &|target| {
                Request::new("POST", target).body("multipart/form-data; boundary=x-1", body.clone())
            })
        }
        "clone" => {
            let source = "/nacos/v3/admin/muster/config?groupName=SOURCE&dataId=s";
            robot.send("POST", &format!("{source}&content={}", encode(content))).data();
            let body = json!([{"cfgId": robot.data(source)["id"], "group": group, "dataId": name}]);
            transfer("clone", &|target| Request::new("POST", target).json(&body))
        }
        path => {
            let method = match action {
                "publish" | "promote" => "POST",
                "details" => "PUT",
                _ => "DELETE",
            };
            let fields = [
                ("content", "content"),
                ("desc", "description"),
                ("expectedMd5", "expectedMd5"),
                ("expectedFormalMd5", "expectedFormalMd5"),
            ];
            let query = fields
                .map(|(name, field)| edit[field].as_str().map(|value| format!("&{name}={}", encode(value))));
            let query: String = query.into_iter().flatten().collect();
            refusal(user.send(method, &format!("/nacos{path}?{}&tag={tag}{query}", named(edit))))
        }
    }
}

#[test]
fn every_edit_gets_the_answer_of_its_dry_run_on_every_route() {
    let node = start_with_auth(with_rule(Config::new().text("config", "syntax", "refuse")).append(SETTINGS));
    let admin = UserSession::admin(&node);
    let (ann, bob) = author_and_approver(&admin);
    let robot = admin.create_user("robot", &[("public:*:*", "rw")]);
    let schema = encode(r#"{"properties":{"pool":{"maximum":200}}}"#);
    robot
        .send("POST", &format!("/nacos/v1/cs/configs?group=SCHEMAS&dataId=a.yaml.json&content={schema}"))
        .is(200, "true");
    admin.send("POST", "/nacos/v3/admin/cs/capacity?groupName=Q&quota=2&maxSize=50").data();
    let (grpc, mut random) = (Grpc::connect(node.grpc()).set_up(SETUP), Random(SEED));
    let (mut accepted, mut reasons) = (BTreeSet::new(), String::new());
    let cases: Vec<_> = KINDS
        .iter()
        .flat_map(|(kind, routes)| {
            routes.iter().chain(&["change", "proposal"]).map(move |route| (*kind, *route))
        })
        .collect();
    for &(kind, route) in cases.iter().cycle().take(ROUNDS * cases.len()) {
        let user = random.pick(&[&robot, &robot, &robot, &ann, &ann, &bob]);
        let mut edits = vec![generate(&mut random, &robot, kind, route)];
        let is_list = ["change", "proposal"].contains(&route);
        if is_list && random.below(3) == 0 {
            let (other, _) = random.pick(&KINDS);
            edits.push(generate(&mut random, &robot, other, route));
        }
        let state = || edits.iter().map(|edit| versions(&robot, edit)).collect::<Vec<_>>();
        let (before, body) = (state(), json!({"edits": edits, "propose": route == "proposal"}));
        let dry = post_json(user, &format!("{CHANGE}/check"), &body).data();
        let (context, expected) = (format!("{route} {body}: {dry}"), &dry["refusal"]);
        let refused = if is_list {
            let reply = post_json(user, CHANGE, &body);
            assert_eq!(
                u64::from(reply.status),
                expected["status"].as_u64().unwrap_or(200),
                "{context}: {}",
                reply.body
            );
            if reply.status == 200 {
                assert_eq!(reply.data()["review"], dry, "{context}");
            }
            if let Some(id) = (reply.status == 200)
                .then(|| reply.data())
                .as_ref()
                .and_then(|data| data["proposal"].as_str())
            {
                assert_eq!(state(), before, "{context}");
                let review = bob.data(&format!("{RELEASE}?id={id}"))["review"].take();
                assert_eq!(
                    (&review["refusal"], &review["edits"][0]["findings"]),
                    (expected, &dry["edits"][0]["findings"])
                );
                admin.send("PUT", &format!("{RELEASE}?id={id}")).data();
            }
            refusal(reply)
        } else {
            send(user, &robot, &grpc, route, &edits[0])
        };
        assert_eq!(refused.is_some(), !expected.is_null(), "{context}: {refused:?}");
        if let Some(refused) = refused {
            // Each protocol has its own words for a missing permission, and an archive shortens those of a rule.
            let message = json!(
                text(&expected["message"])
                    .split(". Propose")
                    .next()
                    .and_then(|text| text.rsplit(" need").next())
            )
            .to_string();
            let message = message.trim_matches('"');
            assert!(
                expected["status"] == 403
                    || refused.contains(message)
                    || refused.contains(text(&expected["message"])),
                "{context}: {refused}"
            );
            assert_eq!(state(), before, "{context}");
            reasons += &expected.to_string();
            continue;
        }
        accepted.insert((kind, route));
        for (edit, stored) in dry["edits"].as_array().into_iter().flatten().zip(state()) {
            let name = if edit["action"] == "promote" { "" } else { text(&edit["version"]) };
            let found = stored.as_array().into_iter().flatten().find(|version| version["name"] == name);
            assert_eq!(found.is_some(), !edit["after"].is_null(), "{context}");
            if let Some(found) = found.filter(|_| is_list) {
                assert_eq!(
                    [&found["type"], &found["description"]],
                    [&edit["after"]["type"], &edit["after"]["description"]],
                    "{context}"
                );
            }
        }
    }
    assert_eq!(accepted, cases.into_iter().collect(), "every route has accepted each of its kinds");
    for reason in [
        ":403",
        "60001",
        "60002",
        "20004",
        "not valid yaml",
        "at most 200",
        "exceeds the quota",
        "reached its quota",
        "too long",
        "relaxed-names",
    ] {
        assert!(reasons.contains(reason), "no change was refused with {reason}");
    }
}
