//! Names of properties, by the rules of Spring's `ConfigurationPropertyName`.

/// Splits `a.b[0][c.d]` into `a`, `b`, `[0]` and `[c.d]`.
pub fn elements(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        rest = rest.trim_start_matches('.');
        let mut open = 0;
        let end = if rest.starts_with('[') {
            let is_last = |byte| {
                open += i32::from(byte == b'[') - i32::from(byte == b']');
                open == 0
            };
            rest.bytes().position(is_last).map(|at| at + 1)
        } else {
            rest.find(['.', '['])
        };
        let element;
        (element, rest) = rest.split_at(end.unwrap_or(rest.len()));
        Some(element).filter(|element| !element.is_empty())
    })
}

/// Returns the form in which an element is compared: `pool-size`, `poolSize` and `POOL_SIZE` are all
/// `poolsize`, and text in brackets stays as it is. Unlike Spring, it keeps letters outside ASCII, and an
/// element without any letter.
pub fn canonical(element: &str) -> String {
    let key = match element.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(exact) => exact.to_owned(),
        None => {
            let letters = element.chars().filter(|c| c.is_ascii_alphanumeric() || !c.is_ascii());
            letters.map(|c| c.to_ascii_lowercase()).collect()
        }
    };
    if key.is_empty() { element.to_owned() } else { key }
}

/// The length and FNV-1a hash of a full name as written.
#[derive(Clone, Copy)]
pub(crate) struct Spelling {
    pub(crate) length: usize,
    pub(crate) hash: u64,
}

impl Spelling {
    pub(crate) const ROOT: Self = Self { length: 0, hash: 0xcbf2_9ce4_8422_2325 };

    /// Appends a key, as Spring does when it flattens a document.
    pub(crate) fn join(self, key: &str) -> Self {
        let dot = if self.length == 0 || key.starts_with('[') { "" } else { "." };
        let add = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
        Self {
            length: self.length + dot.len() + key.len(),
            hash: dot.bytes().chain(key.bytes()).fold(self.hash, add),
        }
    }
}
