//! The settings of a site, what a node reports of it, and a scripted stand-in for its members.

use crate::observe::SHORT_TIMEOUT;
use crate::ports::stop_listening;
use crate::wait::ensure;
use crate::{Node, eventually};
use serde_json::Value;
use std::io::{self, BufRead, BufReader};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;

/// Returns the URL of a member on loopback.
pub fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}/nacos")
}

/// Returns a `[[site]]` that covers all services of the default namespace.
pub fn table(name: &str, urls: &[String]) -> String {
    format!("[[site]]\nname = {name:?}\nurls = {urls:?}\nnamespace = \"public\"\nservice = \"*\"\n")
}

/// Returns what `node` reports of a site, or null.
#[track_caller]
pub fn status(node: &Node, site: &str) -> Value {
    let status = node.get("/nacos/v3/admin/muster/status").data();
    let mut sites = status["sites"].as_array().into_iter().flatten();
    sites.find(|one| one["name"] == site).cloned().unwrap_or_default()
}

/// Waits until `node` has read a site, and has `copies` from it.
#[track_caller]
pub fn wait_for_copies(node: &Node, site: &str, copies: usize) -> Value {
    eventually(SHORT_TIMEOUT, || {
        let status = status(node, site);
        let is_read = status["silent"] == false && status["error"].is_null();
        ensure(is_read && status["copies"] == copies, || format!("{site}: {status}")).map(|()| status)
    })
}

/// Waits until the last error of a site contains `cause`.
#[track_caller]
pub fn wait_for_error(node: &Node, site: &str, cause: &str) -> Value {
    eventually(SHORT_TIMEOUT, || {
        let status = status(node, site);
        let has_cause = status["error"].as_str().is_some_and(|error| error.contains(cause));
        ensure(has_cause, || format!("{site}: no {cause:?} in {status}")).map(|()| status)
    })
}

/// Waits until the file with the copies of a site contains `text`.
#[track_caller]
pub fn wait_until_saved(node: &Node, site: &str, text: &str) {
    eventually(SHORT_TIMEOUT, || {
        let saved = std::fs::read_to_string(node.data().join(format!("sites/{site}.json")));
        ensure(saved.as_ref().is_ok_and(|saved| saved.contains(text)), || format!("{site}: {saved:?}"))
    });
}

/// A server on loopback that can send any bytes.
#[derive(Debug)]
pub struct MockSite {
    /// Its port on 127.0.0.1.
    pub port: u16,
    listener: Arc<TcpListener>,
}

impl MockSite {
    /// Calls `respond` with the head of each request, on a thread of its own, and then closes the connection.
    ///
    /// # Panics
    /// If no port is free.
    pub fn open(respond: impl Fn(&str, &mut TcpStream) -> io::Result<()> + Send + Sync + 'static) -> Self {
        let listener = Arc::new(TcpListener::bind("127.0.0.1:0").expect("a free port"));
        let mock = Self { port: listener.local_addr().expect("bound").port(), listener: listener.clone() };
        let respond = Arc::new(respond);
        std::thread::spawn(move || {
            while let Ok((mut stream, _)) = listener.accept() {
                let respond = respond.clone();
                std::thread::spawn(move || {
                    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
                    let head: Vec<_> = lines.take_while(|line| !line.is_empty()).collect();
                    // The client may have disconnected.
                    let _ = respond(&head.join("\n"), &mut stream);
                });
            }
        });
        mock
    }
}

impl Drop for MockSite {
    fn drop(&mut self) {
        stop_listening(&self.listener);
    }
}
