//! Fetches a list of `HOST:PORT` lines from `url`. The test may select a defect by patching the component.
//! The variant `mutant` takes it from a last line `mutate NAME`, in calls that have a cookie.

#![cfg(target_family = "wasm")]
#[path = "../base/lookup.rs"]
mod base;
use base::*;

struct Guest;

/// The defect's name follows `wrong=`, padded with spaces. An unknown name gives another correct version.
static WAY: [u8; 22] = *b"wrong=honest          ";

impl Behaviour for Guest {
    fn find(_: ThisNode, _: Settings, cookie: Option<Vec<u8>>) -> Result<Answer, Fault> {
        // `black_box` prevents constant folding, so the patched bytes are read.
        let way = String::from_utf8_lossy(&std::hint::black_box(&WAY)[6..]).trim().to_owned();
        let request = fetch::Request {
            method: "GET".into(),
            path: String::new(),
            headers: vec![],
            body: vec![],
            timeout_ms: None,
        };
        let response = fetch::send(Some("url"), &request).ok().filter(|response| response.status == 200);
        let body = response.ok_or_else(|| Fault::Internal("the source is down".into()))?.body;
        let text = String::from_utf8_lossy(&body).into_owned();
        let mutation =
            text.split_once("mutate ").filter(|_| way == "mutant" && cookie.is_some()).map(|(_, name)| name);
        let is_mutated = mutation.is_some_and(|name| name != "nothing");
        if mutation == Some("frozen") || (cookie.as_ref() == Some(&body) && !is_mutated) {
            return Ok(Answer::Unchanged(1000));
        }
        let mut members = Vec::new();
        for (address, port) in text.lines().filter_map(|line| line.split_once(':')) {
            let port: u16 = port.parse().expect("a port");
            let ports = match way.as_str() {
                "grpc-port" => vec![port + 1000],
                "two-ports" => vec![port, port + 1000],
                _ => vec![port],
            };
            members
                .extend(ports.into_iter().map(|port| Member { port: Some(port), ..member(address, vec![]) }));
        }
        if way == "first-only" || (way == "first-of-four" && members.len() == 4) {
            members.truncate(1);
        }
        if way == "first-three" {
            members.truncate(3);
        }
        if let Some(Member { address, port, metadata }) = members.last_mut() {
            match mutation.unwrap_or_default() {
                "address" => *address = "127.0.0.77".into(),
                "port" => *port = None,
                "metadata" => metadata.push(("site".into(), "other".into())),
                "one-less" => drop(members.pop()),
                "one-more" => members.push(member("127.0.0.77", vec![])),
                "empty" => members.clear(),
                "trap" => panic!("told to"),
                "fault" => return Err(Fault::Internal("told to".into())),
                _ => {}
            }
        }
        Ok(Answer::Changed(Members { members, cookie: body, next_ms: 1000 }))
    }
}

guest!(Guest);
