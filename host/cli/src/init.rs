//! `muster init`: writes the settings of a node, or of each member of a cluster.

use super::{Failure, exit, print_line};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use muster_base::atomic_file::{DEFAULT_MODE, PRIVATE};
use muster_core::cluster::PORT_OFFSET;
use muster_settings::GRPC_OFFSET;
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

const REFERENCE: &str = include_str!("../../server/reference.toml");
const SETTINGS_FILE: &str = "muster.toml";
const PLUGIN_DIRECTORY: &str = "plugins";
const DEFAULT_PORT: u16 = 8848;

#[derive(Debug, clap::Args)]
pub(crate) struct InitArgs {
    /// Directory to write to
    #[arg(value_name = "DIR", default_value = ".")]
    directory: PathBuf,
    /// Listen address of a single node; 0.0.0.0:8848 accepts other machines
    #[arg(long, value_name = "IP:PORT", default_value = "127.0.0.1:8848", conflicts_with = "members")]
    bind: SocketAddr,
    /// Address at which the others reach a member. Repeat it for each member, or separate them with commas
    #[arg(long = "member", value_name = "HOST[:PORT]", value_delimiter = ',', value_parser = Member::parse)]
    members: Vec<Member>,
    /// Print every setting with its default and description, and write nothing
    #[arg(long, exclusive = true)]
    reference: bool,
}

#[derive(Clone, Debug)]
struct Member {
    host: String,
    port: u16,
}

impl Member {
    fn parse(text: &str) -> Result<Self, String> {
        let (host, port) = muster_settings::parse_member(text.trim())
            .filter(|(host, _)| !host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()))
            .ok_or("expected the member's address, such as 10.0.0.1, node-1:8848 or [fd00::1]:8848")?;
        Ok(Self { host: host.to_ascii_lowercase(), port: port.unwrap_or(DEFAULT_PORT) })
    }

    /// Returns the listen address: all interfaces, so that local commands reach the node too, unless the
    /// cluster is confined to this machine.
    fn bind(&self) -> SocketAddr {
        let ip = match self.host.parse::<IpAddr>() {
            Ok(ip) if ip.is_loopback() => ip,
            Ok(IpAddr::V6(_)) => Ipv6Addr::UNSPECIFIED.into(),
            _ if self.host == "localhost" => Ipv4Addr::LOCALHOST.into(),
            _ => Ipv4Addr::UNSPECIFIED.into(),
        };
        SocketAddr::new(ip, self.port)
    }

    fn is_local(&self) -> bool {
        self.bind().ip().is_loopback()
    }

    fn directory(&self) -> String {
        format!("{}-{}", self.host.replace(':', "_"), self.port)
    }
}

impl std::fmt::Display for Member {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

struct NewFile {
    path: PathBuf,
    text: String,
    mode: u32,
}

pub(super) fn run(init: &InitArgs) -> Result<u8, Failure> {
    if init.reference {
        print_line(REFERENCE.trim_end());
        return Ok(exit::OK);
    }
    let (files, next_steps) = if init.members.is_empty() { init.single_node()? } else { init.cluster()? };
    if let Some(file) = files.iter().find(|file| file.path.symlink_metadata().is_ok()) {
        let reason = format!("{} exists; remove it, or choose another directory", file.path.display());
        return Err(Failure::failed(reason));
    }
    for file in files.iter().filter(|file| file.path.ends_with(SETTINGS_FILE)) {
        let plugins = file.path.with_file_name(PLUGIN_DIRECTORY);
        fs::create_dir_all(&plugins).map_err(Failure::file("create", &plugins))?;
    }
    for (index, file) in files.iter().enumerate() {
        if let Err(error) = create(file) {
            // A second attempt generates another secret, so leave no part of this one.
            files[..index].iter().for_each(|written| drop(fs::remove_file(&written.path)));
            return Err(Failure::file("write", &file.path)(error));
        }
    }
    files.iter().for_each(|file| print_line(&format!("Wrote {}", file.path.display())));
    print_line(&format!("\n{next_steps}"));
    Ok(exit::OK)
}

fn create(NewFile { path, text, mode }: &NewFile) -> io::Result<()> {
    let mut file = OpenOptions::new().write(true).create_new(true).mode(*mode).open(path)?;
    file.write_all(text.as_bytes()).inspect_err(|_| drop(fs::remove_file(path)))
}

impl InitArgs {
    /// Returns the files and the next steps.
    fn single_node(&self) -> Result<(Vec<NewFile>, String), Failure> {
        let port = self.bind.port();
        port.checked_add(GRPC_OFFSET)
            .ok_or_else(|| Failure::usage(format!("port {port} leaves no room for gRPC, 1000 above it")))?;
        let path = self.directory.join(SETTINGS_FILE);
        let steps = format!(
            "Start the node:\n  muster serve --config {}\n\n\
             Then, in another shell, create the administrator:\n  export MUSTER_SERVER='http://{}'\n  \
             muster access bootstrap",
            quoted(&path),
            crate::local_node::reachable(self.bind)
        );
        Ok((vec![NewFile { path, text: settings(self.bind, None), mode: DEFAULT_MODE }], steps))
    }

    /// Returns the files and the next steps.
    fn cluster(&self) -> Result<(Vec<NewFile>, String), Failure> {
        validate(&self.members)?;
        let secret = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
        let list: String = self.members.iter().map(|member| format!("{member}\n")).collect();
        let mut steps = if self.members.iter().all(Member::is_local) {
            "Start every member:\n".to_owned()
        } else {
            "Copy each directory to its machine, keeping cluster.secret private. Let the members reach each \
             other at their port plus 1001, and start them:\n"
                .to_owned()
        };
        let mut files = Vec::new();
        for member in &self.members {
            let directory = self.directory.join(member.directory());
            steps += &format!("  muster serve --config {}\n", quoted(&directory.join(SETTINGS_FILE)));
            let contents = [
                (SETTINGS_FILE, settings(member.bind(), Some(member)), DEFAULT_MODE),
                (
                    "cluster.conf",
                    format!("# The members. Keep this list the same on all of them.\n{list}"),
                    DEFAULT_MODE,
                ),
                ("cluster.secret", format!("{secret}\n"), PRIVATE),
            ];
            files.extend(contents.map(|(name, text, mode)| NewFile {
                path: directory.join(name),
                text,
                mode,
            }));
        }
        if !self.members.iter().all(Member::is_local) {
            steps += "To use the package's systemd service instead, install the files in /etc/muster, and \
                      set data-dir = \"/var/lib/muster\".\n";
        }
        steps += &format!(
            "\nThe cluster forms once all are running. Then, beside the first member:\n  \
             export MUSTER_SERVER='http://{}'\n  muster status\n  muster access bootstrap",
            crate::local_node::reachable(self.members[0].bind())
        );
        if self.members.len() == 2 {
            steps +=
                "\n\nWith two members, durable writes stop if either fails. Use three to tolerate a failure.";
        }
        Ok((files, steps))
    }
}

fn validate(members: &[Member]) -> Result<(), Failure> {
    if members.len() < 2 {
        return Err(Failure::usage(
            "a cluster needs at least two members; for a single node, leave out --member",
        ));
    }
    if members.iter().any(Member::is_local) && !members.iter().all(Member::is_local) {
        return Err(Failure::usage(
            "other machines cannot reach a loopback address; use it for all members or for none",
        ));
    }
    let mut used = BTreeMap::new();
    for member in members {
        let host = if member.host == "localhost" { "127.0.0.1" } else { &member.host };
        for offset in [0, GRPC_OFFSET, PORT_OFFSET] {
            let port = member.port.checked_add(offset);
            let port = port.ok_or_else(|| {
                Failure::usage(format!("{member}: there is no port {offset} above it; choose a lower one"))
            })?;
            if let Some(other) = used.insert((host, port), member) {
                return Err(Failure::usage(format!(
                    "{other} and {member} both need port {port}. A member also uses its port plus 1000 and \
                     plus 1001, so on one machine choose ports such as 8848, 8858 and 8868"
                )));
            }
        }
    }
    Ok(())
}

fn settings(bind: SocketAddr, member: Option<&Member>) -> String {
    let address = member.map(|Member { host, .. }| {
        format!("# The address at which clients and other members reach this node.\naddress = \"{host}\"\n")
    });
    let cluster = r#"
[lookup]
# Reads the members from cluster.conf, next to this file. Changes apply without a restart.
type = "file"

[cluster]
# Authenticates and encrypts the traffic between members, on the HTTP port plus 1001.
secret = "secret:cluster"

[secrets]
cluster = { file = "cluster.secret" }
"#;
    let (address, cluster) = address.map_or((String::new(), ""), |address| (address, cluster));
    format!(
        r#"# Settings of a Muster node. Relative paths start at this file's directory.
# `muster init --reference` lists every setting, and `muster check-config FILE` validates a file.

[node]
# Holds all durable data. The package's systemd service needs "/var/lib/muster".
data-dir = "data"
{address}
[http]
# Serves the HTTP APIs and the console; gRPC uses this port plus 1000.
# 127.0.0.1 accepts only this machine, 0.0.0.0 all.
bind = "{bind}"

[plugins]
# Copy a plugin's NAME.wasm and NAME.toml here. The node loads them without a restart.
directory = "{PLUGIN_DIRECTORY}"

[access]
# "open" (the default): anyone who reaches the ports can register services,
# and read and change configurations.
# "login": clients need a user; create one with `muster access user add`.
# clients = "login"
{cluster}"#
    )
}

/// Quotes a path for the shell, if necessary.
fn quoted(path: &Path) -> String {
    muster_base::shell::quote(&path.strip_prefix(".").unwrap_or(path).to_string_lossy()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use muster_settings::Settings;

    #[test]
    fn members_that_cannot_form_a_cluster_are_refused() {
        for (list, expected) in [
            ("a", "at least two"),
            ("a,A:8848", "both need port 8848"),
            ("localhost:8848,127.0.0.1:8849", "both need port 9849"),
            ("a,b:65000", "choose a lower one"),
            ("127.0.0.1,10.0.0.2", "loopback"),
            ("a,0.0.0.0", "expected"),
            ("a,http://b", "expected"),
            ("a,b\"", "expected"),
        ] {
            let members: Result<Vec<_>, _> = list.split(',').map(Member::parse).collect();
            let error =
                members.map_or_else(|error| error, |members| validate(&members).unwrap_err().to_string());
            assert!(error.contains(expected), "{list}: {error}");
        }
    }

    #[test]
    fn remote_member_listens_on_all_interfaces_and_advertises_its_address() {
        for (text, bind, host) in [("n1", "0.0.0.0:8848", "n1"), ("[fd00::1]:80", "[::]:80", "fd00::1")] {
            let member = Member::parse(text).unwrap();
            let read = Settings::parse("f", &settings(member.bind(), Some(&member)), []).unwrap();
            assert!(read.is_clustered());
            assert_eq!((&*read.http.bind.to_string(), read.node.address.as_deref()), (bind, Some(host)));
        }
    }
}
