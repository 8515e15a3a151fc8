//! Bindings for `muster:plugin@0.1.8`: six worlds that share one set of types. Wasmtime also links
//! components of every older 0.1 version against them.

#![allow(missing_docs, unreachable_pub, clippy::all, clippy::pedantic, reason = "generated code")]

/// The `health-check` world. Defines `types`, `host`, and all imports of health checks but `question`.
pub mod health_check {
    wasmtime::component::bindgen!({
        path: "../../wit/since_v0.1.8",
        world: "muster:plugin/health-check",
        imports: {
            "muster:plugin/host": trappable,
            "muster:plugin/tls": trappable,
            "muster:plugin/state": trappable,
            "muster:plugin/ports": trappable,
            "muster:plugin/usage": trappable,
            "muster:plugin/validation": trappable,
            default: async | trappable,
        },
        exports: { default: async },
        ownership: Borrowing { duplicate_if_necessary: true },
        with: {
            "muster:plugin/dial.connection": crate::net::connection::TargetConnection,
            "muster:plugin/tls.wishes": crate::net::tls::GuestTlsOptions,
            "muster:plugin/udp.socket": crate::net::datagram::TargetSocket,
        },
    });
}

/// The `health-probe` world. Defines `question`.
pub mod health_probe {
    wasmtime::component::bindgen!({
        path: "../../wit/since_v0.1.8",
        world: "muster:plugin/health-probe",
        imports: { "muster:plugin/question": trappable, default: async | trappable },
        exports: { default: async },
        ownership: Borrowing { duplicate_if_necessary: true },
        with: {
            "muster:plugin/types": super::health_check::muster::plugin::types,
            "muster:plugin/host": super::health_check::muster::plugin::host,
            "muster:plugin/dial": super::health_check::muster::plugin::dial,
            "muster:plugin/udp": super::health_check::muster::plugin::udp,
            "muster:plugin/state": super::health_check::muster::plugin::state,
            "muster:plugin/ports": super::health_check::muster::plugin::ports,
            "muster:plugin/usage": super::health_check::muster::plugin::usage,
            "muster:plugin/validation": super::health_check::muster::plugin::validation,
            "muster:plugin/tls": super::health_check::muster::plugin::tls,
            "muster:plugin/fetch": super::health_check::muster::plugin::fetch,
        },
    });
}

/// The `member-lookup` world. Defines `files` and `names`.
pub mod member_lookup {
    wasmtime::component::bindgen!({
        path: "../../wit/since_v0.1.8",
        world: "muster:plugin/member-lookup",
        additional_derives: [serde::Serialize, serde::Deserialize],
        imports: { default: async | trappable },
        exports: { default: async },
        ownership: Borrowing { duplicate_if_necessary: true },
        with: {
            "muster:plugin/types": super::health_check::muster::plugin::types,
            "muster:plugin/host": super::health_check::muster::plugin::host,
            "muster:plugin/tls": super::health_check::muster::plugin::tls,
            "muster:plugin/fetch": super::health_check::muster::plugin::fetch,
        },
    });
}

/// The `push-filter` world. Defines `candidates`.
pub mod push_filter {
    wasmtime::component::bindgen!({
        path: "../../wit/since_v0.1.8",
        world: "muster:plugin/push-filter",
        additional_derives: [serde::Serialize, serde::Deserialize],
        imports: { default: trappable },
        exports: { default: async },
        ownership: Borrowing { duplicate_if_necessary: true },
        with: {
            "muster:plugin/types": super::health_check::muster::plugin::types,
            "muster:plugin/host": super::health_check::muster::plugin::host,
            "muster:plugin/candidates.view": crate::input::candidates::View,
            "muster:plugin/candidates.subscriber": crate::input::candidates::Subscriber,
        },
    });
}

/// The `event-hook` world.
pub mod event_hook {
    wasmtime::component::bindgen!({
        path: "../../wit/since_v0.1.8",
        world: "muster:plugin/event-hook",
        imports: { default: async | trappable },
        exports: { default: async },
        ownership: Borrowing { duplicate_if_necessary: true },
        with: {
            "muster:plugin/types": super::health_check::muster::plugin::types,
            "muster:plugin/host": super::health_check::muster::plugin::host,
            "muster:plugin/tls": super::health_check::muster::plugin::tls,
            "muster:plugin/fetch": super::health_check::muster::plugin::fetch,
        },
    });
}

/// The `config-validator` world.
pub mod config_validator {
    wasmtime::component::bindgen!({
        path: "../../wit/since_v0.1.8",
        world: "muster:plugin/config-validator",
        imports: { default: async | trappable },
        exports: { default: async },
        ownership: Borrowing { duplicate_if_necessary: true },
        with: {
            "muster:plugin/types": super::health_check::muster::plugin::types,
            "muster:plugin/host": super::health_check::muster::plugin::host,
        },
    });
}

pub use health_check::muster::plugin::{dial, fetch, host, ports, state, tls, types, udp, usage, validation};
pub use health_probe::muster::plugin::question;
pub use member_lookup::muster::plugin::{files, names};
pub use push_filter::muster::plugin::candidates;
