//! The options that only some benchmarks use.

use super::Benchmark;
use super::commands::CommandOptions;
use super::company::{self, CompanyOptions};
use super::outage::{self, OutageOptions};
use super::sick;
use clap::ValueEnum;
use clap::builder::{PossibleValue, PossibleValuesParser};

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// Run only this case of `company`, `outage` or `sick`; can be repeated [default: all, with --quick a few]
    #[arg(long = "case", value_name = "NAME", value_parser = case_parser())]
    cases: Vec<String>,
    #[command(flatten)]
    pub(super) company: CompanyOptions,
    #[command(flatten)]
    pub(super) outage: OutageOptions,
    #[command(flatten)]
    pub(super) commands: CommandOptions,
}

impl Options {
    /// Returns the selected cases of one benchmark.
    pub(super) fn cases<C: ValueEnum>(&self) -> Vec<C> {
        self.cases.iter().filter_map(|name| C::from_str(name, false).ok()).collect()
    }

    /// Fails for an option that none of the `selected` benchmarks would use.
    pub(crate) fn ensure_used(&self, selected: &[Benchmark], has_nacos: bool) -> anyhow::Result<()> {
        let runs = |benchmark| selected.contains(&benchmark);
        let company_cases = self.cases::<company::Case>();
        anyhow::ensure!(
            runs(Benchmark::Outage) || self.cases::<outage::Case>().is_empty(),
            "this --case needs --only outage"
        );
        anyhow::ensure!(
            runs(Benchmark::Company) || company_cases.is_empty(),
            "this --case needs --only company"
        );
        anyhow::ensure!(
            runs(Benchmark::Sick) || self.cases::<sick::Case>().is_empty(),
            "this --case needs --only sick"
        );
        anyhow::ensure!(
            has_nacos || !company_cases.contains(&company::Case::Nacos),
            "--case nacos needs --nacos"
        );
        anyhow::ensure!(
            runs(Benchmark::Company) || self.company == CompanyOptions::default(),
            "--step and --no-gzip need --only company"
        );
        anyhow::ensure!(
            runs(Benchmark::Commands) || self.commands == CommandOptions::default(),
            "--seed and --services need --only commands"
        );
        let has_outage = runs(Benchmark::Outage) || runs(Benchmark::Nacos) && has_nacos;
        anyhow::ensure!(
            has_outage || runs(Benchmark::Sick) || self.outage.instances.is_none(),
            "--instances needs --only outage, --only sick, or --only nacos with --nacos"
        );
        Ok(())
    }
}

fn case_parser() -> PossibleValuesParser {
    let cases = cases_of::<company::Case>("company").chain(cases_of::<outage::Case>("outage"));
    PossibleValuesParser::new(cases.chain(cases_of::<sick::Case>("sick")))
}

fn cases_of<C: ValueEnum + 'static>(benchmark: &str) -> impl Iterator<Item = PossibleValue> {
    C::value_variants().iter().filter_map(C::to_possible_value).map(move |value| {
        let help = format!("{benchmark}: {}", value.get_help().unwrap_or_default());
        value.help(help)
    })
}
