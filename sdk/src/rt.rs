//! Runtime support for the generated bindings: the subset of `wit_bindgen::rt` that synchronous functions
//! use.
//!
//! Source: wit-bindgen 0.61.1, `crates/guest-rust/src/rt/mod.rs` (Apache-2.0 OR MIT).

use std::alloc::{self, Layout};
use std::ptr::{self, NonNull};

/// Called from generated code, to keep a reference to `cabi_realloc`.
/// On wasm32-wasip2 the C library exports it.
pub fn maybe_link_cabi_realloc() {}

/// Declares a function of the host. Native builds, such as those of unit tests, have no host to call.
macro_rules! extern_wasm {
    (
        #[$module:meta]
        unsafe extern "C" {
            #[$link_name:meta]
            fn $name:ident($($argument:ident: $type:ty),* $(,)?) $(-> $result:ty)?;
        }
    ) => {
        #[cfg(target_family = "wasm")]
        #[$module]
        unsafe extern "C" {
            #[$link_name]
            fn $name($($argument: $type),*) $(-> $result)?;
        }

        #[cfg(not(target_family = "wasm"))]
        unsafe fn $name($(_: $type),*) $(-> $result)? {
            unreachable!("only a component can call the host")
        }
    };
}
pub(crate) use extern_wasm;

/// Runs the static constructors once, before the first export.
#[cfg(target_family = "wasm")]
pub fn run_ctors_once() {
    use std::sync::atomic::{AtomicBool, Ordering};
    static DONE: AtomicBool = AtomicBool::new(false);
    if !DONE.swap(true, Ordering::Relaxed) {
        unsafe extern "C" {
            fn __wasm_call_ctors();
        }
        // SAFETY: the linker generates this function, and it has not been called yet.
        unsafe { __wasm_call_ctors() };
    }
}

/// Guard that frees the memory of lowered call arguments.
#[derive(Debug)]
pub struct Cleanup {
    pointer: NonNull<u8>,
    layout: Layout,
}

// SAFETY: it only owns its memory
unsafe impl Send for Cleanup {}
// SAFETY: it only owns its memory
unsafe impl Sync for Cleanup {}

impl Cleanup {
    /// Allocates memory and returns it with its guard. Returns a null pointer and no guard for a zero-sized
    /// layout.
    pub fn new(layout: Layout) -> (*mut u8, Option<Self>) {
        if layout.size() == 0 {
            return (ptr::null_mut(), None);
        }
        // SAFETY: the size is not zero
        let pointer = unsafe { alloc::alloc(layout) };
        let Some(pointer) = NonNull::new(pointer) else { alloc::handle_alloc_error(layout) };
        (pointer.as_ptr(), Some(Self { pointer, layout }))
    }

    /// Releases ownership without freeing the memory.
    pub fn forget(self) {
        std::mem::forget(self);
    }
}

impl Drop for Cleanup {
    fn drop(&mut self) {
        // SAFETY: allocated in `new` with this layout, and freed nowhere else
        unsafe { alloc::dealloc(self.pointer.as_ptr(), self.layout) };
    }
}
