//! Entry point of the `muster` binary.

// Links the faster memory functions into the static binary.
use muster_memops as _;
use std::process::ExitCode;

/// Instances are many small allocations, made on one thread and freed on another. The system allocator spent
/// a sixth of a registration's CPU time on them (`tests/bench`).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    muster_cli::run(release_memory)
}

/// Returns memory that has been unused for a second to the system. mimalloc only does this while allocating,
/// so an idle node would keep its peak usage.
fn release_memory() {
    mimalloc::collect(false);
}
