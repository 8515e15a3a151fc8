//! The steps that `muster init` prints.

use super::protection::{KEY_FILE, Origin};
use super::{NewNode, SETTINGS_FILE};
use crate::local_node::reachable;
use muster_base::shell;
use muster_settings::is_loopback;
use std::path::Path;

const APPLICATION_ACCOUNT: &str = "Applications must log in. Create a user for them:
  muster access user add app
  muster access role assign apps app
  muster access role grant apps 'public:*:*' rw";

/// Returns one paragraph for each step.
pub(super) fn describe(nodes: &[NewNode], origin: &Origin) -> String {
    let Some(first) = nodes.first() else { return String::new() };
    let mut steps = Vec::new();
    match origin {
        Origin::Loopback => steps.extend([start(first, nodes), administrator(first, nodes)]),
        Origin::Generated { fingerprint } => steps.extend([
            format!(
                "Back up the encryption key, and store the copy off this machine, apart from the backups of \
                 the data. Without the key, the cipher- configurations are lost:\n  \
                 install -m 600 {} ~/muster-{fingerprint}.key",
                quoted(&first.directory.join(KEY_FILE))
            ),
            start(first, nodes),
            administrator(first, nodes),
            APPLICATION_ACCOUNT.to_owned(),
        ]),
        Origin::TakenOver { data_dir, omitted, has_tls, has_contacts } => {
            steps.push(
                "The settings are those of the existing node. Its secrets, certificates and plugins were \
                 copied, so whatever renews one must now write the copy. Only cluster.secret is new; for \
                 `muster restore --keep-logins`, replace it with the existing one."
                    .to_owned(),
            );
            if !omitted.is_empty() {
                steps.push(format!(
                    "These describe its machine or its members, and were not taken over. Set those that you \
                     need in each {SETTINGS_FILE}: {}",
                    omitted.join(", ")
                ));
            }
            if *has_tls {
                steps.push("If the certificate does not name the new addresses, replace it.".to_owned());
            }
            if *has_contacts {
                steps.push(format!(
                    "The new nodes contact the same hooks and sites. For a test cluster, delete [[hook]] and \
                     [[site]] from each {SETTINGS_FILE}."
                ));
            }
            steps.push(format!(
                "Users and keys are part of the data. So first give one node the data: stop the existing \
                 node and use its data-dir, {}, or run `muster restore`. Start that node first, and any \
                 others with empty data directories.",
                std::path::absolute(data_dir).as_ref().unwrap_or(data_dir).display()
            ));
            steps.push(start(first, nodes));
        }
    }
    if nodes.len() == 2 {
        let warning =
            "With two members, durable writes stop if either fails. Use three to tolerate a failure.";
        steps.push(warning.to_owned());
    }
    steps.join("\n\n")
}

fn start(first: &NewNode, nodes: &[NewNode]) -> String {
    let serve =
        |node: &NewNode| format!("\n  muster serve --config {}", quoted(&node.directory.join(SETTINGS_FILE)));
    let commands: String = nodes.iter().map(serve).collect();
    let is_single = nodes.len() == 1;
    if is_loopback(first.bind) {
        return format!("Start {}:{commands}", if is_single { "the node" } else { "every member" });
    }
    let start = if is_single {
        "Start the node:"
    } else {
        "Copy each directory to its machine, keeping its files private. Let the members reach each other at \
         their port plus 1001, and start them:"
    };
    // `install` keeps what it replaces, which may be the only copy of another node's key.
    let (plugins, others): (Vec<_>, Vec<_>) = first.files.iter().partition(|file| file.name.contains('/'));
    let names: Vec<_> = others.iter().map(|file| shell::quote(&file.name)).collect();
    let plugins = if plugins.is_empty() {
        ""
    } else {
        "sudo install -g muster -m 640 -D -t /etc/muster/plugins plugins/*\n  "
    };
    format!(
        "{start}{commands}\n\
         To use the package's service instead, run this in the node's directory:\n  \
         sudo install --backup=numbered -g muster -m 640 {} /etc/muster/\n  \
         {plugins}\
         sudo sed -i 's,^data-dir = .*,data-dir = \"/var/lib/muster\",' /etc/muster/{SETTINGS_FILE}\n  \
         sudo systemctl enable muster\n  \
         sudo systemctl restart muster",
        names.join(" ")
    )
}

fn administrator(first: &NewNode, nodes: &[NewNode]) -> String {
    let place = if nodes.len() == 1 {
        "Then, in another shell,"
    } else {
        "The cluster forms once all are running. Then, beside the first member,"
    };
    let user = if is_loopback(first.bind) { "" } else { ", as the node's user or as root" };
    format!(
        "{place} create the administrator{user}:\n  export MUSTER_SERVER='http://{}'\n  \
         muster status --wait\n  muster access bootstrap",
        reachable(first.bind)
    )
}

/// Quotes a path for the shell, if necessary.
fn quoted(path: &Path) -> String {
    shell::quote(&path.strip_prefix(".").unwrap_or(path).to_string_lossy()).into_owned()
}
