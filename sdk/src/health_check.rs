//! API for health check plugins, which probe one instance and return a [`Verdict`].
//!
//! Implement [`HealthCheck`] and export it with [`export_health_check!`](crate::export_health_check).

use crate::bindings::{about, prober};
use std::marker::PhantomData;

pub use crate::bindings::about::muster::plugin::types::{Descriptor, Fault, Kind, Problem, Setting};
pub use crate::bindings::prober::exports::muster::plugin::prober::{Outcome, Verdict};
pub use crate::log;
pub use crate::net::{Connection, DialError, FetchError, HostNet, MAX_STATE_BYTES, Net, Request, Response};
pub use crate::settings::Settings;
pub use crate::target::Target;
pub use crate::tls::{Certificate, Tls};
pub use crate::udp::Datagrams;
pub use crate::validation;
pub use std::io::{Read, Write};
pub use std::time::Duration;

/// A health check plugin. The type is never instantiated: only [`Net::save_state`] outlasts a call.
pub trait HealthCheck {
    /// Returns the plugin's name, version and settings.
    fn describe() -> Descriptor;

    /// Returns problems that the descriptor cannot express, such as mutually exclusive settings.
    ///
    /// The host has already validated each value against the descriptor.
    fn validate(settings: &Settings) -> Vec<Problem> {
        let _ = settings;
        Vec::new()
    }

    /// Probes the target once.
    ///
    /// # Errors
    /// Returns a [`Fault`] if the check itself could not run; the target's health then stays unchanged.
    /// Report any misbehaviour of the target as a [`Verdict`] instead.
    fn check(target: &Target, settings: &Settings, net: &impl Net) -> Result<Verdict, Fault>;
}

/// Adapts a [`HealthCheck`] to the component's exports.
#[doc(hidden)]
#[derive(Debug)]
pub struct Plugin<T>(PhantomData<T>);

impl<T: HealthCheck> about::exports::muster::plugin::about::Guest for Plugin<T> {
    fn describe() -> Descriptor {
        T::describe()
    }

    fn validate(settings: Vec<(String, String)>) -> Vec<Problem> {
        T::validate(&settings.into())
    }
}

impl<T: HealthCheck> prober::exports::muster::plugin::prober::Guest for Plugin<T> {
    fn probe() -> Result<Verdict, Fault> {
        T::check(&Target::for_current_probe(), &Settings::for_current_probe(), &HostNet)
    }
}

/// Exports a [`HealthCheck`] type as the crate's component. In a native build, only checks that the type
/// implements the trait.
#[macro_export]
macro_rules! export_health_check {
    ($check:ty) => {
        const _: () = {
            #[allow(dead_code, reason = "native builds export nothing")]
            type Exported = $crate::health_check::Plugin<$check>;
            $crate::export_part!(about, Exported);
            $crate::export_part!(prober, Exported);
        };
    };
}

/// Exports one interface of a world. Does so only on wasm, because two plugins in one native test would
/// export the same symbols.
#[doc(hidden)]
#[macro_export]
macro_rules! export_part {
    ($part:ident, $plugin:ident) => {
        #[cfg(target_family = "wasm")]
        #[allow(unsafe_code, clippy::all, reason = "generated: the component ABI")]
        const _: () = {
    $crate::bindings::$part::export!($plugin with_types_in $crate::bindings::$part);
        };
        #[cfg(not(target_family = "wasm"))]
        const _: () = $crate::assert_part::$part::<$plugin>();
    };
}
