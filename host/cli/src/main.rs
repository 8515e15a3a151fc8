//! The `muster` program: arguments in, exit code out.

use clap::Parser;
use std::process::ExitCode;

/// Instances are many small pieces, made on one thread and freed on another. The system's allocator took a sixth of
/// the CPU time of a registration for that (`tests/bench`).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    muster_cli::run(muster_cli::Cli::parse(), give_back)
}

/// Gives to the system what nothing used for a second. The allocator does so when somebody asks it for memory, and a node that
/// has nothing to do asks for none: it kept what a start or many instances had taken.
fn give_back() {
    #[expect(unsafe_code, reason = "the allocator's own function, for which it names no conditions")]
    unsafe {
        libmimalloc_sys::mi_collect(false);
    }
}
