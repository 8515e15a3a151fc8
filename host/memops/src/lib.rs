//! `memcpy`, `memmove`, `memset`, `memcmp` and `bcmp` for the static binary on x86-64.
//!
//! A request makes hundreds of these calls, nearly all for less than 128 bytes. musl copies with string
//! instructions, which are slow to start, and compares one byte at a time. These functions cover a range with
//! a few unaligned blocks that may overlap, and need only SSE2, which every x86-64 processor has.
//!
//! The linker prefers them to musl's once a program names this crate. With any other C library they replace
//! nothing, and are only tested.
//!
//! A copied range may be uninitialised, as the padding of a struct is, so copies move `MaybeUninit` values.
//!
//! The crate must be optimised in every profile: unoptimised code calls `memcpy` to move a block.

#![cfg(target_arch = "x86_64")]
#![no_std]
// Keeps the compiler from replacing a loop with a call of the function that contains it.
#![no_builtins]
#![allow(unsafe_code, reason = "the C interface passes raw pointers")]
#![allow(suspicious_runtime_symbol_definitions, reason = "a pointer to bytes is passed like one to `c_void`")]

use core::arch::x86_64::{__m128i, _mm_cmpeq_epi8, _mm_movemask_epi8, _mm_set1_epi8};
use core::mem::MaybeUninit;

/// The unit of the loops.
type Block = [__m128i; 4];
const BLOCK_BYTES: usize = size_of::<Block>();
const VECTOR_BYTES: usize = size_of::<__m128i>();

/// Copies `len` bytes, and returns `to`.
///
/// # Safety
/// `from` must be readable, and `to` writable, for `len` bytes.
#[cfg_attr(target_env = "musl", unsafe(no_mangle))]
pub unsafe extern "C" fn memcpy(to: *mut u8, from: *const u8, len: usize) -> *mut u8 {
    // SAFETY: the conditions are the same.
    unsafe { memmove(to, from, len) }
}

/// Copies `len` bytes between ranges that may overlap, and returns `to`.
///
/// # Safety
/// `from` must be readable, and `to` writable, for `len` bytes.
#[cfg_attr(target_env = "musl", unsafe(no_mangle))]
pub unsafe extern "C" fn memmove(to: *mut u8, from: *const u8, len: usize) -> *mut u8 {
    // SAFETY: in each arm, `len` is at least the size of the type that is copied.
    unsafe {
        match len {
            0 => {}
            1 => copy_ends::<u8>(to, from, len),
            2..4 => copy_ends::<u16>(to, from, len),
            4..8 => copy_ends::<u32>(to, from, len),
            8..16 => copy_ends::<u64>(to, from, len),
            16..=32 => copy_ends::<__m128i>(to, from, len),
            33..=64 => copy_ends::<[__m128i; 2]>(to, from, len),
            65..=128 => copy_ends::<Block>(to, from, len),
            _ => copy_blocks(to, from, len),
        }
    }
    to
}

/// Copies the first and the last `T` of a range, which must hold at least one. Reads both before it writes.
#[inline(always)]
unsafe fn copy_ends<T: Copy>(to: *mut u8, from: *const u8, len: usize) {
    let last_at = len.wrapping_sub(size_of::<T>());
    // SAFETY: both are within the ranges.
    unsafe {
        let first = read::<MaybeUninit<T>>(from, 0);
        let last = read::<MaybeUninit<T>>(from, last_at);
        write(to, 0, first);
        write(to, last_at, last);
    }
}

/// Copies a range of more than two blocks.
#[inline(always)]
unsafe fn copy_blocks(to: *mut u8, from: *const u8, len: usize) {
    let last_at = len.wrapping_sub(BLOCK_BYTES);
    // SAFETY: every block starts between 0 and `last_at`. The ends are read first and written last, and the
    // blocks between them are copied in the direction in which none is overwritten before it is read.
    unsafe {
        let first = read::<MaybeUninit<Block>>(from, 0);
        let last = read::<MaybeUninit<Block>>(from, last_at);
        if to.addr().wrapping_sub(from.addr()) >= len {
            let mut at = next_aligned(to);
            while at < last_at {
                write(to, at, read::<MaybeUninit<Block>>(from, at));
                at = at.wrapping_add(BLOCK_BYTES);
            }
        } else {
            let mut at = last_at;
            while at > BLOCK_BYTES {
                at = at.wrapping_sub(BLOCK_BYTES);
                write(to, at, read::<MaybeUninit<Block>>(from, at));
            }
        }
        write(to, 0, first);
        write(to, last_at, last);
    }
}

/// Sets `len` bytes to the lowest byte of `value`, and returns `to`.
///
/// # Safety
/// `to` must be writable for `len` bytes.
#[cfg_attr(target_env = "musl", unsafe(no_mangle))]
pub unsafe extern "C" fn memset(to: *mut u8, value: i32, len: usize) -> *mut u8 {
    let [byte, ..] = value.to_le_bytes();
    // SAFETY: in each arm, `len` is at least the size of the value that is written.
    unsafe {
        let vector = _mm_set1_epi8(byte.cast_signed());
        match len {
            0 => {}
            1 => fill_ends(to, byte, len),
            2..4 => fill_ends(to, [byte; 2], len),
            4..8 => fill_ends(to, [byte; 4], len),
            8..16 => fill_ends(to, [byte; 8], len),
            16..=32 => fill_ends(to, vector, len),
            33..=64 => fill_ends(to, [vector; 2], len),
            _ => {
                fill_ends(to, [vector; 4], len);
                let mut at = next_aligned(to);
                while at < len.wrapping_sub(BLOCK_BYTES) {
                    write(to, at, [vector; 4]);
                    at = at.wrapping_add(BLOCK_BYTES);
                }
            }
        }
    }
    to
}

/// Writes the first and the last `T` of a range, which must hold at least one.
#[inline(always)]
unsafe fn fill_ends<T: Copy>(to: *mut u8, value: T, len: usize) {
    // SAFETY: both are within the range.
    unsafe {
        write(to, 0, value);
        write(to, len.wrapping_sub(size_of::<T>()), value);
    }
}

/// Compares `len` bytes, and returns the difference between the first two that are not equal, or 0.
///
/// # Safety
/// Both must be readable and initialised for `len` bytes.
#[cfg_attr(target_env = "musl", unsafe(no_mangle))]
pub unsafe extern "C" fn memcmp(left: *const u8, right: *const u8, len: usize) -> i32 {
    // SAFETY: in each arm, `len` is at least the size of the type that is compared.
    unsafe {
        match len {
            0 => 0,
            1..4 => compare::<u8>(left, right, len, |one, other| u64::from(one ^ other), 8),
            4..8 => compare::<u32>(left, right, len, |one, other| u64::from(one ^ other), 8),
            8..VECTOR_BYTES => compare::<u64>(left, right, len, |one, other| one ^ other, 8),
            _ => {
                let equal = |one, other| _mm_movemask_epi8(_mm_cmpeq_epi8(one, other)).cast_unsigned();
                compare::<__m128i>(left, right, len, |one, other| u64::from(equal(one, other) ^ 0xffff), 1)
            }
        }
    }
}

/// Returns 0 if `len` bytes are equal.
///
/// # Safety
/// Both must be readable and initialised for `len` bytes.
#[cfg_attr(target_env = "musl", unsafe(no_mangle))]
pub unsafe extern "C" fn bcmp(left: *const u8, right: *const u8, len: usize) -> i32 {
    // SAFETY: the conditions are the same.
    unsafe { memcmp(left, right, len) }
}

/// Compares ranges that hold at least one `T`. `differences` returns `bits_per_byte` bits for each byte, the
/// first byte's lowest, which are zero where the bytes are equal.
#[inline(always)]
unsafe fn compare<T: Copy>(
    left: *const u8,
    right: *const u8,
    len: usize,
    differences: impl Fn(T, T) -> u64,
    bits_per_byte: u32,
) -> i32 {
    let last_at = len.wrapping_sub(size_of::<T>());
    let mut at = 0;
    loop {
        // SAFETY: `at` is at most `last_at`, and a byte that differs is part of the `T` there.
        unsafe {
            let found = differences(read(left, at), read(right, at));
            if found != 0 {
                at = at.wrapping_add((found.trailing_zeros() / bits_per_byte) as usize);
                return i32::from(read::<u8>(left, at)).wrapping_sub(read::<u8>(right, at).into());
            }
        }
        if at == last_at {
            return 0;
        }
        at = at.wrapping_add(size_of::<T>()).min(last_at);
    }
}

/// Returns the offset, from 1 to a block's size, at which a block is aligned.
#[inline(always)]
fn next_aligned(start: *const u8) -> usize {
    BLOCK_BYTES.wrapping_sub(start.addr() % BLOCK_BYTES)
}

#[inline(always)]
unsafe fn read<T: Copy>(from: *const u8, at: usize) -> T {
    // SAFETY: the caller ensures that the value is within a readable range.
    unsafe { from.add(at).cast::<T>().read_unaligned() }
}

#[inline(always)]
unsafe fn write<T: Copy>(to: *mut u8, at: usize, value: T) {
    // SAFETY: the caller ensures that the value is within a writable range.
    unsafe { to.add(at).cast::<T>().write_unaligned(value) }
}
