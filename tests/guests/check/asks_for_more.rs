//! A health check that imports `files`, which only member lookups may use.

#![cfg(target_family = "wasm")]

wit_bindgen::generate!({
    path: "../../wit/since_v0.1.8",
    inline: "
        package test:guest;
        world greedy {
            include muster:plugin/health-check@0.1.8;
            import muster:plugin/files@0.1.8;
        }
    ",
    world: "test:guest/greedy",
    generate_all,
});

use exports::muster::plugin::{
    about,
    checker::{self, Outcome, Target, Verdict},
};
use muster::plugin::{
    files,
    types::{Descriptor, Fault, Problem},
};

struct Component;

impl about::Guest for Component {
    fn describe() -> Descriptor {
        Descriptor { name: "guest".into(), version: "1.0.0".into(), summary: String::new(), settings: vec![] }
    }
    fn validate(_: Vec<(String, String)>) -> Vec<Problem> {
        Vec::new()
    }
}

impl checker::Guest for Component {
    fn check(_: Target, _: Vec<(String, String)>) -> Result<Verdict, Fault> {
        let message = format!("{:?}", files::read("cluster.conf").map(|content| content.stamp));
        Ok(Verdict { outcome: Outcome::Passed, code: String::new(), message, facts: vec![] })
    }
}

export!(Component);
