//! Returns the local node, unless the test selects a defect by patching the component.

#![cfg(target_family = "wasm")]
#[path = "../base/lookup.rs"]
mod base;
use base::*;

struct Guest;

/// The defect's name follows `wrong=`, padded with spaces. An unknown name gives another correct version.
static WAY: [u8; 22] = *b"wrong=honest          ";

fn way() -> String {
    // `black_box` prevents constant folding, so the patched bytes are read.
    String::from_utf8_lossy(&std::hint::black_box(&WAY)[6..]).trim().to_owned()
}

impl Behaviour for Guest {
    fn validate() -> Vec<Problem> {
        Vec::from_iter((way() == "strict").then(|| Problem { key: "url".into(), message: "is wrong".into() }))
    }

    fn find(node: ThisNode, _: Settings, _: Option<Vec<u8>>) -> Result<Answer, Fault> {
        let members = match way().as_str() {
            "nobody" => vec![],
            "others" => vec![member("127.0.0.77", vec![])],
            "breaks" => panic!("asked for members"),
            _ => vec![Member { address: node.address, port: Some(node.port), metadata: vec![] }],
        };
        Ok(Answer::Changed(Members { members, cookie: vec![], next_ms: 1000 }))
    }
}

guest!(Guest);
