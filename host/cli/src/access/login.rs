//! Login, logout and bootstrap of the first administrator.

use super::{form, run_async};
use crate::identity::{self, KEY_FILE_PATH, password};
use crate::node_api::NodeClient;
use crate::{Failure, eprint_line, exit, print_line};
use http::Method;
use muster_base::text::decode_bom;
use std::path::{Path, PathBuf};

const LOGIN: &str = "/v3/auth/user/login";

#[derive(Debug, clap::Args)]
pub(crate) struct LoginArgs {
    /// User name
    #[arg(value_name = "USER", default_value = muster_access::DEFAULT_ADMIN)]
    user: String,
    #[command(flatten)]
    server: NodeClient,
}

pub(crate) fn log_in(login: &LoginArgs) -> Result<u8, Failure> {
    run_async(async {
        let LoginArgs { user, server } = login;
        let secret = password(&format!("password for {user}: "))?;
        let token = token(server, user, secret.reveal()).await?;
        let path = identity::store_login(&server.url, user, &token)?;
        server.print(&format!("logged in as {user}; the token is stored in {}", path.display()));
        Ok(exit::OK)
    })
}

async fn token(server: &NodeClient, user: &str, password: &str) -> Result<String, String> {
    let response = server.log_in(LOGIN, &[("username", user), ("password", password)]).await?;
    // With authentication disabled, a node accepts any password so that SDKs can connect.
    if response["anonymous"] == true {
        return Err(format!("{}: wrong user or password", server.url));
    }
    response["accessToken"].as_str().map(str::to_owned).ok_or_else(|| "the node returned no token".to_owned())
}

#[derive(Debug, clap::Args)]
pub(crate) struct LogoutArgs {
    #[command(flatten)]
    server: NodeClient,
}

pub(crate) fn log_out(logout: &LogoutArgs) -> Result<u8, Failure> {
    let removed =
        identity::remove_login(&logout.server.url).map_err(|reason| Failure::new(exit::FAILED, reason))?;
    match removed {
        Some(user) => {
            print_line(&format!("removed the stored token of {user}; it stays valid until it expires"))
        }
        None => print_line("not logged in to this node"),
    }
    Ok(exit::OK)
}

#[derive(Debug, clap::Args)]
pub(crate) struct BootstrapArgs {
    /// User name of the administrator
    #[arg(value_name = "USER", default_value = muster_access::DEFAULT_ADMIN)]
    user: String,
    /// File with the content of the node's first-administrator.token
    #[arg(long, value_name = "FILE")]
    token_file: Option<PathBuf>,
    #[command(flatten)]
    server: NodeClient,
}

impl BootstrapArgs {
    pub(super) async fn run(self) -> Result<(), String> {
        let Self { user, token_file, server } = self;
        let path = match token_file {
            Some(path) => path,
            None => bootstrap_token_path(&server).await?,
        };
        let token = std::fs::read(&path).map_err(|error| {
            format!("{}: {error}; run this command as the user that runs the node", path.display())
        })?;
        let token = String::from_utf8_lossy(&decode_bom(&token)).into_owned();
        let secret = password(&format!("new password for {user}: "))?;
        let fields =
            [("username", user.as_str()), ("password", secret.reveal()), ("bootstrapToken", token.trim())];
        let created = form(&server, Method::POST, "/v3/auth/user/admin", &fields).await?;
        server.print(&format!(
            "{user} is now the administrator of this cluster. Administration now requires a login: \
             `muster login {user}`"
        ));
        for (field, kind) in [("users", "user"), ("keys", "key")] {
            if let Some(names) = created["existing"][field].as_array().filter(|names| !names.is_empty()) {
                let names: Vec<String> = names.iter().map(ToString::to_string).collect();
                eprint_line(&format!(
                    "warning: these {field} were created before there was an administrator, and stay valid: {}. Review them with \
                     `muster access {kind} list`, and remove those you do not know with `muster access {kind} remove NAME`.",
                    names.join(", ")
                ));
            }
        }
        Ok(())
    }
}

/// Asks the node for the path of its bootstrap token. Rejects any other file name.
async fn bootstrap_token_path(server: &NodeClient) -> Result<PathBuf, String> {
    let files = form(server, Method::GET, KEY_FILE_PATH, &[]).await?;
    let path = files["first"].as_str().map(Path::new);
    let path = path.ok_or("this cluster already has an administrator; use `muster login`")?;
    match path.file_name() {
        Some(name) if name == muster_access::files::BOOTSTRAP_TOKEN_FILE => Ok(path.to_owned()),
        _ => Err("the node returned an unexpected token file path".into()),
    }
}
