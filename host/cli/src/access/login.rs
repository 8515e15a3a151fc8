//! Login, logout and bootstrap of the first administrator.

use crate::identity::{self, password};
use crate::node_api::NodeClient;
use crate::{Failure, eprint_line, exit, print_line, runtime, warn};
use http::header::AUTHORIZATION;
use muster_access::providers::s256;
use muster_api::Route;
use muster_api::access::{
    BootstrapAdministrator, GetCredentialFiles, GetSession, LogIn, LoginToken, RedeemLoginCode,
};
use muster_api::common::Verbatim;
use muster_base::escape;
use muster_base::text::read_text;
use serde_json::Value;
use std::path::PathBuf;

#[derive(Debug, clap::Args)]
pub(crate) struct LoginArgs {
    /// User name, local or in the LDAP directory
    #[arg(value_name = "USER", default_value = muster_access::DEFAULT_ADMIN)]
    user: String,
    /// Log in at the OIDC provider: open the address that is printed in any browser, and paste the code
    /// that it shows
    #[arg(long, conflicts_with = "user")]
    sso: bool,
    #[command(flatten)]
    server: NodeClient,
}

pub(crate) fn log_in(login: &LoginArgs) -> Result<u8, Failure> {
    runtime()?.block_on(async {
        let LoginArgs { user, sso, server } = login;
        let token =
            if *sso { single_sign_on(server).await? } else { log_in_with_password(server, user).await? };
        let path = identity::store_login(&server.url, &token.username, &token.access_token)?;
        print_line(&format!(
            "Logged in as {}. The token is stored in {}.",
            escape::line(&token.username),
            path.display()
        ));
        Ok(exit::OK)
    })
}

async fn log_in_with_password(server: &NodeClient, user: &str) -> Result<LoginToken, Failure> {
    let secret = password(&format!("password for {user}: "))?;
    let request = LogIn { username: user.into(), password: Verbatim(secret.reveal().into()) };
    match request_token(server, &request).await {
        Err(failure) if lacks_administrator(server, &failure).await => Err(Failure::failed(format!(
            "{failure}\nThis cluster has no administrator yet; create one with `muster access bootstrap`."
        ))),
        result => result,
    }
}

/// Returns whether a login was refused by a cluster whose first administrator is missing.
async fn lacks_administrator(server: &NodeClient, failure: &Failure) -> bool {
    let has_other_cause = matches!(failure, Failure::Request(request) if !request.error.is_denied());
    !has_other_cause && send_login(server, &GetSession {}).await.is_ok_and(|session| session.setup_required)
}

/// Logs in without storing the token.
pub(super) async fn try_password(
    server: &NodeClient,
    user: &str,
    password: Verbatim,
) -> Result<LoginToken, Failure> {
    request_token(server, &LogIn { username: user.into(), password }).await
}

async fn request_token(server: &NodeClient, request: &LogIn) -> Result<LoginToken, Failure> {
    let token = send_login(server, request).await?;
    // With authentication disabled, a node accepts any password so that SDKs can connect.
    if token.anonymous {
        let reason = token.refusal.as_deref().unwrap_or("wrong user or password");
        return Err(Failure::failed(format!("{}: {reason}", server.url)));
    }
    Ok(token)
}

/// Needs neither a browser on this machine nor a port, so it works over SSH.
async fn single_sign_on(server: &NodeClient) -> Result<LoginToken, Failure> {
    let Some(url) = send_login(server, &GetSession {}).await?.oidc_login_url else {
        return Err(Failure::failed(format!(
            "{}: OIDC is not configured; log in with `muster login USER`",
            server.url
        )));
    };
    let verifier = format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>());
    eprint_line(&format!(
        "Open this address in a browser, and sign in:\n\n{}?challenge={}\n",
        escape::line(&url),
        s256(&verifier)
    ));
    let code = password("code that the page shows: ")?;
    send_login(
        server,
        &RedeemLoginCode { code: Verbatim(code.reveal().into()), verifier: Verbatim(verifier) },
    )
    .await
}

/// Sends a request of a login. It needs no other credentials, so the key file fallback is disabled.
async fn send_login<R: Route>(server: &NodeClient, request: &R) -> Result<R::Response, Failure> {
    let sent = server
        .send(request, |request| request.with_header(AUTHORIZATION.as_str(), "none".into()).read_only());
    Ok(sent.await?.data)
}

#[derive(Debug, clap::Args)]
pub(crate) struct LogoutArgs {
    #[command(flatten)]
    server: NodeClient,
}

pub(crate) fn log_out(logout: &LogoutArgs) -> Result<u8, Failure> {
    match identity::remove_login(&logout.server.url)? {
        Some(user) => {
            print_line(&format!("Removed the stored token of {user}. It stays valid until it expires."))
        }
        None => print_line("You are not logged in to this node."),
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
    pub(super) async fn run(self) -> Result<(), Failure> {
        let Self { user, token_file, server } = self;
        if !send_login(&server, &GetSession {}).await?.setup_required {
            return confirm_administrator(&server, &user).await;
        }
        let path = match token_file {
            Some(path) => path,
            None => bootstrap_token_path(&server).await?,
        };
        let token = read_text(&path).map_err(|error| {
            let path = path.display();
            Failure::failed(format!("{path}: {error}; run this command as the user that runs the node"))
        })?;
        let secret = password(&format!("new password for {user}: "))?;
        let request = BootstrapAdministrator {
            bootstrap_token: Verbatim(token.trim().into()),
            username: Some(user.clone()),
            password: Some(Verbatim(secret.reveal().into())),
        };
        let created = server.call(&request).await?.data;
        print_line(&format!(
            "{user} is now the administrator of this cluster. Administration now requires a login: \
             `muster login {user}`"
        ));
        let Some(existing) = created.and_then(|created| created.existing) else { return Ok(()) };
        for (names, kind) in [(existing.users, "user"), (existing.keys, "key")] {
            if !names.is_empty() {
                let names: Vec<_> = names.into_iter().map(|name| Value::from(name).to_string()).collect();
                warn(format!(
                    "these {kind}s were created before there was an administrator, and stay valid: {}. \
                     Review them with `muster access {kind} list`, and remove those you do not know with \
                     `muster access {kind} remove NAME`.",
                    names.join(", ")
                ));
            }
        }
        Ok(())
    }
}

/// Succeeds if the cluster already has the administrator that `bootstrap` would create.
async fn confirm_administrator(server: &NodeClient, user: &str) -> Result<(), Failure> {
    let login = async {
        let secret = password(&format!("password for {user}: "))?;
        try_password(server, user, Verbatim(secret.reveal().into())).await
    };
    let cause = match login.await {
        Ok(token) if token.global_admin => {
            print_line(&format!("{user} is already an administrator, and has this password."));
            return Ok(());
        }
        Ok(_) => format!("{user} is not one"),
        Err(failure) => format!("a login as {user} failed: {failure}"),
    };
    Err(Failure::failed(format!("this cluster already has an administrator, and {cause}")))
}

/// Asks the node for the path of its bootstrap token. Rejects any other file name.
async fn bootstrap_token_path(server: &NodeClient) -> Result<PathBuf, Failure> {
    let Some(path) = server.call(&GetCredentialFiles {}).await?.data.first else {
        return Err(Failure::failed("this cluster already has an administrator; use `muster login`"));
    };
    match path.file_name() {
        Some(name) if name == muster_access::files::BOOTSTRAP_TOKEN_FILE => Ok(path),
        _ => Err(Failure::failed("the node returned an unexpected token file path")),
    }
}
