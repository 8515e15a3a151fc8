//! The cases of the outage, and their settings.

use super::layout::SERVICE_SIZE;
use clap::ValueEnum;
use std::time::Duration;

/// The names of the checked services begin with this.
pub(super) const PREFIX: &str = "checked";
/// The default limit of persistent instances in a namespace.
const MAX_INSTANCES: usize = 200_000;

#[derive(Debug, clap::Args)]
pub(crate) struct OutageOptions {
    /// Instances in an outage, or those that `sick` keeps replacing; a multiple of 100 [default: that of the case]
    #[arg(long, value_name = "N", value_parser = parse_instances)]
    pub(crate) instances: Option<usize>,
}

fn parse_instances(text: &str) -> Result<usize, String> {
    let is_valid = |count: &usize| (1..=MAX_INSTANCES).contains(count) && count.is_multiple_of(SERVICE_SIZE);
    text.parse()
        .ok()
        .filter(is_valid)
        .ok_or_else(|| format!("give a multiple of {SERVICE_SIZE}, up to {MAX_INSTANCES}"))
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Case {
    /// Three members with 2,000 instances, against a Consul agent
    Small,
    /// One node
    Node,
    /// Three members
    Cluster,
    /// Three members with the default intervals, timeout and thresholds
    Defaults,
    /// Three members, and a binding with the defaults of `muster check bind`
    Bound,
    /// The targets accept connections and never respond
    Hang,
    /// The check is a script
    Script,
    /// gRPC clients register the instances, and go dark with them
    Sdk,
    /// A follower goes dark too
    Zone,
    /// Both sdk and zone
    ZoneSdk,
    /// One node with 100,000 instances, of providers with 40 interfaces
    Providers,
    /// The same, registered by gRPC clients
    ProvidersSdk,
    /// As providers, while five consoles show the overview
    ProvidersOverview,
}

impl Case {
    pub(super) fn name(self) -> String {
        self.to_possible_value().unwrap_or_default().get_name().to_owned()
    }

    pub(super) fn instances(self) -> usize {
        match self {
            Self::Small => 2_000,
            _ if self.has_providers() => 100_000,
            _ => 10_000,
        }
    }

    pub(super) fn interfaces(self) -> usize {
        if self.has_providers() { 40 } else { 1 }
    }

    fn has_providers(self) -> bool {
        matches!(self, Self::Providers | Self::ProvidersSdk | Self::ProvidersOverview)
    }

    pub(super) fn consoles(self) -> usize {
        if self == Self::ProvidersOverview { 5 } else { 0 }
    }

    pub(super) fn has_one_node(self) -> bool {
        self == Self::Node || self.has_providers()
    }

    pub(super) fn has_sdk_clients(self) -> bool {
        matches!(self, Self::Sdk | Self::ZoneSdk | Self::ProvidersSdk)
    }

    pub(super) fn loses_member(self) -> bool {
        matches!(self, Self::Zone | Self::ZoneSdk)
    }

    /// Returns the time from the first checks until the measurement. Adaptive intervals shrink slowly.
    pub(super) fn warm_up(self) -> Duration {
        Duration::from_secs(if matches!(self, Self::Defaults | Self::Bound) { 60 } else { 5 })
    }

    /// Returns the node's settings. They set no limit, and bind the check by a rule, which a script needs.
    pub(super) fn settings(self, Timing { interval_ms, timeout_ms }: Timing) -> String {
        let check = match self {
            Self::Script => "type = 'SCRIPT'\nsettings.script = 'http_get(\"/\").status == 200'",
            _ => "type = 'HTTP'",
        };
        let rule = format!(
            "[health.checks.bench]\n{check}\n[[health.rule]]\nservice = '{PREFIX}-*'\ncheck = 'bench'\n"
        );
        match self {
            Self::Defaults => return rule,
            Self::Bound => return String::new(),
            _ => {}
        }
        let intervals = ["min-interval", "max-interval", "first-spread"]
            .map(|key| format!("{key} = '{interval_ms}ms'\n"))
            .concat();
        format!(
            "[health]\nrise = 1\nfall = 1\nfirst-delay = '0s'\ntimeout = '{timeout_ms}ms'\n{intervals}{rule}"
        )
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Timing {
    pub(super) interval_ms: u64,
    pub(super) timeout_ms: u64,
}

impl Timing {
    pub(super) const FULL: Self = Self { interval_ms: 5_000, timeout_ms: 2_000 };
    pub(super) const QUICK: Self = Self { interval_ms: 500, timeout_ms: 400 };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_services_are_accepted() {
        assert_eq!(parse_instances("100000"), Ok(100_000));
        for text in ["0", "150", "200100", "many"] {
            assert!(parse_instances(text).is_err(), "{text}");
        }
    }
}
