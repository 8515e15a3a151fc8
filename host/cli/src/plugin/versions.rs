//! `muster plugin install|accept|rollout|rollback|remove|quarantine|status`: manages plugin versions on
//! a running node.

use super::super::node_api::NodeClient;
use super::super::{Failure, exit, print_line, runtime, warn};
use super::availability::{self, is_in_use};
use super::confirmation::{
    confirm, have_installed, have_one_version, in_use_now, is_on_probation, read_members, rollback_summary,
    withdrawn,
};
use super::version_text::{
    all_as_text, as_text, decision_lines, history_lines, members_as_text, waiting_for,
};
use crate::output::OutputArgs;
use muster_api::Route;
use muster_api::common::Verbatim;
use muster_api::plugins::{
    AcceptPlugin, COMPONENT_MEDIA_TYPE, FormerPluginVersion, InstallPlugin, InstalledPlugin,
    ListPluginVersions, MemberPlugins, PluginParams, PluginVersionList, PluginVersionState as State,
    PluginVersions, PromotePlugin, QuarantinePlugin, RemovePlugin, RollBackPlugin, WithdrawPluginVersion,
};
use muster_rollout::PluginPackage;
use std::path::PathBuf;
use std::time::Duration;

/// Interval between polls of a rollout.
const POLL_INTERVAL: Duration = Duration::from_millis(300);
/// Number of further polls after a pause, in which more differences arrive.
const POLLS_AFTER_PAUSE: u32 = 5;

#[derive(Debug, clap::Args)]
pub(crate) struct InstallArgs {
    /// Component file; its manifest (same name, .toml) and signatures (.sig) are read too, if they exist
    #[arg(value_name = "FILE.wasm")]
    file: PathBuf,
    /// Approve additional capabilities, using the `package` digest from `muster plugin diff`
    #[arg(long, value_name = "DIGEST")]
    approve: Option<String>,
    /// Wait until the version is active and past its probation (exit code 0), or is paused or rolled back (1)
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PluginNameArgs {
    /// Name of the plugin
    #[arg(value_name = "NAME")]
    pub(super) name: String,
    /// health-check, member-lookup, push-filter, event-hook or config-validator, if the name is ambiguous
    #[arg(long)]
    kind: Option<String>,
    #[command(flatten)]
    pub(super) server: NodeClient,
}

#[derive(Debug, clap::Args)]
pub(crate) struct DecisionArgs {
    #[command(flatten)]
    plugin: PluginNameArgs,
    /// Refuse unless the candidate is this version, as `muster plugin status` names it
    #[arg(long, value_name = "DIGEST")]
    digest: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PromoteArgs {
    #[command(flatten)]
    decision: DecisionArgs,
    /// "next" ends the shadow stage; "active" activates immediately and accepts all differences
    #[arg(long, value_name = "STAGE", default_value = "next", value_parser = ["next", "active"])]
    to: String,
}

#[derive(Debug, clap::Args)]
pub(crate) struct RollbackArgs {
    #[command(flatten)]
    plugin: PluginNameArgs,
    /// Withdraw only the version with this sha256, which is safe to repeat [default: the latest version]
    #[arg(long, value_name = "DIGEST")]
    digest: Option<String>,
}

#[derive(Debug, clap::Args)]
pub(crate) struct QuarantineArgs {
    #[command(flatten)]
    plugin: PluginNameArgs,
    /// Release the plugin from quarantine
    #[arg(long)]
    release: bool,
}

#[derive(Debug, clap::Args)]
pub(crate) struct PluginStatusArgs {
    /// Name of the plugin [default: all]
    #[arg(value_name = "NAME")]
    name: Option<String>,
    /// Show all members, not only this node
    #[arg(long)]
    cluster: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    server: NodeClient,
}

impl PluginNameArgs {
    pub(super) fn params(&self) -> PluginParams {
        PluginParams { name: self.name.clone(), kind: self.kind.clone() }
    }

    /// Sends a rollback, and says what it has changed.
    fn roll_back(&self, command: &impl Route) -> Result<u8, Failure> {
        let kind = self.kind.as_deref();
        runtime()?.block_on(async {
            // A status that cannot be read must not prevent a rollback.
            let before = read_members(&self.server, &self.name, kind).await.unwrap_or_else(|_| {
                warn(
                    "cannot read the versions, so it is not known whether the previous one was in quarantine",
                );
                Vec::new()
            });
            if before.iter().flat_map(availability::plugins).any(returns_to_quarantined) {
                warn(format!(
                    "the previous version of {} was in quarantine when it was replaced, and a rollback runs \
                     it again",
                    self.name
                ));
            }
            let result = self.server.call(command).await;
            if result.is_err()
                && before.iter().any(|one| !availability::plugins(one).is_empty())
                && let Ok(after) = read_members(&self.server, &self.name, kind).await
            {
                print_line(&in_use_now(&after));
            }
            result?;
            let advice =
                format!("`muster plugin status {} --cluster` says what each member lacks.", self.name);
            let mut members = confirm(&self.server, (&self.name, kind), have_one_version, &advice).await?;
            let summary = rollback_summary(&before, &members);
            // The responding member may never have had the version.
            members.sort_by_key(|one| availability::plugins(one).iter().find_map(withdrawn).is_none());
            let code = self.print_first(&members)?;
            print_line(&summary);
            availability::obstacles(&members).for_each(warn);
            Ok(code)
        })
    }

    /// Prints the status on the first member that has the plugin.
    fn print_first(&self, members: &[MemberPlugins]) -> Result<u8, Failure> {
        self.print(members.iter().map(availability::plugins).find(|all| !all.is_empty()).unwrap_or_default())
    }

    /// Sends a command, and prints the plugin's resulting status.
    fn send(&self, command: &impl Route) -> Result<u8, Failure> {
        runtime()?.block_on(async {
            self.server.call(command).await?;
            self.print(&fetch_plugins(&self.server, &self.name).await?)
        })
    }

    fn print(&self, plugins: &[PluginVersions]) -> Result<u8, Failure> {
        print_line(&as_text(select(plugins, self.kind.as_deref(), &self.name)?));
        Ok(exit::OK)
    }
}

/// Returns whether a rollback would restore a version that was in quarantine, and not discard a candidate.
fn returns_to_quarantined(plugin: &PluginVersions) -> bool {
    plugin.previous_was_quarantined && plugin.in_use().count() == 1
}

pub(super) fn install(install: &InstallArgs) -> Result<u8, Failure> {
    let package = PluginPackage::read(&install.file).map_err(Failure::failed)?;
    muster_authoring::check_build(&install.file.to_string_lossy(), &install.file)?;
    let text = |bytes: &[u8], extension: &str| {
        let path = install.file.with_extension(extension);
        let text = String::from_utf8(bytes.to_vec());
        text.map(Verbatim).map_err(|error| Failure::failed(format!("{}: {error}", path.display())))
    };
    let request = InstallPlugin {
        manifest: Some(text(&package.files.manifest, "toml")?),
        signature: package.files.signature.as_deref().map(|bytes| text(bytes, "sig")).transpose()?,
        approve: install.approve.clone(),
    };
    let (kind, name) = package.component.identity();
    let server = &install.server;
    let wasm = package.component.wasm;
    runtime()?.block_on(async {
        let stored = server.upload(&request, COMPONENT_MEDIA_TYPE, wasm).await?.data;
        print_line(&format!("Stored {name} (sha256 {}).", stored.sha256));
        if install.wait {
            let code = wait_for_rollout(server, &name, kind.world(), &stored).await?;
            if code == exit::OK {
                let advice = format!(
                    "`muster plugin status {name} --cluster` says what each member waits for. If one does \
                     not accept the signature, add its key to plugins.trust-keys there."
                );
                let is_complete = |all: &[MemberPlugins]| have_installed(all, &stored);
                let members = confirm(server, (&name, Some(kind.world())), is_complete, &advice).await?;
                availability::obstacles(&members).for_each(warn);
            }
            return Ok(code);
        }
        print_line(&format!(
            "Follow the rollout with `muster plugin status {name} --server {}`.",
            server.url
        ));
        Ok(exit::OK)
    })
}

/// Prints the rollout's progress until the version has passed its probation, or is paused or rolled back.
async fn wait_for_rollout(
    server: &NodeClient,
    name: &str,
    kind: &str,
    stored: &InstalledPlugin,
) -> Result<u8, Failure> {
    let mut last = String::new();
    let mut printed = Vec::new();
    let mut paused_polls = 0;
    let mut has_appeared = false;
    let mut was_on_probation = false;
    loop {
        let plugins = fetch_plugins(server, name).await?;
        let plugin = select(&plugins, Some(kind), name)?;
        let installed = plugin
            .versions
            .iter()
            .find(|version| version.has_digests(&stored.sha256, &stored.manifest_sha256));
        let history =
            history_lines(installed.and_then(|version| version.story.as_deref()).unwrap_or_default());
        history.into_iter().for_each(|line| print_once(&mut printed, line));
        if installed.is_none()
            && let Some(obstacle) = plugin.obstacle.clone().filter(|text| *text != last)
        {
            warn(format!("the node {obstacle}"));
            last = obstacle;
        }
        has_appeared |= installed.is_some();
        let is_replaced = |former: &FormerPluginVersion| {
            has_appeared && former.sha256 == stored.sha256 && former.manifest_sha256 == stored.manifest_sha256
        };
        let is_supervised = is_on_probation(plugin, stored);
        let has_lost_probation = was_on_probation && !is_supervised && plugin.rollout.is_some();
        was_on_probation = is_supervised;
        match installed.map(|version| version.state) {
            None if plugin.obstacle.is_some() => {}
            None if plugin.former.iter().any(is_replaced) => {
                return Err(Failure::failed(format!("another version of {name} has replaced this one")));
            }
            Some(State::Active) if has_lost_probation => {
                return Err(Failure::failed(format!(
                    "this version of {name} is active, but the rollout of another one has ended its probation"
                )));
            }
            Some(State::Quarantined) if !is_supervised => {
                return Err(Failure::failed(format!(
                    "this version of {name} is active, but in quarantine; \
                     `muster plugin status {name}` says why"
                )));
            }
            Some(State::Active) if !is_supervised => {
                // Any member can still roll it back.
                let members = read_members(server, name, Some(kind)).await?;
                if !members.iter().flat_map(availability::plugins).any(|own| is_on_probation(own, stored)) {
                    return Ok(exit::OK);
                }
            }
            Some(State::Failed | State::Withdrawn) => return Ok(exit::FAILED),
            Some(State::Paused) if awaits_comparisons(server, name, kind).await? => {
                print_once(&mut printed, "    waiting for a comparison on every target".into());
            }
            Some(State::Paused) if paused_polls == POLLS_AFTER_PAUSE => {
                let kind = if plugins.len() > 1 { format!(" --kind {kind}") } else { String::new() };
                let arguments = format!("{name}{kind} --server {}", server.url);
                let lines =
                    plugin.rollout.iter().flat_map(|rollout| decision_lines(plugin, rollout, &arguments));
                lines.for_each(|line| print_line(&line));
                return Ok(exit::FAILED);
            }
            Some(State::Paused) => paused_polls += 1,
            _ => {
                let current = plugin.rollout.as_ref().map(waiting_for).unwrap_or_default();
                print_once(&mut printed, current);
            }
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Prints a line unless it is empty or has been printed. Behind a load balancer, each poll may reach another
/// member.
fn print_once(printed: &mut Vec<String>, line: String) {
    if !line.is_empty() && !printed.contains(&line) {
        print_line(&line);
        printed.push(line);
    }
}

/// Returns whether a member may still find differences of a paused candidate.
async fn awaits_comparisons(server: &NodeClient, name: &str, kind: &str) -> Result<bool, Failure> {
    Ok(read_members(server, name, Some(kind)).await?.iter().any(|member| member.uncompared() > 0))
}

/// Returns the plugins of all kinds with this name.
async fn fetch_plugins(server: &NodeClient, name: &str) -> Result<Vec<PluginVersions>, Failure> {
    match server.call(&ListPluginVersions { name: Some(name.into()), scope: None }).await?.data {
        PluginVersionList::Node(plugins) => Ok(plugins),
        PluginVersionList::Cluster(_) => Err(Failure::failed("the node listed members instead of plugins")),
    }
}

fn select<'a>(
    plugins: &'a [PluginVersions],
    kind: Option<&str>,
    name: &str,
) -> Result<&'a PluginVersions, Failure> {
    let found = plugins.iter().find(|plugin| kind.is_none_or(|kind| plugin.kind == kind));
    found.ok_or_else(|| unknown_plugin(name))
}

fn unknown_plugin(name: &str) -> Failure {
    Failure::failed(format!("the node has no plugin {name:?}"))
}

pub(super) fn accept(DecisionArgs { plugin, digest }: &DecisionArgs) -> Result<u8, Failure> {
    plugin.send(&AcceptPlugin { plugin: plugin.params(), digest: digest.clone() })
}

pub(super) fn promote(PromoteArgs { decision, to }: &PromoteArgs) -> Result<u8, Failure> {
    let DecisionArgs { plugin, digest } = decision;
    plugin.send(&PromotePlugin { plugin: plugin.params(), to: Some(to.clone()), digest: digest.clone() })
}

pub(super) fn rollback(RollbackArgs { plugin, digest }: &RollbackArgs) -> Result<u8, Failure> {
    let Some(digest) = digest.clone() else {
        return plugin.roll_back(&RollBackPlugin { plugin: plugin.params() });
    };
    plugin.roll_back(&WithdrawPluginVersion { plugin: plugin.params(), digest })
}

pub(super) fn remove(plugin: &PluginNameArgs) -> Result<u8, Failure> {
    runtime()?.block_on(plugin.server.call(&RemovePlugin { plugin: plugin.params() }))?;
    print_line(&format!("Removed {}. Delete its files from plugins.directory, if it has any.", plugin.name));
    Ok(exit::OK)
}

pub(super) fn quarantine(QuarantineArgs { plugin, release }: &QuarantineArgs) -> Result<u8, Failure> {
    plugin.send(&QuarantinePlugin { plugin: plugin.params(), on: Some(!release) })
}

pub(super) fn status(status: &PluginStatusArgs) -> Result<u8, Failure> {
    // The warnings below the text concern all members.
    let asks_all = status.cluster || status.output.is_table();
    let request = ListPluginVersions { name: status.name.clone(), scope: asks_all.then(|| "cluster".into()) };
    let list = runtime()?.block_on(status.server.call(&request))?;
    if status.output.print(&list.json)? {
        return Ok(exit::OK);
    }
    let PluginVersionList::Cluster(members) = &list.data else {
        return Err(Failure::failed("the node listed plugins instead of members"));
    };
    let own = members.first().map(availability::plugins).unwrap_or_default();
    let text = if status.cluster { members_as_text(members) } else { all_as_text(own) };
    if !text.is_empty() {
        print_line(&text);
    }
    availability::warnings(members).into_iter().for_each(warn);
    match status.name.as_deref().filter(|_| !status.cluster) {
        Some(name) if own.is_empty() => Err(unknown_plugin(name)),
        Some(name) if !own.iter().any(is_in_use) => {
            Err(Failure::failed(format!("the node runs no version of {name:?}")))
        }
        _ => Ok(exit::OK),
    }
}
