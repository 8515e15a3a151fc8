//! Seeded inputs, so that a run of the tests can be repeated.

use bolero::generator::bolero_generator::TypeGenerator;
use bolero::generator::bolero_generator::driver::{ByteSliceDriver, Options};
use std::fmt::Debug;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

const DEFAULT_SEEDS: &str = "0..400";
/// Random 64-bit words from which one input is generated.
const WORDS: u64 = 256;

/// Calls `property` with one input for each seed in the range that the variable `SEEDS` gives.
///
/// # Panics
/// Panics with the seed and the input if `property` does, and if most seeds give no input.
pub fn for_each_input<T: TypeGenerator + Debug>(mut property: impl FnMut(&T)) {
    let (hasher, mut inputs) = (BuildHasherDefault::<DefaultHasher>::default(), 0);
    let seeds = seeds().unwrap_or_default();
    assert!(!seeds.is_empty(), "SEEDS must be a range such as {DEFAULT_SEEDS}");
    for seed in seeds.clone() {
        let bytes: Vec<u8> =
            (0..WORDS).flat_map(|word| hasher.hash_one((seed, word)).to_le_bytes()).collect();
        let Some(input) = T::generate(&mut ByteSliceDriver::new(&bytes, &Options::default())) else {
            continue;
        };
        assert!(catch_unwind(AssertUnwindSafe(|| property(&input))).is_ok(), "seed {seed} failed: {input:?}");
        inputs += 1;
    }
    assert!(inputs * 2 > seeds.count(), "only {inputs} seeds gave an input");
}

#[allow(clippy::disallowed_methods, reason = "an option of the tests, not a setting of the node")]
fn seeds() -> Option<Range<u64>> {
    let text = std::env::var("SEEDS").unwrap_or_else(|_| DEFAULT_SEEDS.into());
    let (first, end) = text.split_once("..")?;
    Some(first.parse().ok()?..end.parse().ok()?)
}
