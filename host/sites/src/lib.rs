//! Reads the instances of other sites, to which callers fall back.
//!
//! Every member reads by itself, with one task for each site, and saves the site instances in its data
//! directory. Nothing waits for another site: neither a start, nor a reload, nor a request.

mod file;
pub mod listing;
mod reader;
mod source;

pub use source::{ReadError, SiteError, Source};

use file::SiteFile;
use muster_api::sites::SiteStatus;
use muster_base::clock::Clock;
use muster_base::tasks::Tasks;
use muster_registry::naming::NamingHandle;
use muster_settings::SiteSettings;
use muster_settings::plugin_secrets::SecretStore;
use parking_lot::Mutex;
use reader::{Reader, ReaderState};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::watch;

/// What the readers need from the node.
#[derive(Clone)]
pub struct SiteContext {
    /// Gets the site instances.
    pub naming: NamingHandle,
    /// Has the tokens.
    pub secrets: SecretStore,
    /// The directory of the saved instances. It is created when a site needs it.
    pub directory: PathBuf,
    /// Runs the readers.
    pub tasks: Tasks,
    /// The node's clock.
    pub clock: Clock,
}

/// The task of a site. It outlasts the removal of the site, so that it cannot overlap with a successor.
struct ReaderHandle {
    settings: watch::Sender<Option<SiteSettings>>,
    state: Arc<Mutex<ReaderState>>,
}

/// The readers of all sites. Cheap to clone.
#[derive(Clone)]
pub struct Sites {
    context: Arc<SiteContext>,
    readers: Arc<Mutex<BTreeMap<String, ReaderHandle>>>,
}

impl std::fmt::Debug for Sites {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Sites").finish_non_exhaustive()
    }
}

impl std::fmt::Debug for SiteContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SiteContext").finish_non_exhaustive()
    }
}

impl Sites {
    /// Lists the saved instances of `settings`, and starts to read those sites.
    pub async fn start(context: SiteContext, settings: &[SiteSettings]) -> Self {
        let sites = Self { context: Arc::new(context), readers: Arc::default() };
        file::remove_others(&sites.context.directory, settings);
        for site in settings {
            let mut reader = sites.add(site);
            reader.restore(site).await;
            sites.context.tasks.spawn_until_stopped("site", reader.run());
        }
        sites
    }

    fn add(&self, site: &SiteSettings) -> Reader {
        let (settings, receiver) = watch::channel(Some(site.clone()));
        let file = SiteFile::new(&self.context.directory, &site.name);
        let reader = Reader::new(self.context.clone(), site, receiver, file);
        self.readers.lock().insert(site.name.clone(), ReaderHandle { settings, state: reader.state() });
        reader
    }

    /// Follows a reload. A changed site keeps its instances until its next listing, and a removed one loses
    /// them.
    pub fn reload(&self, settings: &[SiteSettings]) {
        let mut added: BTreeMap<_, _> = settings.iter().map(|site| (site.name.as_str(), site)).collect();
        for (name, reader) in &*self.readers.lock() {
            // Also if it is unchanged, so that its CAs are read again.
            reader.settings.send_replace(added.remove(name.as_str()).cloned());
        }
        for site in added.into_values() {
            self.context.tasks.spawn_until_stopped("site", self.add(site).run());
        }
    }

    /// Returns the status of each site, sorted by name.
    pub fn status(&self) -> Vec<SiteStatus> {
        let now = self.context.clock.now();
        let readers = self.readers.lock();
        let declared = readers.values().filter(|reader| reader.settings.borrow().is_some());
        declared.map(|reader| reader.state.lock().status(now)).collect()
    }
}

/// Checks the files and secrets that `settings` name, without contacting a site.
///
/// # Errors
/// Returns the first problem.
pub fn validate(settings: &[SiteSettings], secrets: &SecretStore) -> Result<(), SiteError> {
    settings.iter().try_for_each(|site| Source::new(site.clone(), secrets.clone()).validate())
}
