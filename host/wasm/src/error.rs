//! Plugin errors: one type per operation, each naming the plugin.

use muster_core::verdicts::plugin::PluginKind;
use std::time::Duration;

/// Error starting the plugin host.
#[derive(Debug, thiserror::Error)]
pub enum HostError {
    /// The compiler or the instance pool rejected its configuration.
    #[error("cannot start the WebAssembly engine: {0}")]
    Engine(String),
    /// The guest threads could not be started.
    #[error("cannot start the guest runtime")]
    Runtime(#[source] std::io::Error),
    /// An option is invalid.
    #[error("{0}")]
    Options(String),
}

/// Error loading a component.
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The manifest is invalid. The message names the key.
    #[error("manifest: {0}")]
    Manifest(String),
    /// The file is not a WebAssembly component.
    #[error("not a WebAssembly component: {0}")]
    NotAComponent(String),
    /// The file exceeds the maximum component size.
    #[error("the component is {size} bytes; the maximum is {max}")]
    TooLarge {
        /// File size in bytes.
        size: usize,
        /// Maximum size in bytes.
        max: usize,
    },
    /// The digest does not match the manifest.
    #[error("{plugin}: the component has sha256 {found}, but its manifest says {expected}")]
    Digest {
        /// Plugin name from the manifest.
        plugin: String,
        /// SHA-256 of the component.
        found: String,
        /// SHA-256 in the manifest.
        expected: String,
    },
    /// The component implements none of the worlds.
    #[error("the component exports none of {known}; it exports: {found}")]
    NoWorld {
        /// The interfaces of which a plugin must export one.
        known: String,
        /// The component's exports.
        found: String,
    },
    /// The component targets an unsupported interface version.
    #[error("{plugin}: built for muster:plugin@{found}, but this node supports {supported}")]
    Version {
        /// Plugin name from the manifest.
        plugin: String,
        /// Version that the component targets.
        found: String,
        /// Version that this node supports.
        supported: String,
    },
    /// The component's kind does not match the manifest.
    #[error("{plugin}: the manifest says {}, but the component is a {}", expected.world(), found.world())]
    Kind {
        /// Plugin name from the manifest.
        plugin: String,
        /// Kind in the manifest.
        expected: PluginKind,
        /// Kind of the component.
        found: PluginKind,
    },
    /// The component imports an interface that its manifest does not grant.
    #[error("{plugin}: imports {import}, which its manifest does not grant; {hint}")]
    NotGranted {
        /// Plugin name from the manifest.
        plugin: String,
        /// The import that is not granted.
        import: String,
        /// The manifest line to add, or why none would help.
        hint: String,
    },
    /// Compiling or linking failed.
    #[error("{plugin}: failed to compile: {text}")]
    Compile {
        /// Plugin name from the manifest.
        plugin: String,
        /// Compiler message.
        text: String,
    },
    /// The plugin's descriptor is invalid.
    #[error("{plugin}: invalid descriptor: {text}")]
    InvalidDescriptor {
        /// Plugin name from the manifest.
        plugin: String,
        /// Description of the problem.
        text: String,
    },
    /// The `describe` call failed.
    #[error("describe failed: {0}")]
    Describe(PluginError),
    /// The host is shutting down.
    #[error("the plugin host is stopping")]
    Stopped,
}

/// Kind of fault reported by a guest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum FaultKind {
    /// The settings are invalid; the operator must fix them.
    BadSettings,
    /// The plugin does not support the request.
    Unsupported,
    /// Any other fault.
    Internal,
}

/// The calls that a quarantine applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QuarantineExtent {
    /// All.
    Plugin,
    /// Those of a filter for one service.
    Service,
    /// Those of a filter for the subscribers of one service that have certain attributes.
    Subscribers,
    /// The probes of one instance.
    Instance,
}

/// Error of a plugin call. It says nothing about the target: health, membership and pushed lists remain
/// unchanged.
///
/// Messages of guest failures are stored in traces and compared on replay, so rewording one makes existing
/// traces diverge.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{}: {}", self.plugin(), self.reason())]
pub enum PluginError {
    /// The guest trapped: panic, invalid pointer, stack overflow or out of memory.
    Trap {
        /// Plugin name.
        plugin: String,
        /// The trap, followed by the guest's standard error output.
        text: String,
    },
    /// The deadline expired for a reason other than a slow target.
    Deadline {
        /// Plugin name.
        plugin: String,
        /// Wall-clock time allowed.
        after: Duration,
    },
    /// The call exceeded its CPU limit.
    Cpu {
        /// Plugin name.
        plugin: String,
        /// CPU limit per call.
        limit: Duration,
    },
    /// The guest reported a fault.
    Fault {
        /// Plugin name.
        plugin: String,
        /// Kind of fault.
        kind: FaultKind,
        /// The key of the setting that the guest rejected.
        setting: Option<String>,
        /// The guest's message.
        message: String,
    },
    /// The guest failed after an access was denied for lack of a grant.
    NotGranted {
        /// Plugin name.
        plugin: String,
        /// The guest's message.
        message: String,
        /// The line to add, and where.
        grant: String,
    },
    /// No capacity for the call became available in time. Not the plugin's fault.
    Overloaded {
        /// Plugin name.
        plugin: String,
        /// The limit that was reached.
        text: String,
        /// Whether the limit is in the plugin's manifest rather than the node's.
        is_own_limit: bool,
    },
    /// The plugin is quarantined after repeated faults.
    Quarantined {
        /// Plugin name.
        plugin: String,
        /// The calls that it applies to.
        extent: QuarantineExtent,
        /// Time until a trial call is admitted.
        retry_in: Duration,
    },
    /// An operator has disabled the plugin.
    Disabled {
        /// Plugin name.
        plugin: String,
    },
    /// The output exceeds a limit.
    OutputTooLarge {
        /// Plugin name.
        plugin: String,
        /// The limit that was exceeded.
        text: String,
    },
    /// The output is invalid, such as an index past the end of the list.
    InvalidOutput {
        /// Plugin name.
        plugin: String,
        /// Description of the problem.
        text: String,
    },
    /// A lookup's endpoint, or a check's endpoint other than its target, did not respond in time. Not the
    /// plugin's fault.
    EndpointTimedOut {
        /// Plugin name.
        plugin: String,
        /// Wall-clock time allowed.
        after: Duration,
    },
    /// The host is shutting down.
    Stopped {
        /// Plugin name.
        plugin: String,
    },
}

impl PluginError {
    fn plugin(&self) -> &str {
        match self {
            Self::Trap { plugin, .. }
            | Self::Deadline { plugin, .. }
            | Self::Cpu { plugin, .. }
            | Self::Fault { plugin, .. }
            | Self::NotGranted { plugin, .. }
            | Self::Overloaded { plugin, .. }
            | Self::Quarantined { plugin, .. }
            | Self::Disabled { plugin }
            | Self::OutputTooLarge { plugin, .. }
            | Self::InvalidOutput { plugin, .. }
            | Self::EndpointTimedOut { plugin, .. }
            | Self::Stopped { plugin } => plugin,
        }
    }

    /// Returns the message without the name of the plugin.
    pub fn reason(&self) -> String {
        match self {
            Self::Trap { text, .. } => format!("trapped: {text}"),
            Self::Deadline { after, .. } => format!("not done after {after:?}"),
            Self::Cpu { limit, .. } => format!("used more than {limit:?} of CPU"),
            Self::Fault { message, .. } => message.clone(),
            Self::NotGranted { message, grant, .. } => format!("{message}: access is not granted; {grant}"),
            Self::Overloaded { text, .. } => format!("overloaded: {text}"),
            Self::Quarantined { extent, retry_in, .. } => {
                let extent = match extent {
                    QuarantineExtent::Plugin => "",
                    QuarantineExtent::Service => ", for this service only",
                    QuarantineExtent::Subscribers => ", for subscribers with these attributes only",
                    QuarantineExtent::Instance => ", for this instance only",
                };
                format!("quarantined for another {retry_in:?}{extent}")
            }
            Self::Disabled { .. } => "disabled by an operator".into(),
            Self::OutputTooLarge { text, .. } => format!("answered too much: {text}"),
            Self::InvalidOutput { text, .. } => format!("answered wrongly: {text}"),
            Self::EndpointTimedOut { after, .. } => format!("endpoint timed out after {after:?}"),
            Self::Stopped { .. } => "the plugin host is stopping".into(),
        }
    }

    /// Returns a stable dotted code for metrics and logs.
    pub const fn code(&self) -> &'static str {
        match self {
            Self::Trap { .. } => "plugin.trap",
            Self::Deadline { .. } => "plugin.deadline",
            Self::Cpu { .. } => "plugin.cpu",
            Self::Fault { kind: FaultKind::BadSettings, .. } => "plugin.fault.bad-settings",
            Self::Fault { kind: FaultKind::Unsupported, .. } => "plugin.fault.unsupported",
            Self::Fault { kind: FaultKind::Internal, .. } => "plugin.fault.internal",
            Self::NotGranted { .. } => "plugin.refused",
            Self::Overloaded { .. } => "plugin.overloaded",
            Self::Quarantined { .. } => "plugin.quarantined",
            Self::Disabled { .. } => "plugin.called-off",
            Self::OutputTooLarge { .. } => "plugin.output-too-large",
            Self::InvalidOutput { .. } => "plugin.wrong-answer",
            Self::EndpointTimedOut { .. } => "plugin.endpoint-timed-out",
            Self::Stopped { .. } => "plugin.stopped",
        }
    }

    /// Returns whether the call was refused for a limit of this version rather than of the node.
    pub fn is_over_own_limit(&self) -> bool {
        matches!(self, Self::Overloaded { is_own_limit: true, .. })
    }

    /// All values of [`Self::code`], for metrics that enumerate them.
    pub const CODES: [&'static str; 14] = [
        "plugin.trap",
        "plugin.deadline",
        "plugin.cpu",
        "plugin.fault.bad-settings",
        "plugin.fault.unsupported",
        "plugin.fault.internal",
        "plugin.refused",
        "plugin.overloaded",
        "plugin.quarantined",
        "plugin.called-off",
        "plugin.output-too-large",
        "plugin.wrong-answer",
        "plugin.endpoint-timed-out",
        "plugin.stopped",
    ];

    /// Returns whether the error counts toward the plugin's quarantine.
    ///
    /// Bad settings do not: one tenant's mistake must not disable the plugin for all others. Nor do faults
    /// reported by a member lookup: they mean that its source is unavailable, and recovery must be noticed
    /// immediately. A validator is never quarantined automatically, because any publisher could cause that.
    pub const fn counts_toward_quarantine(&self, kind: PluginKind) -> bool {
        match self {
            _ if matches!(kind, PluginKind::ConfigValidator) => false,
            Self::Fault { .. } if matches!(kind, PluginKind::MemberLookup) => false,
            Self::Trap { .. }
            | Self::Deadline { .. }
            | Self::Cpu { .. }
            | Self::Fault { kind: FaultKind::Internal | FaultKind::Unsupported, .. }
            | Self::OutputTooLarge { .. }
            | Self::InvalidOutput { .. } => true,
            Self::Fault { kind: FaultKind::BadSettings, .. }
            | Self::NotGranted { .. }
            | Self::Overloaded { .. }
            | Self::Quarantined { .. }
            | Self::Disabled { .. }
            | Self::EndpointTimedOut { .. }
            | Self::Stopped { .. } => false,
        }
    }
}
