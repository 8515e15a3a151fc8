use super::*;
use muster_sdk::fake::FakeEndpoints;
use serde_json::Value;

fn settings(pairs: &[(&str, &str)]) -> Settings {
    Settings::with_defaults(&Webhook::describe(), &[&[("url", "http://127.0.0.1:1/x")], pairs].concat())
}

fn post(format: &str, events: &[Event], endpoints: &FakeEndpoints) -> Delivery {
    let settings = settings(&[("format", format)]);
    post_batch(Format::of(&settings).unwrap(), events, &settings, endpoints, || ()).unwrap()
}

fn signed(format: Format) -> Request {
    let now = Duration::from_millis(1_700_000_000_123);
    request::build(format, &[], None, &settings(&[("secret", "SEC1")]), now).unwrap()
}

/// The expected signatures were computed with Python's `hmac` module.
#[test]
fn requests_are_signed_as_each_receiver_expects() {
    assert_eq!(
        signed(Format::DingTalk).path,
        "?timestamp=1700000000123&sign=LtwRhnP04fXYO09uCgUpnz%2F3dV0OxcApXKnTCuuaVBQ%3D"
    );
    let feishu: Value = serde_json::from_slice(&signed(Format::Feishu).body).unwrap();
    assert_eq!(feishu["timestamp"], "1700000000");
    assert_eq!(feishu["sign"], "s3Va4ru9IQUY6HTJcYx7OEVyXl0V0S/y32v4ZbfOHCI=");
    let signature = "sha256=f551b674fa0bfcf7e94fefe7c92c6fa395b3f32ea44212a47e0815d2cd1a4144";
    assert!(signed(Format::Json).headers.contains(&("x-muster-signature".into(), signature.into())));
}

#[test]
fn names_cannot_mention_anyone_or_add_lines() {
    let events = [Event::new("1", "service.down", "<!channel> & <at user_id=\"all\">\n[a](b)")];
    let render = |format| message::render(format, "T", &events);
    assert_eq!(render(Format::Slack), "T\n&lt;!channel&gt; &amp; &lt;at user_id=\"all\"&gt; [a](b)");
    assert_eq!(render(Format::Feishu), "T\n‹!channel› & ‹at user_id=\"all\"› [a] (b)");
}

#[test]
fn long_batch_fits_and_keeps_the_events_about_services() {
    let mut events = vec![Event::new("1", "instance.unhealthy", "订单<".repeat(200)); 999];
    events.push(Event::new("2", "service.down", "orders is down"));
    for (format, limit) in [(Format::WeCom, 2_048), (Format::Slack, 4_000), (Format::DingTalk, 4_000)] {
        let text = message::render(format, &"<".repeat(MAX_TITLE_BYTES), &events);
        let more = 1_000 - (text.lines().count() - 2);
        assert!(text.len() <= limit, "{}", text.len());
        assert!(
            text.ends_with(&format!("orders is down\n… and {more} more: {more} instance.unhealthy")),
            "{text}"
        );
    }
}

#[test]
fn outage_is_shown_after_a_burst_of_other_events() {
    let mut events = vec![Event::new("1", "config.published", "a configuration was published"); 999];
    events.push(Event::new("2", "service.down", "orders is down"));
    assert!(message::render(Format::DingTalk, "T", &events).contains("orders is down"));
}

#[test]
fn refused_chat_message_is_replaced_by_its_counts() {
    let events =
        [Event::new("1", "config.published", "by a@example.com"), Event::new("2", "service.down", "x")];
    for (format, status, body, success) in [
        ("feishu", 200, r#"{"code":11312}"#, r#"{"code":0}"#),
        ("feishu", 400, r#"{"code":777}"#, r#"{"code":0}"#),
        ("dingtalk", 200, r#"{"errcode":777}"#, r#"{"errcode":0}"#),
        ("wecom", 403, "<html>", r#"{"errcode":0}"#),
        ("slack", 400, "invalid_payload", "ok"),
    ] {
        let endpoints = FakeEndpoints::new().responds(status, body).responds(200, success);
        assert_eq!(post(format, &events, &endpoints), Delivery::Delivered, "{format} {body}");
        let text = String::from_utf8(endpoints.requests().remove(1).1.body).unwrap();
        assert!(text.contains("1 service.down, 1 config.published") && !text.contains('@'), "{text}");
    }
}

#[test]
fn failure_that_no_text_can_fix_costs_one_message() {
    for (format, status, body) in [
        ("json", 400, ""),
        ("slack", 404, "no_service"),
        ("dingtalk", 200, r#"{"errcode":410100}"#),
        ("dingtalk", 200, r#"{"errcode":-1}"#),
        ("feishu", 200, r#"{"code":19001}"#),
        ("feishu", 503, r#"{"code":777}"#),
    ] {
        let endpoints = FakeEndpoints::new().responds(status, body);
        assert_ne!(post(format, &[], &endpoints), Delivery::Delivered);
        assert_eq!(endpoints.requests().len(), 1, "{format} {body}");
    }
}

#[test]
fn only_a_refused_message_is_dropped() {
    for (format, status, body, expected) in [
        ("json", 204, "", "delivered"),
        ("json", 200, r#"{"code":200}"#, "delivered"),
        ("json", 503, "", "retry"),
        ("json", 302, "", "retry"),
        ("slack", 200, "ok", "delivered"),
        ("slack", 404, "no_service", "retry"),
        ("slack", 400, "invalid_payload", "rejected"),
        ("dingtalk", 200, r#"{"errcode":0,"errmsg":"ok"}"#, "delivered"),
        ("dingtalk", 200, r#"{"errcode":310000,"errmsg":"TOKEN"}"#, "retry"),
        ("dingtalk", 200, r#"{"errcode":410100}"#, "later"),
        ("dingtalk", 200, r#"{"errcode":430102}"#, "rejected"),
        ("dingtalk", 200, "<html>", "retry"),
        ("dingtalk", 200, r#"{"errcode":101002}"#, "rejected"),
        ("feishu", 200, r#"{"code":11312}"#, "rejected"),
        ("feishu", 200, r#"{"code":777}"#, "retry"),
        ("feishu", 200, r#"{"code":0,"msg":"success"}"#, "delivered"),
        ("feishu", 200, r#"{"code":19021}"#, "retry"),
        ("feishu", 400, r#"{"code":11232}"#, "later"),
        ("wecom", 200, r#"{"errcode":0}"#, "delivered"),
        ("wecom", 200, r#"{"errcode":45009}"#, "later"),
        ("wecom", 200, r#"{"errcode":93000}"#, "retry"),
    ] {
        let endpoints = FakeEndpoints::new().responds(status, body).responds(status, body);
        let delivery = post(format, &[], &endpoints);
        let actual = match &delivery {
            Delivery::Delivered => "delivered",
            Delivery::Retry(Retry { after_ms: None, .. }) => "retry",
            Delivery::Retry(_) => "later",
            Delivery::Rejected(_) => "rejected",
        };
        assert_eq!(actual, expected, "{format} {status} {body}");
        assert!(!format!("{delivery:?}").contains("TOKEN"));
    }
}

#[test]
fn settings_that_would_be_ignored_are_errors() {
    let keys = |pairs| {
        Webhook::validate(&settings(pairs)).into_iter().map(|problem| problem.key).collect::<Vec<_>>()
    };
    assert_eq!(keys(&[]), [""; 0]);
    assert_eq!(keys(&[("format", "slack"), ("secret", "s")]), ["secret"]);
}
