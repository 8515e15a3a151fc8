//! Exercises the public API against the mocks in `muster_sdk::fake`, as the unit tests of a plugin do.

#[test]
fn descriptor_collects_settings_and_problems_become_faults() {
    use muster_sdk::health_check::*;

    let descriptor = Descriptor::new("REDIS", "0.1.0", "answers PING")
        .setting(Setting::text("send", "line to send").default("PING"))
        .setting(Setting::integer("port", 1, 65_535, "another port").required())
        .setting(Setting::boolean("need-master", "a replica is unhealthy"))
        .setting(Setting::choice("mismatch", &["failed", "warning"], "outcome of a mismatch"))
        .setting(Setting::secret("password", "sent with AUTH"));
    assert_eq!(descriptor.settings.len(), 5);
    assert!(matches!(descriptor.settings[4].kind, Kind::Secret));

    let fault = Fault::from(Problem::new("send", "must be one line"));
    assert!(matches!(fault, Fault::BadSettings(problem) if problem.key == "send"));
    assert!(matches!(Fault::internal("unexpected state"), Fault::Internal(_)));
}

#[test]
fn settings_are_parsed_with_their_defaults() {
    use muster_sdk::health_check::*;

    let descriptor = Descriptor::new("X", "0.1.0", "").setting(Setting::text("send", "").default("PING"));
    let settings =
        Settings::with_defaults(&descriptor, &[("port", "6379"), ("wait", "250"), ("tls", "true")]);
    assert_eq!((settings.text("send"), settings.get("other"), settings.iter().count()), ("PING", None, 4));
    assert_eq!(settings.number::<u16>("port"), Ok(Some(6379)));
    assert_eq!(settings.millis("wait"), Ok(Some(Duration::from_millis(250))));
    assert_eq!((settings.flag("tls"), settings.flag("other")), (Ok(true), Ok(false)));
    assert_eq!(settings.number::<u16>("send").unwrap_err().message, "must be a number");
}

#[test]
fn http_responses_are_played_in_order() {
    use muster_sdk::fake::FakeNet;
    use muster_sdk::health_check::*;

    let net = FakeNet::new().responds(204).responds(200).exchange(Err(FetchError::Refused));
    let request = Request::get("/health").header("accept", "text/plain").timeout(Duration::from_millis(300));
    assert_eq!(net.status(&request), Ok(204));
    // The host substitutes the secret from the setting `token`.
    let token = Request::get("").header("authorization", "Bearer ${secret.token}");
    let response = net.fetch_from("token-url", &token).unwrap();
    assert_eq!((response.status, response.header("Content-Type")), (200, None));
    let refused = net.fetch(&request).unwrap_err();
    assert_eq!(
        (refused.reason().as_str(), refused.verdict("app").code.as_str()),
        ("connection refused", "app.refused")
    );
    assert!(net.remaining() > Duration::ZERO);
}

#[test]
fn lost_datagram_times_out_and_can_be_sent_again() {
    use muster_sdk::fake::FakeNet;
    use muster_sdk::health_check::*;

    // A datagram may be lost, so try twice.
    fn ping(net: &impl Net) -> Result<Vec<u8>, DialError> {
        let mut socket = net.udp()?;
        let mut attempt =
            || socket.send(b"ping").and_then(|()| socket.receive(Some(Duration::from_millis(200))));
        attempt().or_else(|_| attempt())
    }

    let net = FakeNet::new().datagram(Err(DialError::TimedOut)).answers_datagram(|sent| sent.to_vec());
    assert_eq!(ping(&net).unwrap(), b"ping");
    assert_eq!((net.datagrams().len(), net.remaining()), (2, Duration::from_millis(300)));
}

#[test]
fn tls_options_reach_connections_and_requests() {
    use muster_sdk::fake::{FakeNet, Script};
    use muster_sdk::health_check::*;

    fn check(settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let Some(tls) = Tls::of(settings)? else { return Ok(Verdict::passed()) };
        let tls = tls.protocols(&["h2"]);
        let Ok(mut connection) = net.connect(None) else {
            return Ok(Verdict::failed("app.down", "no connection"));
        };
        Ok(match connection.secure(&tls)? {
            Ok(agreed) => Verdict::passed().fact("protocol", agreed.unwrap_or_default()),
            Err(error) => error.verdict("app"),
        })
    }

    let descriptor = Descriptor::new("APP", "0.1.0", "").with_tls();
    let settings =
        Settings::with_defaults(&descriptor, &[("tls", "true"), ("tls-server-name", "app.internal")]);
    let net = FakeNet::new().accepts(Script::new().tls()).accepts(Script::new().tls_without_protocol());
    assert_eq!(check(&settings, &net).unwrap(), Verdict::passed().fact("protocol", "h2"));
    assert_eq!(check(&settings, &net).unwrap(), Verdict::passed().fact("protocol", ""));
    assert_eq!(net.wishes()[0].name(), Some("app.internal"));

    let own = Tls::new().authorities("ca").identity("certificate", "key").any_name();
    let (net, health) = (FakeNet::new().responds(200).responds(204), Request::get("/health"));
    assert_eq!(net.status_tls(&own, &health), Ok(Ok(200)));
    assert_eq!(
        net.fetch_from_tls("url", &Tls::new().any_certificate(), &health).unwrap().unwrap().status,
        204
    );
}

#[test]
fn peer_certificate_is_known_after_a_handshake() {
    use muster_sdk::fake::{FakeNet, Script, certificate};
    use muster_sdk::health_check::*;

    let net = FakeNet::new()
        .responds(200)
        .presents(certificate(5))
        .accepts(Script::new().tls_with(certificate(90)));
    assert_eq!(net.peer_certificate(), None);
    assert_eq!(net.status_tls(&Tls::new(), &Request::get("/")), Ok(Ok(200)));
    assert_eq!(net.peer_certificate().unwrap().days_left, 5);

    let mut connection = net.connect(None).unwrap();
    connection.start_tls(None, true).unwrap();
    assert_eq!(connection.peer_certificate().unwrap().days_left, 90);
}

#[test]
fn lookup_detects_an_unchanged_file_by_its_cookie() {
    use muster_sdk::fake::FakeSources;
    use muster_sdk::member_lookup::*;
    use muster_sdk::nacos;

    struct Listed;

    impl MemberLookup for Listed {
        fn describe() -> Descriptor {
            Descriptor::new("listed", "0.1.0", "members from a file")
        }

        fn find(
            _: &ThisNode,
            _: &Settings,
            cookie: Option<&[u8]>,
            sources: &impl Sources,
        ) -> Result<Answer, Fault> {
            let next = Duration::from_secs(5);
            let file =
                sources.read("cluster.conf").map_err(|_| Fault::internal("cluster.conf cannot be read"))?;
            let stamp = nacos::stamp(&file.bytes);
            if cookie == Some(stamp.as_bytes()) {
                return Ok(Answer::same(next));
            }
            let members =
                nacos::members(&nacos::text(&file.bytes)).map_err(|bad| Fault::internal(bad.to_string()))?;
            Ok(Answer::members(members, stamp, next))
        }
    }

    let node = ThisNode { address: "10.0.0.1".into(), port: 8848, standalone: false };
    let find = |sources, cookie| Listed::find(&node, &Settings::default(), cookie, &sources);
    let file = || FakeSources::new().file("cluster.conf", "10.0.0.1\n10.0.0.2:8850 # spare\n", "1");
    let Ok(Answer::Changed(Members { members, cookie, .. })) = find(file(), None) else {
        panic!("a new list")
    };
    assert_eq!(members[1].port, Some(8850));
    assert!(matches!(find(file(), Some(&cookie)), Ok(Answer::Unchanged(5000))));
    assert!(find(FakeSources::new().broken_file("cluster.conf", FileError::Denied), None).is_err());
}

#[test]
fn sources_serve_scripted_records_and_responses() {
    use muster_sdk::fake::FakeSources;
    use muster_sdk::member_lookup::*;

    let db = Service {
        target: "a.example".into(),
        port: 8848,
        priority: 0,
        weight: 0,
        addresses: vec!["10.0.0.1".into()],
    };
    let sources = FakeSources::new()
        .resolves("name", Ok(vec!["10.0.0.1".into()]))
        .serves("records", Ok(vec![db]))
        .responds(200, "10.0.0.1")
        .responds(200, "10.0.0.2");
    assert_eq!(sources.addresses("name").unwrap(), ["10.0.0.1"]);
    let services = sources.services("records").unwrap();
    assert_eq!(Member::new(&services[0].addresses[0], Some(services[0].port)).port, Some(8848));
    assert_eq!(sources.addresses("other"), Err(NameError::Denied));
    assert_eq!(sources.fetch("url", &Request::get("")).unwrap().body, b"10.0.0.1");
    assert_eq!(sources.requests()[0].0, "url");
    // An API server with a private CA, whose certificate is in the setting `ca`.
    let tls = Tls::new().authorities("ca");
    assert_eq!(sources.fetch_tls("url", &tls, &Request::get("")).unwrap().unwrap().body, b"10.0.0.2");
    assert_eq!(sources.tls_options(), [tls]);
    assert!(sources.remaining() > Duration::ZERO);
}

#[test]
fn filter_selects_rows_by_a_label() {
    use muster_sdk::fake::{FakeSubscriber, FakeView, Row};
    use muster_sdk::push_filter::*;

    struct SameZone;

    impl PushFilter for SameZone {
        fn describe() -> Descriptor {
            Descriptor::new("same-zone", "0.1.0", "prefers the subscriber's zone")
        }

        fn select(
            _: &Service,
            who: &impl Subscriber,
            among: &impl View,
            _: &Settings,
        ) -> Result<Selection, Fault> {
            let Some(zone) = who.label("zone") else { return Ok(Selection::All) };
            let column = among.metadata("zone");
            let Some(code) = column.code(&zone) else { return Ok(Selection::All) };
            let rows = column.rows(|value| value == code);
            Ok(if any_serves(&rows, &among.states()) { Selection::Only(rows) } else { Selection::All })
        }
    }

    let near = Row::new("10.0.0.1", 80, "DEFAULT").metadata("zone", "a");
    let far = Row::new("10.0.0.2", 80, "DEFAULT").metadata("zone", "b");
    let who = FakeSubscriber::with(&[("zone", "a")]).at("10.1.0.1");
    let select =
        |rows| SameZone::select(&Service::named("shop"), &who, &FakeView::new(rows), &Settings::default());
    assert!(matches!(select([far.clone(), near.clone()]), Ok(Selection::Only(rows)) if rows == [1]));
    assert!(matches!(select([far, near.unhealthy()]), Ok(Selection::All)));
    assert_eq!(who.asked()[0], "label zone");
}

#[test]
fn view_returns_one_value_per_instance() {
    use muster_sdk::fake::{FakeSubscriber, FakeView, Row};
    use muster_sdk::push_filter::*;

    let among = FakeView::new([Row::new("10.0.0.1", 80, "A"), Row::new("10.0.0.2", 81, "B").disabled()]);
    assert_eq!((among.count(), among.ports(), among.weights()), (2, vec![80, 81], vec![1.0, 1.0]));
    assert_eq!(among.states(), [HEALTHY | ENABLED | EPHEMERAL, HEALTHY | EPHEMERAL]);
    assert!(serves(among.states()[0]) && !serves(among.states()[1]));
    assert_eq!((among.clusters().code("B"), among.addresses()[1].as_str()), (Some(2), "10.0.0.2"));
    assert_eq!(among.instance(1).map(|one| one.cluster), Some("B".to_owned()));

    let who = FakeSubscriber::default();
    assert_eq!((who.address().as_str(), who.app().as_str(), who.agent().as_str()), ("127.0.0.1", "", ""));
    assert_eq!(spread(&["shop", "10.1.0.1"]) % 100, spread(&["shop", "10.1.0.1"]) % 100);
}

#[test]
fn hook_retries_after_a_server_error() {
    use muster_sdk::event_hook::*;
    use muster_sdk::fake::FakeEndpoints;

    struct Posts;

    impl EventHook for Posts {
        fn describe() -> Descriptor {
            Descriptor::new("posts", "0.1.0", "posts summaries")
                .setting(Setting::secret("url", "the receiver"))
        }

        fn deliver(events: &[Event], _: &Settings, endpoints: &impl Endpoints) -> Result<Delivery, Fault> {
            let lines: Vec<_> = events.iter().map(|event| event.summary.as_str()).collect();
            Ok(Delivery::of(&endpoints.fetch("url", &Request::post("", lines.join("\n")))))
        }
    }

    let events = [Event::new("1", "test", "hello").with("service", "shop")];
    let endpoints = FakeEndpoints::new().responds(503, "").responds(200, "");
    let deliver = || Posts::deliver(&events, &Settings::default(), &endpoints).unwrap();
    assert_eq!([deliver(), deliver()], [Delivery::retry("HTTP status 503"), Delivery::Delivered]);
    assert_eq!(endpoints.requests()[1].1.body, b"hello");
}

#[test]
fn log_lines_are_kept_with_their_level() {
    use muster_sdk::fake::logged;
    use muster_sdk::log::{self, Level};

    log::debug("sending PING");
    log::info("connected");
    log::warn("slow response");
    log::error("login failed");
    assert_eq!(logged()[3], (Level::Error, "login failed".to_owned()));
}

#[test]
fn scripts_echo_wait_and_fail_a_handshake() {
    use muster_sdk::fake::{FakeNet, Script, StdNet};
    use muster_sdk::health_check::*;

    let echo = Script::new().answer(|received| received.to_vec()).wait(Duration::from_secs(1)).send("late");
    let net = FakeNet::new()
        .accepts(echo)
        .accepts(Script::new().tls_fails("expired"))
        .ends_after(Duration::from_millis(100));
    let (mut connection, mut answer) = (net.connect(None).unwrap(), [0; 8]);
    connection.write_all(b"hello").unwrap();
    assert_eq!(connection.read(&mut answer).unwrap(), 5);
    assert_eq!(DialError::from(connection.read(&mut answer).unwrap_err()), DialError::TimedOut);
    let failed = net.connect(None).unwrap().start_tls(None, true);
    assert_eq!(failed, Err(DialError::Tls("expired".to_owned())));
    assert_eq!((net.connections(), net.written(0)), (2, b"hello".to_vec()));

    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let real = StdNet::new(server.local_addr().unwrap(), Duration::from_secs(5));
    assert!(real.connect(None).is_ok());
}

#[test]
fn pooled_connection_is_kept_with_its_farewell() {
    use muster_sdk::fake::{FakeNet, Script};
    use muster_sdk::health_check::*;

    // Pool the connection, so that the next check needs no login.
    fn ping(net: &impl Net) -> Result<Verdict, DialError> {
        let mut connection = match net.kept() {
            Some(connection) => connection,
            None => {
                let mut new = net.connect(Some(Duration::from_millis(200)))?;
                new.start_tls(Some("db.example"), true)?;
                new
            }
        };
        connection.write_all(b"PING\r\n")?;
        connection.read_exact(&mut [0; 6])?;
        net.keep(connection, b"QUIT\r\n");
        Ok(Verdict::passed())
    }

    let net = FakeNet::new().accepts(Script::new().tls().expect("PING\r\n").send("+PONG\n"));
    assert_eq!(ping(&net), Ok(Verdict::passed()));
    assert_eq!((net.kept_with(), net.encrypted(0)), (Some(b"QUIT\r\n".to_vec()), true));
    assert_eq!(ping(&FakeNet::new().fails(DialError::TimedOut)), Err(DialError::TimedOut));
}

#[test]
fn fake_net_keeps_a_state_and_lists_ports() {
    use muster_sdk::fake::FakeNet;
    use muster_sdk::health_check::*;

    let net = FakeNet::new().has_state("1").lists_port(8081);
    assert_eq!(net.next_state(), b"1");
    net.save_state(b"2");
    assert_eq!((net.state(), net.next_state()), (b"1".to_vec(), b"2".to_vec()));
    let selected = [Some(8081), Some(8082), None].map(|port| net.select_port(port));
    assert_eq!(selected, [Ok(()), Err(DialError::Denied), Ok(())]);
    assert_eq!(net.selected_ports(), [Some(8081), None]);
}
