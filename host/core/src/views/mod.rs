//! Reports that the API and the commands derive from the lists and the settings. No rule reads them.

pub mod sites;
pub mod unmatched;
