use super::*;
use muster_sdk::fake::FakeNet;

fn check(pairs: &[(&str, &str)], net: &FakeNet) -> Verdict {
    let settings = Settings::with_defaults(&Http::describe(), pairs);
    assert_eq!(Http::validate(&settings), []);
    Http::check(&Target::at("10.0.0.1", 80), &settings, net).unwrap()
}

fn outcome(pairs: &[(&str, &str)], status: u16) -> Outcome {
    check(pairs, &FakeNet::new().responds(status)).outcome
}

#[test]
fn n288_200_is_healthy() {
    assert_eq!(outcome(&[], 200), Outcome::Passed);
}

#[test]
fn n289_404_fails_immediately() {
    let verdict = check(&[], &FakeNet::new().responds(404));
    assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::FailedNow, "http.status"));
    assert_eq!(verdict.facts, [("status".to_owned(), "404".to_owned())]);
}

#[test]
fn n290_204_fails_immediately() {
    for status in [204, 201, 301, 304, 500, 502] {
        assert_eq!(outcome(&[], status), Outcome::FailedNow, "{status}");
    }
}

#[test]
fn refused_token_is_inconclusive() {
    let token = [("headers", "Authorization:Bearer ${secret.token}"), ("token", "${secret.token}")];
    for status in [401, 403] {
        assert_eq!(outcome(&token, status), Outcome::Inconclusive);
        assert_eq!(
            outcome(&[("headers", "Authorization:Basic YQ==")], status),
            Outcome::FailedNow,
            "as Nacos"
        );
    }
    assert_eq!(outcome(&token, 500), Outcome::FailedNow);
    let expected = [token, [("rule", "expected"), ("expectedResponseCode", "401")]].concat();
    assert_eq!(outcome(&expected, 401), Outcome::Passed);
}

#[test]
fn n291_503_is_a_soft_failure() {
    assert_eq!(outcome(&[], 503), Outcome::Failed);
}

#[test]
fn n292_302_is_a_soft_failure_and_not_followed() {
    let net = FakeNet::new().responds(302);
    assert_eq!(check(&[], &net).outcome, Outcome::Failed);
    assert_eq!(net.requests().len(), 1);
}

#[test]
fn n293_nacos_rule_ignores_the_expected_code() {
    assert_eq!(outcome(&[("expectedResponseCode", "404")], 404), Outcome::FailedNow);
    assert_eq!(outcome(&[("expectedResponseCode", "404")], 200), Outcome::Passed);
}

#[test]
fn expected_rule_accepts_the_configured_codes() {
    let rule = [("rule", "expected"), ("expectedResponseCode", "204,3xx")];
    for (status, expected) in
        [(204, Outcome::Passed), (302, Outcome::Passed), (200, Outcome::FailedNow), (503, Outcome::Failed)]
    {
        assert_eq!(outcome(&rule, status), expected, "{status}");
    }
}

#[test]
fn n294_the_configured_headers_are_sent() {
    let net = FakeNet::new().responds(200);
    check(&[("path", "/health?deep=1"), ("headers", "X-Key:abc|Accept: text/plain")], &net);
    let request = net.requests().remove(0);
    assert_eq!((request.method.as_str(), request.path.as_str()), ("GET", "/health?deep=1"));
    let expected = [("X-Key", "abc"), ("Accept", "text/plain")];
    assert_eq!(request.headers, expected.map(|(name, value)| (name.to_owned(), value.to_owned())));
}

#[test]
fn token_placeholder_requires_a_token() {
    let headers = ("headers", "Authorization:Bearer ${secret.token}");
    let net = FakeNet::new().responds(200);
    check(&[headers, ("token", "${secret.token}")], &net);
    let sent = ("Authorization".to_owned(), "Bearer ${secret.token}".to_owned());
    assert_eq!(net.requests()[0].headers, [sent], "the host fills it in");
    for without in [&[headers][..], &[headers, ("token", "")]] {
        let problems = Http::validate(&Settings::with_defaults(&Http::describe(), without));
        assert_eq!(problems.iter().map(|problem| problem.key.as_str()).collect::<Vec<_>>(), ["token"]);
    }
}

#[test]
fn n030_header_without_exactly_one_colon_is_skipped() {
    assert_eq!(headers("a:b|c:d").collect::<Vec<_>>(), [("a", "b".into()), ("c", "d".into())]);
    assert_eq!(headers("a|b:c:d|:e|f:g|").collect::<Vec<_>>(), [("f", "g".into())]);
    assert_eq!(headers("").count(), 0);
}

#[test]
fn escaped_colon_is_sent() {
    assert_eq!(headers(r"Host:a\:80|b:c\:d:e").collect::<Vec<_>>(), [("Host", "a:80".into())]);
}

#[test]
fn path_gets_a_leading_slash_and_loses_its_fragment() {
    for (path, sent) in [("", "/"), ("health", "/health"), ("/a/b?c#d", "/a/b?c")] {
        let net = FakeNet::new().responds(200);
        check(&[("path", path)], &net);
        assert_eq!(net.requests()[0].path, sent);
    }
}

#[test]
fn only_connection_refused_fails_immediately() {
    for (error, expected, code) in [
        (FetchError::Refused, Outcome::FailedNow, "http.refused"),
        (FetchError::TimedOut, Outcome::Failed, "http.timed-out"),
        (FetchError::BadResponse("x".to_owned()), Outcome::Failed, "http.bad-response"),
        (FetchError::Unreachable, Outcome::Failed, "http.unreachable"),
        (FetchError::Other("reset".to_owned()), Outcome::Failed, "http.failed"),
        (FetchError::Denied, Outcome::Inconclusive, "http.denied"),
    ] {
        let verdict = check(&[], &FakeNet::new().exchange(Err(error)));
        assert_eq!((verdict.outcome, verdict.code.as_str()), (expected, code));
    }
}

#[test]
fn stored_invalid_settings_are_inconclusive_and_send_no_request() {
    for pair in [("path", "http://127.0.0.1:18080/"), ("path", "//other.example"), ("headers", "X Key:abc")] {
        let net = FakeNet::new().responds(404);
        let settings = Settings::with_defaults(&Http::describe(), &[pair]);
        let verdict = Http::check(&Target::at("10.0.0.1", 80), &settings, &net).unwrap();
        assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Inconclusive, "http.settings"));
        assert!(verdict.message.starts_with("the setting ") && net.requests().is_empty());
    }
}

#[test]
fn invalid_settings_are_rejected() {
    let problems = |pairs: &[(&str, &str)]| {
        let found = Http::validate(&Settings::with_defaults(&Http::describe(), pairs));
        found.into_iter().map(|problem| problem.key).collect::<Vec<_>>()
    };
    for path in [
        "http://127.0.0.1:18080/",
        "HTTPS://other.example",
        "localhost:8080/health",
        "//other.example/health",
        "/\\other.example",
        "\\\\other.example",
        "/a b",
        " /a",
        "/a\r\nHost: x",
        "/a\u{7f}",
        "/<id>",
        "/a?b=\"c\"",
        &"/a".repeat(4_096),
    ] {
        assert_eq!(problems(&[("path", path)]), ["path"], "{path}");
    }
    for path in ["/proxy?to=http://other.example:80/", "/a:b", "/a//b", "/%20?q=1&r", "/größe", "health"] {
        assert_eq!(problems(&[("path", path)]), [""; 0], "{path}");
    }
    assert_eq!(problems(&[("headers", "X Key:abc")]), ["headers"]);
    assert_eq!(problems(&[("headers", "X-Key:größe")]), ["headers"]);
    assert_eq!(problems(&[("rule", "expected"), ("expectedResponseCode", "ok")]), ["expectedResponseCode"]);
    assert!(problems(&[("expectedResponseCode", "0")]).is_empty(), "Nacos stores any number");
}

#[test]
fn uses_tls_when_enabled() {
    let net = FakeNet::new().responds(200);
    assert_eq!(check(&[("tls", "true"), ("tls-verify", "chain")], &net).outcome, Outcome::Passed);
    let tls_options = Tls::new().authorities("tls-ca").identity("tls-certificate", "tls-key").any_name();
    assert_eq!(net.wishes(), [tls_options]);
    let net = FakeNet::new().responds(200);
    check(&[("tls-verify", "chain")], &net);
    assert_eq!(net.wishes(), []);
    let net = FakeNet::new().exchange(Err(FetchError::Tls("expired".to_owned())));
    let verdict = check(&[("tls", "true")], &net);
    assert_eq!((verdict.outcome, verdict.code.as_str()), (Outcome::Failed, "http.tls"));
}

fn responds_with(status: u16, body: &str) -> FakeNet {
    FakeNet::new().exchange(Ok(Response { status, headers: Vec::new(), body: body.into(), cut: false }))
}

#[test]
fn method_and_body_are_sent() {
    let net = FakeNet::new().responds(200);
    check(&[("method", "POST"), ("body", "{}")], &net);
    let request = &net.requests()[0];
    assert_eq!((request.method.as_str(), &request.body[..]), ("POST", &b"{}"[..]));
}

#[test]
fn body_must_meet_every_condition() {
    let body = "\u{feff}{\"db\": {\"status\": \"UP\", \"load\": 1.0, \"open\": 7, \"ok\": true}}\r\n";
    let value = |pointer, value| vec![("expect-json", pointer), ("expect-value", value)];
    for (pairs, matches) in [
        (vec![("expect", "UP")], true),
        (vec![("expect", "DOWN")], false),
        (vec![("expect-regex", r#""open": \d+"#)], true),
        (vec![("expect", "UP"), ("expect-regex", "^UP")], false),
        (vec![("expect-json", "/db")], true),
        (vec![("expect-json", "/cache")], false),
        (value("/db/status", "UP"), true),
        (value("/db/status", "U"), false),
        (value("/db/load", "1"), true),
        (value("/db/open", "7.0"), true),
        (value("/db/open", "8"), false),
        (value("/db/ok", "true"), true),
    ] {
        let verdict = check(&pairs, &responds_with(200, body));
        assert_eq!(verdict.code, if matches { "" } else { "http.mismatch" }, "{pairs:?}");
        assert!(!verdict.message.contains("UP"));
    }
    assert_eq!(check(&[("expect", "UP")], &responds_with(500, body)).code, "http.status");
    assert_eq!(
        check(&[("expect-json", "/a")], &responds_with(200, &"[".repeat(9_000))).code,
        "http.mismatch"
    );
}

#[test]
fn body_beyond_the_searched_part_is_reported() {
    let body = format!("a{}UP", "é".repeat(5_000));
    assert_eq!(check(&[("expect-regex", "UP")], &responds_with(200, &body)).code, "http.body-too-large");
    assert_eq!(check(&[("expect", "UP")], &responds_with(200, &body)).code, "");
}

#[test]
fn contradictory_or_costly_settings_are_rejected() {
    for (pairs, key) in [
        (&[("body", "a")][..], "body"),
        (&[("method", "HEAD"), ("expect", "a")], "method"),
        (&[("expect-regex", "(")], "expect-regex"),
        (&[("expect-regex", "(a*){1000}")], "expect-regex"),
        (&[("expect-json", "$.status")], "expect-json"),
        (&[("expect-value", "UP")], "expect-value"),
    ] {
        assert_eq!(Http::validate(&Settings::with_defaults(&Http::describe(), pairs))[0].key, key);
    }
}

#[test]
fn certificate_that_expires_soon_is_a_warning() {
    for (status, days_left, threshold, expected) in [
        (200, 14, "14", Outcome::Passed),
        (200, 13, "14", Outcome::Warning),
        (200, -1, "0", Outcome::Passed),
        (503, 1, "14", Outcome::Failed),
    ] {
        let net = FakeNet::new().responds(status).presents(muster_sdk::fake::certificate(days_left));
        let verdict = check(&[("tls", "true"), ("certificate-warning-days", threshold)], &net);
        assert_eq!(verdict.outcome, expected, "{days_left}");
        assert!(verdict.facts.contains(&("certificate-days".to_owned(), days_left.to_string())));
    }
}

#[test]
fn certificate_without_readable_dates_gives_no_fact_and_no_warning() {
    let unparsed = Certificate { not_after_ms: 0.0, ..muster_sdk::fake::certificate(0) };
    let verdict = check(&[("tls", "true")], &FakeNet::new().responds(200).presents(unparsed));
    assert_eq!(verdict, Verdict::passed().fact("status", "200"));
}

#[test]
fn headers_that_the_host_denies_are_rejected() {
    for (headers, is_valid) in [
        ("Connection:close", true),
        ("connection: Keep-Alive", true),
        ("Connection:Upgrade", false),
        ("Accept:*/*|Content-Length:0", false),
    ] {
        let problems = Http::validate(&Settings::with_defaults(&Http::describe(), &[("headers", headers)]));
        assert_eq!(problems.is_empty(), is_valid, "{headers}");
    }
}

#[test]
fn mismatch_names_the_compression_of_the_body() {
    let headers = vec![("content-encoding".to_owned(), "x-gzip".to_owned())];
    let response = Response { status: 200, headers, body: b"\x1f\x8b\x08".to_vec(), cut: false };
    let verdict = check(&[("expect", "UP")], &FakeNet::new().exchange(Ok(response)));
    assert_eq!(verdict.message, "the body is compressed with gzip, so it cannot be searched");
}
