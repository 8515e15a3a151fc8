//! `muster access test`.

use crate::identity::password;
use crate::node_api::NodeClient;
use crate::output::OutputArgs;
use crate::{Failure, exit, print_line};
use muster_api::access::{ProviderTestStep, TestProvider};
use muster_api::common::Verbatim;
use std::time::Duration;

/// Longer than the highest `access.ldap.timeout`.
const TIMEOUT: Duration = Duration::from_secs(90);

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Connect and bind to the LDAP directory, and read its bases or look up a person's groups and roles
    Ldap {
        /// Name to look up
        user: Option<String>,
        /// Also try the person's password; prompts for it or reads it from standard input
        #[arg(long, requires = "user")]
        password: bool,
        #[command(flatten)]
        output: OutputArgs,
        #[command(flatten)]
        server: NodeClient,
    },
    /// Read the OIDC provider's metadata and keys, try the client secret, and show the redirect
    /// URI to register
    Oidc {
        #[command(flatten)]
        output: OutputArgs,
        #[command(flatten)]
        server: NodeClient,
    },
}

impl Command {
    pub(super) async fn run(self) -> Result<u8, Failure> {
        let (provider, username, asks_password, output, server) = match self {
            Self::Ldap { user, password, output, server } => ("ldap", user, password, output, server),
            Self::Oidc { output, server } => ("oidc", None, false, output, server),
        };
        let secret = asks_password.then(|| password("password: ")).transpose()?;
        let password = secret.map(|secret| Verbatim(secret.reveal().into()));
        let request = TestProvider { provider: provider.into(), username, password };
        let test = server.send(&request, |request| request.with_timeout(TIMEOUT).read_only()).await?;
        if !output.print(&test.json)? {
            for ProviderTestStep { name, ok, detail } in test.escaped()?.steps {
                print_line(&format!("{:<6}  {name}: {detail}", if ok { "ok" } else { "FAILED" }));
            }
        }
        Ok(if test.data.steps.iter().all(|step| step.ok) { exit::OK } else { exit::FAILED })
    }
}
