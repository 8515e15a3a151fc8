//! The benchmarks, one per file.

mod checks;
mod commands;
mod company;
mod guest;
mod http;
mod lists;
mod memory;
mod nacos;
mod notify;
mod options;
mod outage;
mod probes;
mod publish;
mod scale;
mod sick;
mod sites;
mod targets;
mod throttled;

pub(crate) use options::Options;

use crate::context::Context;
use crate::page::Section;
use crate::peers::Peer;
use clap::ValueEnum;
use tokio::runtime::{Builder, Runtime};

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Benchmark {
    /// One node against Nacos, over gRPC
    Nacos,
    /// Pushes to the subscribers of a company, from its start to a crash
    Company,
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
    /// CPU of the whole process per check
    Probes,
    /// Heap memory per instance, connection and configuration
    Memory,
    /// Three members with a million instances
    Scale,
    /// Failover to another site, and the cost of its copies
    Sites,
    /// Lateness of checks with many targets
    Targets,
    /// Checks on a node with a tenth of a core
    Throttled,
    /// Failures while the members themselves are sick
    Sick,
    /// Lists and searches at ten times the usual size
    Lists,
    /// Commands, pages and lists for a company, and for ten times as much
    Commands,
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
            Self::Nacos | Self::Company => &[Peer::Nacos],
            Self::Outage => &[Peer::Consul],
            Self::Probes => &[Peer::Nacos, Peer::Consul],
            Self::Http | Self::Notify | Self::Memory => &[Peer::RNacos],
            Self::Publish => &[Peer::RNacos, Peer::Etcd],
            Self::Replicated => &[Peer::Etcd],
            Self::Checks
            | Self::Scale
            | Self::Sites
            | Self::Targets
            | Self::Throttled
            | Self::Sick
            | Self::Lists
            | Self::Commands => &[],
        }
    }

    /// Returns whether it ignores `--rounds`.
    pub(crate) fn runs_once(self) -> bool {
        matches!(
            self,
            Self::Company
                | Self::Outage
                | Self::Memory
                | Self::Scale
                | Self::Sites
                | Self::Throttled
                | Self::Sick
                | Self::Commands
        )
    }

    /// Builds what it needs besides the node.
    pub(crate) fn build(self) {
        if self == Self::Targets {
            muster_test_guests::component(targets::GUEST);
        }
    }

    pub(crate) fn run(self, context: &mut Context, options: &Options) -> anyhow::Result<()> {
        match self {
            Self::Nacos => nacos::run(context, &options.outage),
            Self::Company => company::run(context, &options.cases(), &options.company),
            Self::Outage => Runtime::new()?.block_on(outage::run(context, &options.cases(), &options.outage)),
            Self::Http => Runtime::new()?.block_on(http::run(context)),
            Self::Publish => Runtime::new()?.block_on(publish::run(context)),
            Self::Replicated => Runtime::new()?.block_on(publish::run_replicated(context)),
            // With more threads, every notification would wake the waiting one, and count as the server's time.
            Self::Notify => {
                Builder::new_current_thread().enable_all().build()?.block_on(notify::run(context))
            }
            Self::Checks => checks::run(context),
            Self::Probes => Runtime::new()?.block_on(probes::run(context)),
            Self::Memory => Runtime::new()?.block_on(memory::run(context)),
            Self::Scale => Runtime::new()?.block_on(scale::run(context)),
            Self::Sites => Runtime::new()?.block_on(sites::run(context)),
            Self::Targets => Runtime::new()?.block_on(targets::run(context)),
            Self::Throttled => Runtime::new()?.block_on(throttled::run(context)),
            Self::Sick => {
                Runtime::new()?.block_on(sick::run(context, &options.cases(), options.outage.instances))
            }
            Self::Lists => Runtime::new()?.block_on(lists::run(context)),
            Self::Commands => Runtime::new()?.block_on(commands::run(context, &options.commands)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_benchmark_has_a_section_on_a_page() {
        for benchmark in Benchmark::value_variants() {
            benchmark.section().unwrap();
        }
    }
}
