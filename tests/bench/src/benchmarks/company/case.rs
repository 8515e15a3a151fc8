//! The cases and steps that a run can select.

use super::layout::Layout;
use clap::ValueEnum;

#[derive(Debug, Default, PartialEq, Eq, clap::Args)]
pub(crate) struct CompanyOptions {
    /// Run only the start and this step of `company`; can be repeated [default: all]
    #[arg(long = "step", value_name = "NAME")]
    steps: Vec<Step>,
    /// Let the clients of `company` accept no compressed messages, like the Rust SDK
    #[arg(long, conflicts_with = "update_page")]
    pub(super) no_gzip: bool,
}

impl CompanyOptions {
    /// Returns the selected steps in the order in which they run.
    pub(super) fn steps(&self) -> impl Iterator<Item = Step> {
        let is_selected = |step: &Step| match step {
            Step::Start => true,
            Step::ZoneReturns => self.steps.contains(&Step::Zone),
            _ => self.steps.contains(step),
        };
        [Step::Start, Step::Deployment, Step::Zone, Step::ZoneReturns, Step::Restart, Step::Crash]
            .into_iter()
            .filter(move |step| self.steps.is_empty() || is_selected(step))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Case {
    /// One node, without a check
    Single,
    /// Three members, with a check
    Checked,
    /// Three members, with a check and 3,000 processes
    Large,
    /// The same without a check
    LargeUnchecked,
    /// A standalone Nacos, which cannot check ephemeral instances
    Nacos,
}

impl Case {
    pub(super) fn name(self) -> String {
        self.to_possible_value().unwrap_or_default().get_name().to_owned()
    }

    pub(super) fn layout(self) -> Layout {
        let replicas = if matches!(self, Self::Large | Self::LargeUnchecked) { 60 } else { 20 };
        Layout { applications: 50, replicas }
    }

    pub(super) fn is_checked(self) -> bool {
        matches!(self, Self::Checked | Self::Large)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Step {
    /// All processes start, 125 a second
    Start,
    /// Five applications replace one process a second, for 20 s
    Deployment,
    /// One of the four zones goes dark, and returns
    Zone,
    #[value(skip)]
    ZoneReturns,
    /// A server is killed and restarted
    Restart,
    /// A quarter of the processes crash
    Crash,
}

impl Step {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::Deployment => "deployment",
            Self::Zone => "a zone goes dark",
            Self::ZoneReturns => "the zone returns",
            Self::Restart => "restart",
            Self::Crash => "a quarter crashes",
        }
    }
}
