//! Compares each function with a loop over bytes, for every length up to several blocks and every alignment.

#![cfg(target_arch = "x86_64")]
#![allow(unsafe_code, reason = "the C interface passes raw pointers")]

use muster_memops::{bcmp, memcmp, memcpy, memmove, memset};

const MAX_LEN: usize = 330;
/// More than a block.
const OFFSETS: usize = 70;

/// Returns bytes that repeat only after 251, and include values with the highest bit set.
fn pattern(len: usize) -> Vec<u8> {
    (0..251).cycle().take(len).collect()
}

/// Asserts that `actual` has `inside` at `start`, and is `before` elsewhere.
fn assert_replaced(actual: &[u8], before: &[u8], start: usize, inside: &[u8]) {
    let len = inside.len();
    let expected = [&before[..start], inside, &before[start + len..]].concat();
    assert!(actual == expected, "{len} bytes at {start}");
}

#[test]
fn memmove_copies_exactly_its_range_at_any_overlap() {
    let before = pattern(3 * MAX_LEN + OFFSETS);
    for len in 0..MAX_LEN {
        let from = MAX_LEN + len % OFFSETS;
        for to in from - len - 1..=from + len + 1 {
            let mut bytes = before.clone();
            let start = bytes.as_mut_ptr();
            // SAFETY: both ranges are within `bytes`.
            unsafe { assert_eq!(memmove(start.add(to), start.add(from), len), start.add(to)) };
            assert_replaced(&bytes, &before, to, &before[from..from + len]);
        }
    }
}

#[test]
fn memcpy_and_memset_write_exactly_their_range_at_any_alignment() {
    for len in (0..MAX_LEN).chain([4_096, 70_001]) {
        let source = pattern(len);
        let before = vec![0xff; len + 2 * OFFSETS];
        for at in 0..OFFSETS {
            let mut bytes = before.clone();
            let to = bytes[at..].as_mut_ptr();
            // SAFETY: both have at least `len` bytes.
            assert_eq!(unsafe { memcpy(to, source.as_ptr(), len) }, to);
            assert_replaced(&bytes, &before, at, &source);

            let to = bytes[at..].as_mut_ptr();
            // SAFETY: it has at least `len` bytes.
            assert_eq!(unsafe { memset(to, 0x1a5, len) }, to);
            assert_replaced(&bytes, &before, at, &vec![0xa5; len]);
        }
    }
}

#[test]
fn the_first_difference_within_the_range_decides_as_an_unsigned_byte() {
    for len in 0..MAX_LEN {
        // A difference at `len` is outside the range.
        for at in 0..=len {
            let mut low = pattern(len + 2);
            let mut high = low.clone();
            low[at..].fill(0xff);
            high[at..].fill(0);
            low[at] = 0x01;
            high[at] = 0xf0;
            let expected = i32::from(at < len);
            // SAFETY: both have more than `len` bytes.
            unsafe {
                assert_eq!(memcmp(high.as_ptr(), low.as_ptr(), len).signum(), expected, "{at} of {len}");
                assert_eq!(memcmp(low.as_ptr(), high.as_ptr(), len).signum(), -expected, "{at} of {len}");
                assert_eq!(bcmp(low.as_ptr(), high.as_ptr(), len) != 0, at < len, "{at} of {len}");
            }
        }
    }
}

/// A sanitizer reports any access beyond these allocations.
#[test]
fn no_function_reads_or_writes_beyond_its_range() {
    for len in 0..MAX_LEN {
        let mut first = Box::<[u8]>::new_uninit_slice(len);
        let mut second = Box::<[u8]>::new_uninit_slice(len);
        let [first, second] = [&mut first, &mut second].map(|bytes| bytes.as_mut_ptr().cast::<u8>());
        // SAFETY: both have `len` bytes, which are initialised before they are compared.
        unsafe {
            memcpy(first, second, len);
            memset(first, 7, len);
            memmove(second, first, len);
            assert_eq!(memcmp(first, second, len), 0, "{len} bytes");
        }
    }
}
