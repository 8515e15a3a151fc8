//! `muster access`, `muster login` and `muster audit`: who may do what, and who did it.

mod audit;
mod key;
pub(crate) mod lockouts;
mod login;
mod role;
mod user;

pub(super) use audit::{Audit, run as audit};
pub(super) use login::{Login, Logout, log_in, log_out};

use super::node_api::Server;
use super::{Failure, exit, print_line, runtime};
use form_urlencoded::Serializer;
use http::Method;
use muster_server::rights::{Api, apis};
use serde_json::Value;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Create the first administrator, once for the whole cluster
    ///
    /// On the machine of a member, as the user that the node runs as: the node names a file that only that user can read, and its
    /// text is the proof. From elsewhere, save the text of that file and name it with --token-file.
    #[command(alias = "first")]
    Bootstrap(login::First),
    /// Say who you are to the node, and whether you administer
    Whoami {
        #[command(flatten)]
        server: Server,
    },
    /// Say whether somebody may do something, and which permission decides
    ///
    /// Example: muster access check dana write dev:DEFAULT_GROUP:config/app.yaml
    Check {
        /// The user, or key:NAME
        user: String,
        /// read or write
        action: String,
        /// NAMESPACE:GROUP:config/NAME, NAMESPACE:GROUP:naming/NAME, or such as plugins/NAME
        resource: String,
        #[command(flatten)]
        server: Server,
    },
    /// List every request that a node answers, with the right that it needs
    #[command(alias = "rights")]
    Permissions {
        /// Only those with this text in them, such as config
        text: Option<String>,
    },
    /// People who log in
    User {
        #[command(subcommand)]
        command: user::Command,
    },
    /// What users may do
    Role {
        #[command(subcommand)]
        command: role::Command,
    },
    /// Keys for machines, such as CI and exporters
    Key {
        #[command(subcommand)]
        command: key::Command,
    },
}

/// What a node answers to a form.
async fn form(server: &Server, method: Method, path: &str, fields: &[(&str, &str)]) -> Result<Value, String> {
    let form = Serializer::new(String::new()).extend_pairs(fields).finish();
    server.send_form(method, path, form).await
}

fn done(work: impl Future<Output = Result<u8, String>>) -> Result<u8, Failure> {
    runtime()?.block_on(work).map_err(|why| Failure::new(exit::FAILED, why))
}

pub(super) fn run(command: Command) -> Result<u8, Failure> {
    done(async {
        match command {
            Command::Bootstrap(first) => first.run().await?,
            Command::Whoami { server } => {
                let me = form(&server, Method::GET, "/v3/admin/muster/access/me", &[]).await?;
                let name = me["name"].as_str().unwrap_or("nobody in particular");
                let what = if me["administrator"] == true { ", who administers" } else { "" };
                server.print(&format!("{name}{what}"));
            }
            Command::Check { user, action, resource, server } => {
                let fields = [("user", user.as_str()), ("action", &action), ("resource", &resource)];
                let answer = form(&server, Method::GET, "/v3/admin/muster/access/check", &fields).await?;
                let is_allowed = answer["allowed"] == true;
                let word = if is_allowed { "yes" } else { "no" };
                print_line(&format!("{word}: {}", answer["why"].as_str().unwrap_or_default()));
                return Ok(if is_allowed { exit::OK } else { exit::FAILED });
            }
            Command::Permissions { text } => {
                for Api { asked, what, right } in apis() {
                    let line = format!("{asked:<6}  {right:<18}  {what}");
                    if text.as_ref().is_none_or(|text| line.to_lowercase().contains(&text.to_lowercase())) {
                        print_line(&line);
                    }
                }
            }
            Command::User { command } => command.run().await?,
            Command::Role { command } => command.run().await?,
            Command::Key { command } => command.run().await?,
        }
        Ok(exit::OK)
    })
}
