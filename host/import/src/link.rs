//! Decides how a `--two-way` link starts.

use super::arguments::{ImportArgs, split_urls};
use super::lease::{self, Lease};
use crate::migration;
use muster_base::escape;
use muster_command::Failure;
use muster_core::migration::{Migration, MigrationSide};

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
            // Older releases lack the route, and have no migrations.
            if arguments.follow && matches!(migration::read(server).await, Ok(Some(_))) {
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
                "a migration from {} is in progress: name that URL beside any others, even if it is down, or run \
                 `muster migration end` first",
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

/// Returns a URL without the default context path.
fn server_of(url: &str) -> &str {
    let url = url.trim_end_matches('/');
    url.strip_suffix("/nacos").filter(|rest| !rest.ends_with('/')).unwrap_or(url)
}
