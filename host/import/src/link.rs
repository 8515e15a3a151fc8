//! Decides how a `--two-way` link starts.

use super::arguments::{ImportArgs, split_urls};
use super::lease::{self, Lease, shorten};
use crate::migration;
use crate::source::{Error, Server, ServerOptions};
use muster_base::escape;
use muster_command::{Failure, eprint_line};
use muster_core::migration::{Migration, MigrationSide};
use tokio::time::{Instant, sleep};

/// The start of a link.
pub(super) struct LinkStart {
    /// The migration that an earlier link has begun.
    pub resumed: Option<Migration>,
    pub writable: MigrationSide,
}

impl LinkStart {
    /// Returns `None` without `--two-way`. Fails if the command would follow beside another link.
    pub(super) async fn new(arguments: &ImportArgs) -> Result<Option<Self>, Failure> {
        let server = &arguments.server;
        if !arguments.two_way {
            if arguments.follow && migration::read(server).await?.is_some() {
                return Err(Failure::failed(
                    "a migration is in progress: add --two-way, or run `muster migration end`",
                ));
            }
            return Ok(None);
        }
        let resumed = if arguments.follow {
            lease::wait_until_free(server).await?
        } else {
            migration::read(server).await?.map(|(migration, _)| migration)
        };
        // Against another Nacos, every base would look like a deletion.
        let is_named = |url| split_urls(&arguments.source).any(|named| server_of(named) == server_of(url));
        if let Some(other) = resumed.as_ref().filter(|migration| !split_urls(&migration.source).any(is_named))
        {
            return Err(Failure::Failed(format!(
                "a migration from {} is in progress: name that URL beside any others, even if it is down, or \
                 run `muster migration end` first",
                escape::line(&other.source)
            )));
        }
        let writable = resumed.as_ref().map_or(arguments.writable.into(), |migration| migration.writable);
        Ok(Some(Self { resumed, writable }))
    }

    /// Returns whether everything is first imported as without a link, which knows nothing of bases.
    pub(super) fn has_first_copy(&self) -> bool {
        self.resumed.is_none() && self.writable == MigrationSide::Nacos
    }

    pub(super) async fn acquire<'a>(
        &self,
        arguments: &'a ImportArgs,
        namespaces: &[String],
    ) -> Result<Lease<'a>, Failure> {
        Lease::acquire(&arguments.server, &arguments.source, namespaces, self.writable, self.resumed.as_ref())
            .await
    }
}

/// Connects to the source. A link that resumes a migration waits for it, and returns `None` if the migration
/// ends meanwhile. Any other command fails at once, because its address or password may be wrong.
pub(super) async fn connect(arguments: &ImportArgs) -> Result<Option<Server>, Failure> {
    let options = arguments.server_options()?;
    if !(arguments.two_way && arguments.follow) {
        return Ok(Some(Server::connect(options).await?));
    }
    let error = match Server::connect_when_ready(&options).await {
        Ok(server) => return Ok(Some(server)),
        Err(error) => error,
    };
    let start = LinkStart::new(arguments).await?;
    let Some(start @ LinkStart { resumed: Some(migration), .. }) = &start else { return Err(error.into()) };
    let lease = start.acquire(arguments, &migration.namespaces).await?;
    lease.hold(Box::pin(wait_for_source(arguments, &options, &lease, error))).await
}

/// Retries after `error`, which `muster migration status` shows meanwhile.
async fn wait_for_source(
    arguments: &ImportArgs,
    options: &ServerOptions,
    lease: &Lease<'_>,
    mut error: Error,
) -> Result<Server, Failure> {
    let mut reported = None;
    let mut refused_since = None;
    loop {
        // Nacos also refuses logins after a start, until it has loaded its users.
        let is_refused = matches!(error, Error::Login { status: 401 | 403, .. });
        refused_since = is_refused.then(|| refused_since.unwrap_or_else(Instant::now));
        let is_locked_out = refused_since.is_some_and(|since| since.elapsed() >= arguments.refill_time);
        if is_locked_out || matches!(error, Error::Options(_)) {
            return Err(error.into());
        }
        if reported.as_ref() != Some(&error) {
            lease.report(|report| report.error = Some(shorten(&error.to_string())));
            // If this fails, the next renewal sends the report.
            drop(lease.renew().await);
            eprint_line(&escape::line(&format!("muster: waiting for Nacos: {error}")));
            reported = Some(error);
        }
        sleep(arguments.interval).await;
        error = match Server::connect_when_ready(options).await {
            Ok(server) => return Ok(server),
            Err(error) => error,
        };
    }
}

/// Returns a URL without the default context path.
fn server_of(url: &str) -> &str {
    let url = url.trim_end_matches('/');
    url.strip_suffix("/nacos").filter(|rest| !rest.ends_with('/')).unwrap_or(url)
}
