//! The task that keeps the instances of one site up to date.

use crate::SiteContext;
use crate::file::SiteFile;
use crate::listing::Decoded;
use crate::source::{ReadError, Source};
use arcstr::ArcStr;
use muster_api::sites::SiteStatus;
use muster_core::naming::SiteUpdate;
use muster_core::sites::{Site, SiteState};
use muster_core::{Millis, ServiceKey};
use muster_settings::SiteSettings;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{sleep, timeout};

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between two requests, however often own instances fail.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(200);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);
/// Interval of whole listings, which repair whatever a delta may have missed.
const WHOLE_INTERVAL: Millis = Millis::from_secs(60);
/// Minimum time between two writes of changed site instances.
const SAVE_INTERVAL: Millis = Millis::from_secs(5);
/// Time after which a confirmation is saved even without a change.
const CONFIRMATION_INTERVAL: Millis = Millis::from_secs(60);

/// The part of a reader that the status shows.
pub(crate) struct ReaderState {
    status: SiteStatus,
    /// The time from which the age counts.
    since: Millis,
}

impl ReaderState {
    pub(crate) fn status(&self, now: Millis) -> SiteStatus {
        SiteStatus { age_millis: now.since(self.since).0, ..self.status.clone() }
    }
}

pub(crate) struct Reader {
    context: Arc<SiteContext>,
    name: ArcStr,
    settings: watch::Receiver<Option<SiteSettings>>,
    site: Site,
    state: Arc<Mutex<ReaderState>>,
    file: SiteFile,
    /// Whether the file lacks a change of the site instances.
    is_unsaved: bool,
    /// When the last write began.
    saved_at: Millis,
    /// That write. A disk that hangs must not stop the reading.
    saving: Option<JoinHandle<io::Result<()>>>,
    has_save_failed: bool,
}

impl Reader {
    pub(crate) fn new(
        context: Arc<SiteContext>,
        site: &SiteSettings,
        settings: watch::Receiver<Option<SiteSettings>>,
        file: SiteFile,
    ) -> Self {
        let status = SiteStatus { name: site.name.clone(), silent: true, ..SiteStatus::default() };
        Self {
            state: Arc::new(Mutex::new(ReaderState { status, since: context.clock.now() })),
            name: site.name.as_str().into(),
            context,
            settings,
            site: Site::default(),
            file,
            is_unsaved: false,
            saved_at: Millis(0),
            saving: None,
            has_save_failed: false,
        }
    }

    pub(crate) fn state(&self) -> Arc<Mutex<ReaderState>> {
        self.state.clone()
    }

    /// Lists the saved instances, unless they are too old.
    pub(crate) async fn restore(&mut self, settings: &SiteSettings) {
        let file = self.file.clone();
        let scope = settings.scope.clone();
        let loaded =
            spawn_blocking(move || file.load(&scope)).await.unwrap_or_else(|error| Err(error.into()));
        let clock = &self.context.clock;
        let restored = loaded.and_then(|saved| {
            let Some((listing, date)) = saved else { return Ok(Vec::new()) };
            self.site.restore(clock.now().since(clock.date().since(date)), listing).map_err(io::Error::other)
        });
        match restored {
            Ok(changed) => {
                self.site.review(clock.now());
                self.pass_on(&changed).await;
            }
            Err(error) => {
                tracing::warn!(site = %self.name, %error, "failed to read the saved copies of a site")
            }
        }
    }

    /// Follows the settings, and reads the site while they declare it.
    pub(crate) async fn run(mut self) {
        loop {
            let settings = self.settings.borrow_and_update().clone();
            let mut changes = self.settings.clone();
            let changed = match settings {
                Some(settings) => self.read_until(settings, &mut changes).await,
                None => {
                    self.forget().await;
                    let changed = changes.changed().await;
                    self.state.lock().since = self.context.clock.now();
                    changed
                }
            };
            if changed.is_err() {
                return;
            }
        }
    }

    /// Reads the site until the settings change. That cancels a request, but never an update of the site
    /// instances.
    async fn read_until(
        &mut self,
        settings: SiteSettings,
        changes: &mut watch::Receiver<Option<SiteSettings>>,
    ) -> Result<(), watch::error::RecvError> {
        let members = settings.urls.len();
        let mut source = Source::new(settings, self.context.secrets.clone());
        let mut delay = Duration::ZERO;
        let mut failures = 0;
        let mut whole_at = Millis(0);
        let mut was_complete = true;
        let mut own_failures = self.context.naming.published().site_reads();
        let clock = self.context.clock.clone();
        loop {
            source.url().clone_into(&mut self.state.lock().status.url);
            let own_id = self.context.naming.cluster_id();
            let (started, result) = {
                let mut reading = std::pin::pin!(async {
                    let pause = delay.min(if failures == 0 { MIN_POLL_INTERVAL } else { POLL_INTERVAL });
                    sleep(pause).await;
                    // Callers leave failed instances only for a site that has been read since.
                    let _ = timeout(delay.saturating_sub(pause), own_failures.changed()).await;
                    own_failures.mark_unchanged();
                    (clock.now(), source.read(own_id.as_deref()).await)
                });
                loop {
                    self.maintain().await;
                    tokio::select! {
                        result = &mut reading => break result,
                        changed = changes.changed() => return changed,
                        () = sleep(POLL_INTERVAL) => {}
                    }
                }
            };
            let now = clock.now();
            let kind = result.as_ref().ok().map(|read| (read.listing.is_delta, read.listing.is_complete));
            let result = match result {
                Ok(decoded) => self.apply(started, now, decoded).await,
                Err(error) => Err(error),
            };
            if let Err(error) = result {
                if matches!(error, ReadError::Refused(_)) && self.site.note_refusal(now) {
                    self.confirm(started).await;
                }
                self.report(source.url(), &error);
                source.rotate();
                failures += 1;
                // Every member gets its turn before the delay grows.
                delay = if failures <= members { POLL_INTERVAL } else { MAX_RETRY_DELAY.min(2 * delay) };
                continue;
            }
            (failures, delay) = (0, POLL_INTERVAL);
            let (is_delta, is_complete) = kind.unwrap_or_default();
            whole_at = if is_delta { whole_at } else { now };
            // No delta repeats the removals that an incomplete listing could not make.
            let has_become_complete = !std::mem::replace(&mut was_complete, is_complete) && is_complete;
            if now.since(whole_at) >= WHOLE_INTERVAL || (has_become_complete && is_delta) {
                source.forget_cursor();
            }
        }
    }

    /// Applies the response to a request that was sent at `started`.
    async fn apply(
        &mut self,
        started: Millis,
        now: Millis,
        Decoded { listing, skipped, .. }: Decoded,
    ) -> Result<(), ReadError> {
        let is_delta = listing.is_delta;
        let changed = self.site.apply(now, listing)?;
        self.is_unsaved |= !changed.is_empty();
        self.pass_on(&changed).await;
        self.confirm(started).await;
        let status = &mut self.state.lock().status;
        status.skipped = skipped.saturating_add(if is_delta { status.skipped } else { 0 });
        if status.error.take().is_some() {
            let SiteStatus { url, copies, .. } = &*status;
            tracing::info!(site = %self.name, url, copies, "site responds again");
        }
        Ok(())
    }

    async fn confirm(&self, started: Millis) {
        let name = self.name.clone();
        self.context.naming.step_eventually(move |naming, _| naming.confirm_site(&name, started)).await;
    }

    /// Records a failure. Only the first of a series is logged.
    fn report(&self, url: &str, error: &ReadError) {
        if self.state.lock().status.error.replace(format!("{url}: {error}")).is_none() {
            tracing::warn!(site = %self.name, url, %error, "failed to read a site; keeping its copies");
        }
    }

    /// Gives the `changed` services to the naming state, and updates the status.
    async fn pass_on(&self, changed: &[ServiceKey]) {
        for update in SiteUpdate::of(&self.name, &self.site, changed) {
            self.context.naming.step_eventually(move |naming, _| naming.update_site(update)).await;
            tokio::task::yield_now().await;
        }
        let mut state = self.state.lock();
        (state.status.services, state.status.copies) = self.site.counts();
        state.status.silent = self.site.is_silent();
        state.status.refusing = self.site.state() == SiteState::Refusing;
        state.since = self.site.confirmed_at().unwrap_or(state.since);
    }

    /// Follows the age of the site instances, and saves them when that is due.
    async fn maintain(&mut self) {
        let clock = self.context.clock.clone();
        let now = clock.now();
        let was_silent = self.site.state() == SiteState::Silent;
        let changed = self.site.review(now);
        if self.site.state() == SiteState::Silent && !was_silent {
            tracing::warn!(site = %self.name, "site is silent; its copies replace no own instance");
        }
        self.pass_on(&changed).await;
        if self.saving.as_ref().is_some_and(|saving| !saving.is_finished()) {
            return;
        }
        self.finish_saving().await;
        let Some(confirmed_at) = self.site.confirmed_at() else { return };
        let has_news = self.is_unsaved || (confirmed_at > self.saved_at && !self.site.is_silent());
        let interval = if self.is_unsaved { SAVE_INTERVAL } else { CONFIRMATION_INTERVAL };
        if has_news && now.since(self.saved_at) >= interval {
            // The first write of a run also creates the file, or narrows it to a changed scope.
            let is_first = std::mem::replace(&mut self.saved_at, now) == Millis(0);
            let listing = (std::mem::take(&mut self.is_unsaved) || is_first).then(|| self.site.listing());
            let file = self.file.clone();
            let date = clock.date().since(now.since(confirmed_at));
            self.saving = Some(spawn_blocking(move || file.save(listing.as_ref(), date)));
        }
    }

    async fn finish_saving(&mut self) {
        let Some(saving) = self.saving.take() else { return };
        let result = saving.await.unwrap_or_else(|error| Err(error.into()));
        self.is_unsaved |= result.is_err();
        if !std::mem::replace(&mut self.has_save_failed, result.is_err())
            && let Err(error) = result
        {
            tracing::warn!(site = %self.name, %error, "failed to save the copies of a site");
        }
    }

    /// Drops all that is known of a site which the settings no longer declare.
    async fn forget(&mut self) {
        let changed = std::mem::take(&mut self.site).clear();
        self.pass_on(&changed).await;
        self.state.lock().status.error = None;
        self.finish_saving().await;
        (self.is_unsaved, self.saved_at) = (false, Millis(0));
        let file = self.file.clone();
        if let Ok(Err(error)) = spawn_blocking(move || file.remove()).await {
            tracing::warn!(site = %self.name, %error, "failed to remove the saved copies of a site");
        }
    }
}
