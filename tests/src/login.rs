//! Nodes that require authentication.

use crate::node::binary;
use crate::process::run;
use crate::secrets::MARKER;
use crate::{Config, Node, Reply, Request, encode};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::hmac;
use serde_json::Value;
use std::process::Command;
use std::time::Duration;

/// The password of the first administrator.
pub fn admin_password() -> String {
    format!("{MARKER}-nacos")
}

/// Starts a node that requires clients to log in, and creates its administrator.
///
/// # Panics
/// If either step fails.
#[track_caller]
pub fn start_with_auth(config: Config) -> Node {
    let node = Node::with(config.text("access", "clients", "login"));
    bootstrap_admin(&node);
    node
}

/// Creates the first administrator, `nacos`, with the bootstrap token from the data directory.
///
/// # Panics
/// If an administrator already exists.
#[track_caller]
pub fn bootstrap_admin(node: &Node) {
    let file = node.data().join("first-administrator.token");
    // A member writes the file only once it has loaded the users.
    let read =
        || std::fs::read_to_string(&file).map_err(|error| format!("the bootstrap token file: {error}"));
    let token = crate::eventually(Duration::from_secs(30), read);
    let form = format!("password={}&bootstrapToken={}", encode(&admin_password()), token.trim());
    let reply = node.send(&Request::new("POST", "/nacos/v1/auth/users/admin").form(form));
    assert_eq!(reply.json()["username"], "nacos", "{}", reply.body);
}

/// Logs in over v1, with a form.
#[track_caller]
pub fn log_in(node: &Node, name: &str, password: &str) -> Reply {
    let form = format!("username={}&password={}", encode(name), encode(password));
    node.send(&Request::new("POST", "/nacos/v1/auth/users/login").form(form))
}

/// Returns the access token from a login response.
#[track_caller]
pub fn token_of(reply: &Reply) -> String {
    reply.json()["accessToken"].as_str().expect("a token").to_owned()
}

/// Returns a command of the CLI for `node`. It stores its logins in the node's directory, and without one acts as the
/// node's user.
pub fn cli(node: &Node, arguments: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.args(arguments).args(["--server", &format!("http://{}", node.addr)]);
    command.env("XDG_CONFIG_HOME", node.directory());
    command
}

/// Runs a command of [`cli`] that must succeed, and returns its output.
#[track_caller]
pub fn run_cli(node: &Node, arguments: &[&str]) -> String {
    run(&mut cli(node, arguments), Duration::from_secs(60))
}

/// The key with which the Nacos of the tests signs its tokens.
const NACOS_KEY: &[u8] = b"the token key of a test's Nacos, and no other";

/// Returns that key as Nacos's settings have it.
pub fn nacos_secret() -> String {
    STANDARD.encode(NACOS_KEY)
}

/// Returns the token that Nacos would issue with these JSON `claims`.
pub fn nacos_token(claims: &str) -> String {
    let signed = [r#"{"alg":"HS256"}"#, claims].map(|part| URL_SAFE_NO_PAD.encode(part)).join(".");
    let signature = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, NACOS_KEY), signed.as_bytes());
    format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
}

/// A logged-in user.
#[derive(Clone, Debug)]
pub struct UserSession<'n> {
    /// The node.
    pub node: &'n Node,
    /// Access token.
    pub token: String,
}

impl<'n> UserSession<'n> {
    /// Logs in as the first administrator.
    #[track_caller]
    pub fn admin(node: &'n Node) -> Self {
        Self { node, token: token_of(&log_in(node, "nacos", &admin_password())) }
    }

    /// Creates a user with a dedicated role that has `permissions`, and logs in as that user.
    #[track_caller]
    pub fn create_user(&self, name: &str, permissions: &[(&str, &str)]) -> Self {
        let (node, password) = (self.node, format!("{MARKER}-{name}"));
        self.send("POST", &format!("/nacos/v1/auth/users?username={name}&password={password}")).json();
        self.grant(&format!("role-of-{name}"), name, permissions);
        Self { node, token: token_of(&log_in(node, name, &password)) }
    }

    /// Assigns a role to a user or group, and adds `permissions` to the role.
    #[track_caller]
    pub fn grant(&self, role: &str, name: &str, permissions: &[(&str, &str)]) {
        self.send("POST", &format!("/nacos/v1/auth/roles?username={name}&role={role}")).json();
        for (resource, action) in permissions {
            let query = format!("role={role}&resource={}&action={action}", encode(resource));
            self.send("POST", &format!("/nacos/v1/auth/permissions?{query}")).json();
        }
    }

    /// Sends a request as this user.
    pub fn send(&self, method: &str, target: &str) -> Reply {
        let bearer = format!("Bearer {}", self.token);
        self.node.send(&Request::new(method, target).header("Authorization", &bearer))
    }

    /// Sends a `GET` as this user and returns the response's `data`.
    #[track_caller]
    pub fn data(&self, target: &str) -> Value {
        self.send("GET", target).data()
    }
}
