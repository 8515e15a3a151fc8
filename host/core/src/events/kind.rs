//! The kinds of events.

/// The kind of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, strum::VariantArray)]
pub enum EventKind {
    /// An instance became unhealthy, or was lost while healthy.
    InstanceUnhealthy,
    /// An instance recovered.
    InstanceHealthy,
    /// An instance was registered.
    InstanceAdded,
    /// An instance was removed.
    InstanceRemoved,
    /// The metadata of an instance changed, which includes published facts.
    InstanceMetadata,
    /// An instance was enabled or disabled, or its weight changed.
    InstanceChanged,
    /// A service has no enabled, healthy instance left.
    ServiceDown,
    /// It has one again.
    ServiceUp,
    /// A service that declares a single primary has none.
    ServiceNoPrimary,
    /// It has several.
    ServiceMultiplePrimaries,
    /// It has exactly one again.
    ServiceSinglePrimary,
    /// The check of a service gives no verdicts for some of its instances.
    ServiceUnchecked,
    /// No such instance is left.
    ServiceChecked,
    /// The callers of a service get the instances of other sites, or now of different ones.
    ServiceFallback,
    /// They no longer do.
    ServiceFallbackEnded,
    /// A service was created, updated or deleted.
    ServiceChanged,
    /// A member went down.
    MemberDown,
    /// It returned.
    MemberUp,
    /// A member was added or removed, or changed its state otherwise.
    MemberChanged,
    /// A member has a lasting difference from the others.
    MemberDiverged,
    /// That difference has ended.
    MemberConverged,
    /// A rollout needs a decision.
    RolloutPaused,
    /// A plugin version became active.
    RolloutActivated,
    /// A plugin version was rolled back.
    RolloutRolledBack,
    /// A rollout advanced, or a plugin's grants or bindings changed.
    PluginChanged,
    /// A configuration or one of its gray versions was published.
    ConfigPublished,
    /// A configuration or one of its gray versions was deleted.
    ConfigDeleted,
    /// A change of a configuration waits for approval.
    ReleaseProposed,
    /// It was approved and published.
    ReleaseCompleted,
    /// It was rejected, withdrawn, replaced or superseded.
    ReleaseAborted,
    /// A namespace was created, updated or deleted.
    NamespaceChanged,
    /// A user, role, key or the access policy changed.
    AccessChanged,
}

impl EventKind {
    /// All kinds.
    pub const ALL: &[Self] = <Self as strum::VariantArray>::VARIANTS;

    /// The kinds that a hook receives unless it selects others.
    pub const ALERTS: [Self; 21] = [
        Self::InstanceUnhealthy,
        Self::InstanceHealthy,
        Self::ServiceDown,
        Self::ServiceUp,
        Self::ServiceNoPrimary,
        Self::ServiceMultiplePrimaries,
        Self::ServiceSinglePrimary,
        Self::ServiceUnchecked,
        Self::ServiceChecked,
        Self::ServiceFallback,
        Self::ServiceFallbackEnded,
        Self::MemberDown,
        Self::MemberUp,
        Self::RolloutPaused,
        Self::RolloutActivated,
        Self::RolloutRolledBack,
        Self::ConfigPublished,
        Self::ConfigDeleted,
        Self::ReleaseProposed,
        Self::ReleaseCompleted,
        Self::ReleaseAborted,
    ];

    /// Returns the name used in settings and APIs.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::InstanceUnhealthy => "instance.unhealthy",
            Self::InstanceHealthy => "instance.healthy",
            Self::InstanceAdded => "instance.added",
            Self::InstanceRemoved => "instance.removed",
            Self::InstanceMetadata => "instance.metadata",
            Self::InstanceChanged => "instance.changed",
            Self::ServiceDown => "service.down",
            Self::ServiceUp => "service.up",
            Self::ServiceNoPrimary => "service.no-primary",
            Self::ServiceMultiplePrimaries => "service.multiple-primaries",
            Self::ServiceSinglePrimary => "service.single-primary",
            Self::ServiceUnchecked => "service.unchecked",
            Self::ServiceChecked => "service.checked",
            Self::ServiceFallback => "service.fallback",
            Self::ServiceFallbackEnded => "service.fallback-ended",
            Self::ServiceChanged => "service.changed",
            Self::MemberDown => "member.down",
            Self::MemberUp => "member.up",
            Self::MemberChanged => "member.changed",
            Self::MemberDiverged => "member.diverged",
            Self::MemberConverged => "member.converged",
            Self::RolloutPaused => "rollout.paused",
            Self::RolloutActivated => "rollout.activated",
            Self::RolloutRolledBack => "rollout.rolled-back",
            Self::PluginChanged => "plugin.changed",
            Self::ConfigPublished => "config.published",
            Self::ConfigDeleted => "config.deleted",
            Self::ReleaseProposed => "release.proposed",
            Self::ReleaseCompleted => "release.completed",
            Self::ReleaseAborted => "release.aborted",
            Self::NamespaceChanged => "namespace.changed",
            Self::AccessChanged => "access.changed",
        }
    }

    /// Returns whether events of this kind are too frequent or too vague for the list of recent events.
    pub const fn is_routine(self) -> bool {
        matches!(
            self,
            Self::InstanceAdded | Self::InstanceRemoved | Self::MemberChanged | Self::PluginChanged
        )
    }
}
