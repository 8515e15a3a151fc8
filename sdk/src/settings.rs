//! Typed access to a plugin's settings.

use crate::bindings::about::muster::plugin::types::{Descriptor, Problem};
use crate::bindings::prober::muster::plugin::question;
use std::cell::{OnceCell, RefCell};
use std::rc::Rc;
use std::str::FromStr;
use std::time::Duration;

/// A plugin's settings as key-value pairs, with the descriptor's defaults applied.
///
/// The host validates every value against the descriptor first, so a typed getter fails only if it disagrees
/// with the declared kind. `?` converts its [`Problem`] to a fault.
#[derive(Clone)]
pub struct Settings {
    pairs: OnceCell<Pairs>,
    /// Loads the pairs on first use. A function pointer, so that only health checks import the host function.
    load: fn() -> Pairs,
}

type Pairs = Rc<Vec<(String, String)>>;

impl Settings {
    /// Returns the settings of the current probe, loaded from the host on first use.
    pub(crate) const fn for_current_probe() -> Self {
        Self { pairs: OnceCell::new(), load: load_from_host }
    }

    fn pairs(&self) -> &[(String, String)] {
        self.pairs.get_or_init(self.load)
    }

    /// Creates settings from `pairs` and the descriptor's defaults, as the host would. For tests.
    pub fn with_defaults(descriptor: &Descriptor, pairs: &[(&str, &str)]) -> Self {
        let explicit = Self::from(pairs);
        let missing = descriptor.settings.iter().filter(|setting| explicit.get(&setting.key).is_none());
        let defaults = missing.filter_map(|setting| Some((setting.key.clone(), setting.default.clone()?)));
        explicit.pairs().iter().cloned().chain(defaults).collect::<Vec<_>>().into()
    }

    /// Returns the value of `key`, or `None` if it is unset and has no default.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.pairs().iter().find(|(name, _)| name == key).map(|(_, value)| value.as_str())
    }

    /// Returns the value of `key`, or an empty string if it is unset.
    pub fn text(&self, key: &str) -> &str {
        self.get(key).unwrap_or_default()
    }

    /// Parses the value of `key` as a number. Returns `None` if it is unset.
    ///
    /// # Errors
    /// Fails if the value is not a valid `N`.
    pub fn number<N: FromStr>(&self, key: &str) -> Result<Option<N>, Problem> {
        self.get(key)
            .map(|text| text.trim().parse().map_err(|_| Problem::new(key, "must be a number")))
            .transpose()
    }

    /// Parses the value of `key` as a duration in milliseconds. Returns `None` if it is unset.
    ///
    /// # Errors
    /// Fails if the value is not a non-negative integer.
    pub fn millis(&self, key: &str) -> Result<Option<Duration>, Problem> {
        Ok(self.number(key)?.map(Duration::from_millis))
    }

    /// Parses the value of `key` as a boolean. Returns `false` if it is unset.
    ///
    /// # Errors
    /// Fails if the value is neither `true` nor `false`.
    pub fn flag(&self, key: &str) -> Result<bool, Problem> {
        match self.get(key) {
            None | Some("false") => Ok(false),
            Some("true") => Ok(true),
            Some(_) => Err(Problem::new(key, "must be true or false")),
        }
    }

    /// Iterates over all keys and values.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs().iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }
}

/// Loads the settings of the current probe, reusing those of the previous call if they are unchanged.
fn load_from_host() -> Pairs {
    thread_local! {
        static LAST: RefCell<(u32, Pairs)> = RefCell::default();
    }
    let stamp = question::settings_stamp();
    LAST.with_borrow_mut(|last| {
        if last.0 != stamp {
            *last = (stamp, Rc::new(question::get_settings()));
        }
        Rc::clone(&last.1)
    })
}

impl Default for Settings {
    fn default() -> Self {
        Vec::new().into()
    }
}

impl std::fmt::Debug for Settings {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Settings").field(&self.pairs()).finish()
    }
}

impl PartialEq for Settings {
    fn eq(&self, other: &Self) -> bool {
        self.pairs() == other.pairs()
    }
}

impl From<Vec<(String, String)>> for Settings {
    fn from(pairs: Vec<(String, String)>) -> Self {
        Self { pairs: Rc::new(pairs).into(), load: Rc::default }
    }
}

impl From<&[(&str, &str)]> for Settings {
    fn from(pairs: &[(&str, &str)]) -> Self {
        pairs.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect::<Vec<_>>().into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bindings::about::muster::plugin::types::Setting;

    #[test]
    fn defaults_apply_only_to_omitted_settings() {
        let descriptor = Descriptor::new("X", "1.0.0", "")
            .setting(Setting::text("path", "").default("/"))
            .setting(Setting::integer("n", 0, 9, "").default("3"))
            .setting(Setting::text("none", ""));
        let settings = Settings::with_defaults(&descriptor, &[("path", "/health")]);
        assert_eq!(settings.get("path"), Some("/health"));
        assert_eq!(settings.number::<u8>("n"), Ok(Some(3)));
        assert_eq!(settings.get("none"), None);
        assert_eq!(settings.text("none"), "");
    }

    #[test]
    fn invalid_value_reports_its_key() {
        let settings = Settings::from([("wait", "soon"), ("on", "yes")].as_slice());
        assert_eq!(settings.millis("wait").map_err(|p| p.key), Err("wait".to_owned()));
        assert_eq!(settings.flag("on").map_err(|p| p.key), Err("on".to_owned()));
        assert_eq!(settings.flag("off"), Ok(false));
    }
}
