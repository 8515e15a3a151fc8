//! Bounds the work that aliases, profiles and placeholders can multiply.

use crate::error::ContentSyntaxError;

/// Approximate memory of a node without its text.
const NODE_BYTES: usize = 128;

/// The number of bytes that may still be built.
pub(crate) struct Budget {
    bytes: usize,
    message: &'static str,
}

impl Budget {
    /// Creates a budget that fails with `message`.
    pub(crate) fn new(bytes: usize, message: &'static str) -> Self {
        Self { bytes, message }
    }

    /// Accounts for one node at `line` with `text_bytes` of text.
    pub(crate) fn spend(&mut self, line: usize, text_bytes: usize) -> Result<(), ContentSyntaxError> {
        self.spend_text(line, NODE_BYTES + text_bytes)
    }

    pub(crate) fn spend_text(&mut self, line: usize, bytes: usize) -> Result<(), ContentSyntaxError> {
        let rest = self.bytes.checked_sub(bytes);
        self.bytes = rest.ok_or_else(|| ContentSyntaxError::at_line(line, self.message))?;
        Ok(())
    }
}
