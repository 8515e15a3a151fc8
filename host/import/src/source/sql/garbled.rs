//! Detects a dump whose UTF-8 was decoded with a legacy code page, as the `>` of Windows PowerShell does.
//!
//! Such a dump is refused rather than repaired, because no MD5 covers its names and descriptions.

use crate::source::error::Error;
use muster_core::config::Md5;

/// Evidence of the dump's encoding, from the stored MD5s of contents that are not ASCII.
#[derive(Default)]
pub(super) struct EncodingEvidence {
    has_match: bool,
    /// The line of the first content that does not match.
    mismatch: Option<u64>,
}

impl EncodingEvidence {
    pub(super) fn add(&mut self, line: u64, text: &str, actual: Md5, stored: Md5) {
        if text.is_ascii() {
            return;
        }
        if actual == stored {
            self.has_match = true;
        } else {
            self.mismatch.get_or_insert(line);
        }
    }

    /// Fails if there are such contents, and none of them matches its MD5.
    pub(super) fn check(&self) -> Result<(), Error> {
        let reason = "the text is probably garbled: no content with characters outside of ASCII matches its \
                      MD5. Dump again without the shell's `>`, as in `mysqldump \
                      --default-character-set=utf8mb4 --result-file=nacos.sql`, or pass --allow-garbled to \
                      import the text as it is";
        self.mismatch.filter(|_| !self.has_match).map_or(Ok(()), |line| Err(Error::at(line, reason)))
    }
}
