//! Applies committed entries to the rows, at startup and while running, and publishes the changes.

pub(crate) mod apply;
pub(crate) mod change_feed;
pub(crate) mod initial_rows;
pub(crate) mod quarantine;
pub(crate) mod recovery;
