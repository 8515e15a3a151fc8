//! `REDIS`: an instance is healthy if the server has its data, serves commands and has the required role.
//!
//! `host/docs/reference/check-codes.md` lists the verdicts.

mod client;
mod error;
mod info;
#[path = "../../mysql-check/src/lineage.rs"]
mod lineage;
mod status;

use client::Client;
use error::Error;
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
            .setting(lineage::setting())
            .with_tls()
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        Tls::of(settings).err().into_iter().collect()
    }

    /// Reuses the connection of the previous check, which saves the handshakes and the login.
    fn check(_: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault> {
        let role = settings.text("role");
        let password = settings.text("password");
        let pooled =
            net.kept().and_then(|connection| probe(Client::new(connection), None, settings, net).ok());
        if let Some(verdict) = pooled {
            return Ok(verdict);
        }
        let tls = Tls::of(settings)?;
        let login = match settings.text("user") {
            "" if password.is_empty() => None,
            "" => Some(vec!["AUTH", password]),
            user => Some(vec!["AUTH", user, password]),
        };
        let tls = tls.as_ref();
        let login = login.as_deref();
        let result = connect(net, tls).and_then(|client| match probe(client, login, settings, net) {
            // twemproxy closes the connection on `INFO`, and drops the replies to earlier commands.
            Err(Error::Dial(DialError::Closed)) => {
                ping(&mut connect(net, tls)?, login, &[])?;
                match role {
                    "any" => Ok(Verdict::passed()),
                    _ => Err(Error::RoleUnknown("the server closes the connection on INFO".to_owned())),
                }
            }
            result => result,
        });
        result.or_else(|error| error.into_verdict(password))
    }
}

fn connect<N: Net>(net: &N, tls: Option<&Tls>) -> Result<Client<N::Connection>, Error> {
    let mut connection = net.connect(None).map_err(Error::Dial)?;
    if let Some(tls) = tls {
        connection.secure(tls).map_err(Error::Settings)?.map_err(Error::Dial)?;
    }
    Ok(Client::new(connection))
}

/// Returns the verdict, and keeps the connection for the next check.
fn probe<N: Net>(
    mut client: Client<N::Connection>,
    login: Option<&[&str]>,
    settings: &Settings,
    net: &N,
) -> Result<Verdict, Error> {
    ping(&mut client, login, &status::COMMANDS)?;
    let verdict = status::verdict(&mut client, settings.text("role"), lineage::is_followed(settings))?;
    net.keep(client.into_connection(), &[]);
    Ok(verdict)
}

/// Sends `login`, `PING` and `more` in one write, and leaves the replies to `more` unread.
///
/// `INFO` succeeds while the server loads its data or refuses stale reads; `PING` does not.
fn ping(client: &mut Client<impl Connection>, login: Option<&[&str]>, more: &[&[&str]]) -> Result<(), Error> {
    let required: Vec<&[&str]> = login.into_iter().chain([&["PING"][..]]).collect();
    client.send(&[&required[..], more].concat())?;
    required.iter().try_for_each(|_| client.receive()?.map(drop).map_err(Error::Server))
}

muster_sdk::export_health_check!(Redis);

#[cfg(test)]
mod tests;
