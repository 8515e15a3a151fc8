//! The additions of the `SCRIPT` check to Rhai: failures that cannot be lost, refusals, and functions.

use crate::script_checks::{DEADLINE, assert_verdicts, config, probe, register};
use muster_tests::login::run_cli;
use muster_tests::ports::free_port;
use muster_tests::target::HttpTarget;
use muster_tests::wait::ensure;
use muster_tests::{Node, eventually};
use serde_json::json;

const FAILED: &str = "failed script.unhealthy no";

/// Runs scripts against a closed port.
#[track_caller]
fn assert_scripts(cases: &[(&str, &str)]) {
    let node = Node::with(config());
    assert_verdicts(&node, &register(&node, free_port()), cases);
}

/// Waits until `OUTCOME CODE MESSAGE` of the node's latest probe begins as expected.
#[track_caller]
fn await_verdict(node: &Node, instance: &str, expected: &str) {
    eventually(DEADLINE, || {
        let explanation = node.get(format!("/nacos/v3/admin/muster/explain?{instance}")).data();
        let last = &explanation["probe"]["last"];
        let parts = ["outcome", "code", "message"].map(|key| last[key].as_str().unwrap_or_default());
        ensure(parts.join(" ").starts_with(expected), || last.to_string())
    });
}

/// This test also passes with the last release as `MUSTER_BIN`.
#[test]
fn released_scripts_keep_their_verdicts() {
    assert_scripts(&[
        ("let v = failed(`no`); if true { v = passed(); } v", "passed"),
        ("let v = if true { failed(`no`) } else { passed() }; true", "passed"),
        ("fn f() { failed(`no`) } let v = f(); true", "passed"),
        ("let all = [passed(), failed(`no`)]; all.pop(); all[0]", "passed"),
        ("[1].map(|x| failed(`no`)).len() == 1", "passed"),
        ("fn f() { false } f(); passed(); warning(`x`); false; true", "passed"),
        ("try { connect() } catch { false } 1 == 1", "passed"),
        ("try { connect(); true } catch { false }; true", "passed"),
        (
            "let ok = false; for x in 0..2 { if x == 1 { ok = true; true } else { false } } passed(ok)",
            "passed",
        ),
        ("try { ().parse_int() } catch { return failed(`no`) }", FAILED),
        ("let a = 1; try { throw 2 } catch (e) { let b = 3; let b = b + e; a += b } a == 6", "passed"),
        ("let a = 1; let b = 5; try { throw } catch { let f = || a += b; f.call() } a == 6", "passed"),
        ("try { throw 1 } catch (a) { try { throw 2 } catch (b) { return a < b } }", "passed"),
        ("try { connect() } catch { throw }", "failed-now script.refused"),
        ("let x = #{}.lag; x == () && x != 1 && (x ?? 0) < 30 && (x == () || x < 30)", "passed"),
        ("1 < 2 && 2 <= 2 && 3 > 2 && 2 >= 2 && !(2 < 2) && !(2 > 2)", "passed"),
        ("1 < 1.5 && 2.5 >= 2 && 0.1 + 0.2 <= 0.3 && `a` < `b` && 'a' < `b`", "passed"),
        ("let n = 1; [1, 2, 3].filter(|x| x > n).len() > n", "passed"),
        ("`220` < `4` && 1 != `1` && 1 == 1.0 && 0.1 + 0.2 == 0.3 && 'a' == `a` && [1] != #{}", "passed"),
        ("-7 / 2 == -3 && 7 / 2.0 == 3.5 && [1, 2][2 / 2] == 2", "passed"),
        ("#{}.lag < 30", "failed script.unhealthy"),
        ("from_hex(`00000025`).parse_be_int(0, 4) >> 32 == 37", "passed"),
        ("let s = ` a `; s.trim(); s.replace(`a`, `b`); s == `b`", "passed"),
        ("let a = [1, 2]; a.for_each(|i| this += i); a == [1, 3]", "passed"),
        ("fn now() { 1 } fn hex(x) { x } fn twice() { this * 2 } hex(now()).twice() == 2", "passed"),
        ("let o = #{ ok: || true }; print(1); o.ok() && Fn(`abs`).call(-1) in 0..2", "passed"),
        ("let n = 0; for i in 0..3 { if i >= 0 { n += 1 } } type_of(-n) == `i64`", "passed"),
    ]);
}

#[test]
fn a_failure_that_stands_as_a_statement_decides() {
    assert_scripts(&[
        ("if true { failed(`no`) } passed()", FAILED),
        ("failed_now(`no`); connect()", "failed-now script.unhealthy no"),
        ("for i in 0..2 { if i == 1 { failed(`no`) } } true", FAILED),
        ("switch 1 { 1 => failed(`no`), _ => () } true", FAILED),
        ("false || failed(`no`); true", FAILED),
        ("true && failed(`no`)", FAILED),
        ("true || failed(`no`); false && failed(`no`); true", "passed"),
        ("false || warning(`x`)", "inconclusive script.error line 1: Data type incorrect: verdict ("),
        ("#{}.a ?? failed(`no`); true", FAILED),
        ("let v = failed(`no`); if true { v } true", FAILED),
        ("fn f() { if true { failed(`no`) } true } f()", FAILED),
        ("fn f() { return failed(`no`) } f(); true", FAILED),
        ("let f = || failed(`no`); f.call(); true", FAILED),
        ("[1].for_each(|| failed(`no`)); true", FAILED),
        ("try { [1].map(|x| { failed(`no`); x }); } catch { return true } true", FAILED),
        ("\nif true { failed() } true", "failed script.unhealthy line 2: no reason given"),
        ("if true { false } true", "failed script.unhealthy line 1"),
        ("if true { false } else if true { false } 1 == 1", "failed script.unhealthy line 1"),
        ("if true { false } else { fact(`a`, 1) } true", "failed script.unhealthy line 1"),
        ("if false { print(1) } else { false } passed()", "failed script.unhealthy line 1"),
        ("try { connect() } catch { false } true", "failed script.unhealthy line 1"),
        ("try { connect() } catch (e) { failed(e) }", "failed script.unhealthy connection refused"),
        ("fn f() { connect() } try { f() } catch { failed(`no`); } true", FAILED),
        ("try { connect() } catch (e) { e = `no`; failed(e) }", FAILED),
        ("try { connect() } catch { false }", "failed script.unhealthy line 1"),
        ("try { throw `no` } catch (e) { failed(e) }", FAILED),
        // The target has not caused these errors.
        ("try { 1.b }\ncatch { failed(`no`) }", "inconclusive script.error line 1: Unknown property"),
        ("try { 1 / 0 } catch (e) { failed(e); print(e) } true", "inconclusive script.error line 1: Div"),
        ("try { http_get(`x`) } catch { false }", "inconclusive script.error line 1: caught: the path"),
        ("try { use_port(1) } catch { failed(`no`) }", "inconclusive script.denied line 1: "),
    ]);
}

#[test]
fn a_probe_cannot_pass_after_ordering_a_number_against_something_else() {
    let error = "inconclusive script.error line 1: ";
    assert_scripts(&[
        ("\n!(`99` > 30)", "inconclusive script.error line 2: `>` compares a string with a number"),
        ("if #{}.lag >= 0.5 { failed(`no`) } else { warning(`x`) }", error),
        ("fn high(x) { 30 < x } !high([])", error),
        ("![#{}].some(|queue| queue.free <= 0)", error),
        ("let page = #{}; !(page.used > page.limit)", error),
        ("if () > 30 { passed() } else { failed(`no`) }", FAILED),
        ("() > 30; connect()", "failed-now script.refused"),
        // Nothing is left for the next probe.
        ("true", "passed"),
    ]);
}

#[test]
fn an_unknown_function_is_refused_only_in_a_new_script() {
    let misspelt = "if false { fail(`down`) } warning(`it runs`)";
    let named = config().text("health.checks.old", "type", "SCRIPT");
    let named = named.text("health.checks.old.settings", "script", misspelt);
    let node = Node::with(named.set("health", "rule", r#"[{ service = "s", check = "old" }]"#));
    let instance = register(&node, free_port());
    await_verdict(&node, &instance, "warning script.warning it runs");
    for (script, expected) in [
        (misspelt, "line 1: unknown function fail()"),
        ("fn f() {\n[1].map(|x| `${x.lenght()}`) }\ng()", "line 2: unknown function lenght()"),
        ("loop { break fail() }", "line 1: unknown function fail()"),
        ("http_get(`/`).json().ok", "line 1: unknown function json()"),
        ("failed(`status`, 500)", "line 1: wrong number of arguments for failed()"),
        ("fn f(a) { a } f()", "line 1: wrong number of arguments for f()"),
        ("http_get(`/`).body.replace(` `, ``) != `DOWN`", "line 1: replace() changes its variable"),
    ] {
        let test = probe(&node, &instance, script);
        let message = test["errors"][0]["message"].as_str().unwrap_or_default();
        assert!(message.starts_with(expected), "{script}: {test}");
    }
}

#[test]
fn digests_and_integers() {
    assert_scripts(&[
        // From FIPS 180 and RFC 4231.
        ("passed(hex(sha256(`abc`)))", "passed  ba7816bf8f01cfea414140de5dae2223"),
        ("passed(hex(hmac_sha256(`Jefe`, `what do ya want for nothing?`)))", "passed  5bdcc146bf60754e"),
        ("let d = sha256(secret()); passed(`${d} ${hex(d)} ${base64(d)}`)", "passed  ****** ****** ******="),
        ("passed(hex(hmac_sha256(secret(), `x`)))", "passed  ******"),
        ("passed(url_encode(base64(hmac_sha256(secret(), `a`))))", "passed  ******"),
        ("passed(hex(secret()))", "passed  <secret-"),
        ("let b = from_hex(`00fffe`); [b.be_int(1, 2), b.be_uint(1, 2)] == [-2, 65534]", "passed"),
        ("passed(hex(be_bytes(37, 4) + be_bytes(-2, 2) + be_bytes(255, 1)))", "passed  00000025fffeff"),
        ("be_bytes(-5, 8).be_int(0, 8) == -5", "passed"),
        ("be_bytes(256, 1)", "inconclusive script.error line 1: 256 does not fit"),
        ("be_bytes(-1, 8).be_uint(0, 8)", "inconclusive script.error line 1: 18446744073709551615 is too"),
        ("blob(9).be_int(0, 9)", "inconclusive script.error line 1: an integer has 1 to 8 bytes"),
        ("blob(3).be_int(0, 4)", "failed script.bad-response line 1: cannot read 4 bytes"),
        ("certificate_days()", "inconclusive script.error line 1: certificate_days needs"),
    ]);
}

#[test]
fn a_response_is_read_up_to_one_mebibyte() {
    let node = Node::with(config());
    let target = HttpTarget::open(200);
    let instance = register(&node, target.port);
    let raw = |read: &str| format!(r#"let c = connect(); c.send("GET / HTTP/1.0\r\n\r\n"); c.{read}"#);
    let all = raw("read_all().ends_with(`UP`)");
    let until = raw("read_until(`UP`).len() > 1000000");
    let body = "http_get(`/`).body.trim() == `UP`";
    for (padding, expected) in
        [((1 << 20) - 100, "passed"), (2 << 20, "inconclusive script.error line 1: the resp")]
    {
        target.set_body(&format!("{}UP", " ".repeat(padding)));
        assert_verdicts(&node, &instance, &[body, &all, &until].map(|script| (script, expected)));
    }
}

#[test]
fn a_lost_state_neither_fails_nor_revives_an_instance() {
    let no_state = "inconclusive script.no-state n has no";
    assert_scripts(&[
        ("5 > previous(`n`, 5)", no_state),
        ("5 - previous(`n`, 5) < 3", no_state),
        ("5 - (previous(`n`, 5) ?? 0) < 3", no_state),
        ("!stalled(`n`, 5, 0)", no_state),
        ("!stalled(`n`, #{}.n, 0)", "inconclusive script.error line 1: stalled() got no value"),
        ("5 != previous(`n`, 5)", "passed"),
        ("previous(`n`, 5); connect()", "failed-now script.refused"),
        ("previous(`n`, hex(blob(600)))", "inconclusive script.error line 1: the values for the next probe"),
    ]);
}

#[test]
fn a_probe_gets_the_values_of_the_previous_one() {
    let node = Node::with(config().text("health", "first-delay", "0s").text("health", "first-spread", "0s"));
    let target = HttpTarget::open(200);
    target.set_body(&json!({"n": 0.1 + 0.2, "limit": 0}).to_string());
    let instance = register(&node, target.port);
    let script = "script=let page = http_get(`/`).json; let last = previous(`page`, page);
        if stalled(`n`, page.n, page.limit) { failed(`no`) } passed(last.n)";
    run_cli(&node, &["service", "check", "s", "SCRIPT", script]);
    await_verdict(&node, &instance, FAILED);
    target.set_body(&json!({"n": 7, "limit": 3600}).to_string());
    await_verdict(&node, &instance, "passed  7");
}
