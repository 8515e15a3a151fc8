//! The benchmarks, one per file.

mod checks;
mod consul;
mod guest;
mod http;
mod interfaces;
mod lists;
mod memory;
mod nacos;
mod notify;
mod outage;
mod publish;
mod restart;
mod scale;
mod targets;
mod throttled;

pub(crate) use outage::OutageOptions;

use crate::context::Context;
use crate::page::Section;
use crate::peers::Peer;
use clap::ValueEnum;
use tokio::runtime::{Builder, Runtime};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Benchmark {
    /// One node against Nacos, over gRPC
    Nacos,
    /// Time until lists are right when half of the instances go dark
    Outage,
    /// Lists, configuration reads, heartbeats and registrations
    Http,
    /// Durable publishes at one node
    Publish,
    /// Durable publishes and failover on three members
    Replicated,
    /// Time until subscribers and listeners are notified
    Notify,
    /// Bundled health checks against native code
    Checks,
    /// CPU of a node per HTTP check, against a Consul agent
    Consul,
    /// Heap memory per instance, connection and configuration
    Memory,
    /// Three members with a million instances
    Scale,
    /// All clients reconnect to a node that was killed
    Restart,
    /// Lateness of checks with many targets
    Targets,
    /// Probes of a provider with many interfaces
    Interfaces,
    /// Checks on a node with a tenth of a core
    Throttled,
    /// Lists and searches at ten times the usual size
    Lists,
}

impl Benchmark {
    /// Returns its description and its name on the command line.
    pub(crate) fn title(self) -> String {
        let value = self.to_possible_value().unwrap_or_default();
        format!("{} (`{}`)", value.get_help().unwrap_or_default(), value.get_name())
    }

    pub(crate) fn section(self) -> anyhow::Result<Section> {
        Section::open(self.to_possible_value().unwrap_or_default().get_name(), self.title())
    }

    pub(crate) fn peers(self) -> &'static [Peer] {
        match self {
            Self::Nacos => &[Peer::Nacos],
            Self::Outage | Self::Consul => &[Peer::Consul],
            Self::Http | Self::Notify | Self::Memory => &[Peer::RNacos],
            Self::Publish => &[Peer::RNacos, Peer::Etcd],
            Self::Replicated => &[Peer::Etcd],
            Self::Checks
            | Self::Scale
            | Self::Restart
            | Self::Targets
            | Self::Interfaces
            | Self::Throttled
            | Self::Lists => &[],
        }
    }

    /// Returns whether it ignores `--rounds`.
    pub(crate) fn runs_once(self) -> bool {
        matches!(
            self,
            Self::Outage | Self::Memory | Self::Scale | Self::Restart | Self::Interfaces | Self::Throttled
        )
    }

    /// Builds what it needs besides the node.
    pub(crate) fn build(self) {
        if self == Self::Targets {
            muster_test_guests::component(targets::GUEST);
        }
    }

    pub(crate) fn run(self, context: &mut Context, options: &OutageOptions) -> anyhow::Result<()> {
        match self {
            Self::Nacos => nacos::run(context, options),
            Self::Outage => Runtime::new()?.block_on(outage::run(context, options)),
            Self::Http => Runtime::new()?.block_on(http::run(context)),
            Self::Publish => Runtime::new()?.block_on(publish::run(context)),
            Self::Replicated => Runtime::new()?.block_on(publish::run_replicated(context)),
            // With more threads, every notification would wake the waiting one, and count as the server's time.
            Self::Notify => {
                Builder::new_current_thread().enable_all().build()?.block_on(notify::run(context))
            }
            Self::Checks => checks::run(context),
            Self::Consul => Runtime::new()?.block_on(consul::run(context)),
            Self::Memory => Runtime::new()?.block_on(memory::run(context)),
            Self::Scale => Runtime::new()?.block_on(scale::run(context)),
            Self::Restart => Runtime::new()?.block_on(restart::run(context)),
            Self::Targets => Runtime::new()?.block_on(targets::run(context)),
            Self::Interfaces => Runtime::new()?.block_on(interfaces::run(context)),
            Self::Throttled => Runtime::new()?.block_on(throttled::run(context)),
            Self::Lists => Runtime::new()?.block_on(lists::run(context)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_has_a_section_for_each_benchmark() {
        for benchmark in Benchmark::value_variants() {
            benchmark.section().unwrap();
        }
    }
}
