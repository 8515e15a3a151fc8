//! Rows and commands that only earlier releases have written.
//!
//! Nothing here is proposed any more, but a data file, a log or a backup may have it. A logged command must
//! keep its effect, so **never change these rules**.

mod pieces;
pub mod primary;
pub(super) mod slot;
