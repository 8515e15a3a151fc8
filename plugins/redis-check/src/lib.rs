//! `REDIS`: an instance is healthy if the server has its data, serves commands and has the required role.
//!
//! `host/docs/operations/database-checks.md` lists the verdicts.

mod client;

use client::Error;
use muster_sdk::health_check::*;

/// Checks a Redis or Valkey server.
pub struct Redis;

impl HealthCheck for Redis {
    fn describe() -> Descriptor {
        Descriptor::new("REDIS", env!("CARGO_PKG_VERSION"), "the server has its data and serves commands")
            .setting(Setting::text("user", "ACL user name; empty for the default user").default(""))
            .setting(Setting::secret("password", "the user's password"))
            .setting(
                Setting::choice("role", &["any", "primary", "replica"], "the role that the server must have")
                    .default("any"),
            )
            .with_tls()
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        Tls::of(settings).err().into_iter().collect()
    }

    /// Reuses the connection of the previous check, which saves the handshakes and the login.
    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        if let Some(info) = net.kept().and_then(|connection| query(connection, None, net).ok()) {
            return Ok(replication_verdict(&info, settings.text("role")));
        }
        let tls = Tls::of(settings)?;
        let mut connection = match net.connect(None) {
            Ok(connection) => connection,
            Err(error) => return Ok(error.verdict("redis")),
        };
        if let Some(tls) = &tls
            && let Err(error) = connection.secure(tls)?
        {
            return Ok(error.verdict("redis"));
        }
        let password = settings.text("password");
        let login = match settings.text("user") {
            "" if password.is_empty() => None,
            "" => Some(vec!["AUTH", password]),
            user => Some(vec!["AUTH", user, password]),
        };
        Ok(match query(connection, login.as_deref(), net) {
            Ok(info) => replication_verdict(&info, settings.text("role")),
            Err(error) => error_verdict(error, password),
        })
    }
}

/// Returns the replication section of `INFO`, and keeps the connection for the next check.
fn query<N: Net>(mut connection: N::Connection, login: Option<&[&str]>, net: &N) -> Result<String, Error> {
    // `INFO` succeeds while the server loads its data or refuses stale reads; `PING` does not.
    let commands: Vec<&[&str]> = login.into_iter().chain([&["PING"][..], &["INFO", "replication"]]).collect();
    let info = client::pipeline(&mut connection, &commands)?;
    net.keep(connection, &[]);
    Ok(info)
}

fn replication_verdict(info: &str, required_role: &str) -> Verdict {
    let field = |name: &str| info.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
    let role = match field("role") {
        Some("master") => "primary",
        Some("slave" | "replica") => "replica",
        _ => return Verdict::inconclusive("redis.role-unknown", "the server does not report its role"),
    };
    let is_linked = field("master_link_status") == Some("up");
    let verdict = if !["any", role].contains(&required_role) {
        Verdict::failed("redis.role", format!("the server is a {role}, not a {required_role}"))
    } else if role == "primary" || is_linked {
        Verdict::passed()
    } else if field("master_link_down_since_seconds") == Some("-1") {
        Verdict::failed("redis.syncing", "the replica has not received its primary's data yet")
    } else {
        Verdict::warning("redis.link-down", "the replica has lost its primary")
    };
    match role {
        "replica" => verdict.fact("role", role).fact("link", if is_linked { "up" } else { "down" }),
        _ => verdict.fact("role", role),
    }
}

/// Returns the verdict for an error. One that says nothing about the server's health, such as a wrong
/// password, is inconclusive.
fn error_verdict(error: Error, password: &str) -> Verdict {
    let reply = match error {
        Error::Dial(error) => return error.verdict("redis"),
        Error::Protocol => {
            return Verdict::failed("redis.protocol", "the response is not the Redis protocol");
        }
        Error::Server(reply) => reply,
    };
    // The error for an unknown command repeats the arguments, possibly shortened.
    let message = reply.split(", with args").next().unwrap_or_default();
    let message = if password.is_empty() { message.to_owned() } else { message.replace(password, "***") };
    match reply.split_once(' ').unwrap_or((&reply, "")) {
        ("LOADING", _) => Verdict::failed_now("redis.loading", message),
        ("NOAUTH" | "WRONGPASS" | "NOPERM" | "DENIED", _) => {
            Verdict::inconclusive("redis.access-denied", message)
        }
        ("ERR", text) if text.contains("AUTH") || text.contains("password") => {
            Verdict::inconclusive("redis.access-denied", message)
        }
        ("ERR", text) if text.starts_with("max number of clients") => {
            Verdict::inconclusive("redis.too-many-connections", message)
        }
        ("ERR", text) if text.starts_with("unknown command") => {
            Verdict::inconclusive("redis.role-unknown", message)
        }
        _ => Verdict::failed("redis.error", message),
    }
}

muster_sdk::export_health_check!(Redis);

#[cfg(test)]
mod tests;
