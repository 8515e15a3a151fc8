//! Health checks that are bound to a scope of services.

use super::HealthChecker;
use crate::common::is_default;
use muster_core::checks::check_binding::{BindingScope, BoundCheck};
use muster_core::checks::check_timing;

/// The default and maximum duration of a comparison, in milliseconds. It is below the timeout of a request.
pub const MAX_COMPARISON_MILLIS: u64 = 20_000;

types! {
    /// List the check bindings in order of precedence, including removed ones that can be restored.
    ///
    /// A caller sees those whose whole scope it may read, and those whose scope has a service that it may
    /// read.
    pub struct ListCheckBindings {}

    /// Probe the instances that a check binding would cover, and store nothing.
    ///
    /// Needs write access to the whole scope.
    #[serde(deny_unknown_fields)]
    pub struct CompareCheckBinding {
        pub scope: BindingScope,
        pub check: CheckDefinition,
        /// Default and maximum: 20000.
        pub time_limit_millis: Option<u64>,
        /// Compare as if these checks were stored too.
        #[serde(default, skip_serializing_if = "is_default")]
        pub planned: PlannedChecks,
    }

    /// Checks that will be stored together with a binding, and may take precedence over it.
    #[derive(Default)]
    #[serde(default, deny_unknown_fields)]
    pub struct PlannedChecks {
        /// The scopes of other bindings, at most 256.
        pub bindings: Vec<BindingScope>,
        /// The service clusters that get a check of their own.
        pub clusters: Vec<PlannedCluster>,
    }

    #[serde(deny_unknown_fields)]
    pub struct PlannedCluster {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        pub cluster_name: String,
    }

    /// Bind a health check to a scope on all members, replacing the binding with exactly that scope.
    ///
    /// Needs write access to the whole scope. Compares first, and responds with 409 if a healthy instance
    /// would fail or was not probed in time.
    #[serde(deny_unknown_fields)]
    pub struct BindCheck {
        pub scope: BindingScope,
        pub check: CheckDefinition,
        /// Do not compare.
        #[serde(default, skip_serializing_if = "is_default")]
        pub force: bool,
    }

    /// Remove the check binding with exactly this scope.
    #[serde(deny_unknown_fields)]
    pub struct UnbindCheck {
        pub scope: BindingScope,
    }

    /// Undo the last change of the check binding with exactly this scope.
    #[serde(deny_unknown_fields)]
    pub struct UndoCheckBinding {
        pub scope: BindingScope,
    }

    /// The check of a binding. Omitted intervals and thresholds come from the node's settings.
    #[serde(deny_unknown_fields)]
    pub struct CheckDefinition {
        pub health_checker: HealthChecker,
        /// Default: the port of each instance.
        pub port: Option<u16>,
        /// A metadata key whose value is the port, for the instances that have it.
        pub port_key: Option<String>,
        pub interval_millis: Option<u32>,
        pub timeout_millis: Option<u32>,
        pub rise: Option<u32>,
        pub fall: Option<u32>,
        /// Hide failing instances even if none of their service passes.
        #[serde(default)]
        pub allow_empty: bool,
        /// Whether a new instance gets no calls until its first pass. With `true`, the interval defaults to
        /// 5 s, and the timeout to 3 s. Default: as stored; a first check holds back, with the usual timing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub readiness: Option<bool>,
        /// Whether lists omit failing instances. Default: as stored, and `true` for a first check.
        /// A response has it beside the check.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub hide_failing: Option<bool>,
        /// The protection threshold, 0 to 1, of the services whose own is 0.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub protect_threshold: Option<f64>,
    }

    pub struct CheckBinding {
        pub scope: BindingScope,
        /// Null if it was removed.
        pub check: Option<CheckDefinition>,
        /// The check that an undo restores. Null if an undo removes the binding.
        pub previous: Option<CheckDefinition>,
        /// Whether `check` gives a new instance no calls until its first pass, with or without `readiness`.
        #[serde(default)]
        pub holds_back: bool,
        /// Whether `check` has lists omit failing instances. If absent, they omit the ephemeral ones.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub hide_failing: Option<bool>,
        /// Whether the caller may change it.
        pub writable: bool,
    }

    pub struct BindingComparison {
        /// Whether a check is bound to this scope.
        pub exists: bool,
        /// Whether that check equals the compared one.
        pub stored: bool,
        /// The number of bindings that can still be added.
        #[serde(default)]
        pub room: Option<usize>,
        /// Likely mistakes in the settings. Absent if there are none.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub warnings: Vec<String>,
        /// Those with instances in the scope, sorted.
        pub services: Vec<ComparedService>,
    }

    /// The effect that a binding would have on one service, in numbers of instances.
    #[derive(Default)]
    pub struct ComparedService {
        pub namespace_id: String,
        pub group_name: String,
        pub service_name: String,
        /// Those that would have the check.
        pub covered: usize,
        /// Those that keep another check, which takes precedence.
        pub overridden: usize,
        /// Those that are copied from another registry, and are never probed. Absent if there are none.
        #[serde(default, skip_serializing_if = "is_default")]
        pub copied: usize,
        pub passing: usize,
        /// Those that clients get as healthy, and that would fail.
        pub failing: usize,
        /// Those that clients get as healthy, and that would have another role.
        #[serde(default, skip_serializing_if = "is_default")]
        pub changing_role: usize,
        /// Those that are unhealthy, and would become healthy.
        pub recovering: usize,
        /// Those whose probe gave no verdict.
        pub inconclusive: usize,
        /// Those that were not probed in time.
        pub not_probed: usize,
        /// The address and verdict of a failing instance, or else of an inconclusive one.
        pub example: Option<String>,
    }
}

impl BindingComparison {
    /// Adds up a count over all services.
    pub fn total(&self, count: fn(&ComparedService) -> usize) -> usize {
        self.services.iter().map(count).sum()
    }

    /// Returns why the binding has to be forced, if it does.
    pub fn objection(&self) -> Option<String> {
        let covered = self.total(|service| service.covered);
        if let count @ 1.. = self.total(|service| service.changing_role) {
            return Some(format!("{count} of {covered} instances would change their role"));
        }
        match (self.total(|service| service.failing), self.total(|service| service.not_probed)) {
            (0, 0) => None,
            (0, count) => Some(format!("{count} of {covered} instances could not be probed in time")),
            (1, _) => Some("1 healthy instance would fail".to_owned()),
            (count, _) => Some(format!("{count} healthy instances would fail")),
        }
    }
}

/// Widens a number without adding digits: 0.3 rather than 0.30000001192092896.
pub fn decimal(number: f32) -> f64 {
    number.to_string().parse().unwrap_or_else(|_| number.into())
}

/// Secrets are not redacted.
impl From<&BoundCheck> for CheckDefinition {
    fn from(
        BoundCheck { settings, port_key, allow_empty, readiness, protect_threshold }: &BoundCheck,
    ) -> Self {
        let [interval_millis, timeout_millis, rise, fall] = check_timing::values(&settings.metadata);
        let fields =
            settings.checker.settings.iter().map(|(key, value)| (key.clone(), value.as_str().into()));
        Self {
            health_checker: HealthChecker { kind: settings.checker.kind.clone(), settings: fields.collect() },
            port: settings.port(),
            port_key: port_key.clone(),
            interval_millis,
            timeout_millis,
            rise,
            fall,
            allow_empty: *allow_empty,
            readiness: readiness.then_some(true),
            hide_failing: None,
            protect_threshold: protect_threshold.map(decimal),
        }
    }
}
