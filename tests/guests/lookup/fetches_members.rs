//! Fetches a list of `HOST:PORT` lines from `url`. The test may select a defect by patching the component.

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
        if cookie.as_ref() == Some(&body) {
            return Ok(Answer::Unchanged(1000));
        }
        let mut members = Vec::new();
        for (address, port) in String::from_utf8_lossy(&body).lines().filter_map(|line| line.split_once(':'))
        {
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
        Ok(Answer::Changed(Members { members, cookie: body, next_ms: 1000 }))
    }
}

guest!(Guest);
