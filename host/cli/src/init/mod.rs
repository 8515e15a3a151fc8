//! `muster init`: writes the settings of a node, or of each member of a cluster.

mod member;
mod protection;
mod steps;

use super::{Failure, exit, print_line};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use member::Member;
use muster_base::atomic_file::{DEFAULT_MODE, PRIVATE};
use muster_settings::{GRPC_OFFSET, Settings, is_loopback};
use protection::Protection;
use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

const REFERENCE: &str = include_str!("../../../server/reference.toml");
const SETTINGS_FILE: &str = "muster.toml";
const PLUGIN_DIRECTORY: &str = "plugins";
/// The sections in which the keys that are taken over follow those of the new node.
const SHARED_SECTIONS: [&str; 3] = ["http", "plugins", "cluster"];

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
    /// Settings file of an existing node: take over its access, encryption, TLS and rules, with their
    /// secrets, files and plugins
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// Print every setting with its default and description, and write nothing
    #[arg(long, exclusive = true)]
    reference: bool,
}

#[derive(Clone)]
struct NewFile {
    name: String,
    content: Vec<u8>,
    mode: u32,
}

impl NewFile {
    fn new(name: &str, content: impl Into<Vec<u8>>, mode: u32) -> Self {
        Self { name: name.to_owned(), content: content.into(), mode }
    }

    fn create(&self, path: &Path) -> io::Result<()> {
        let mut file = OpenOptions::new().write(true).create_new(true).mode(self.mode).open(path)?;
        file.write_all(&self.content)
            .and_then(|()| file.sync_all())
            .inspect_err(|_| drop(fs::remove_file(path)))
    }
}

/// The directory of one node.
struct NewNode {
    directory: PathBuf,
    bind: SocketAddr,
    files: Vec<NewFile>,
}

pub(super) fn run(init: &InitArgs) -> Result<u8, Failure> {
    if init.reference {
        print_line(REFERENCE.trim_end());
        return Ok(exit::OK);
    }
    let protection = match &init.from {
        Some(file) => Protection::taken_over(file)?,
        None if is_loopback(init.members.first().map_or(init.bind, Member::bind)) => Protection::loopback(),
        None => Protection::generated()?,
    };
    let nodes = if init.members.is_empty() {
        vec![init.single_node(&protection)?]
    } else {
        init.cluster(&protection)?
    };
    write(&nodes)?;
    print_line(&format!("\n{}", steps::describe(&nodes, &protection.origin)));
    Ok(exit::OK)
}

/// Writes all files, or none.
fn write(nodes: &[NewNode]) -> Result<(), Failure> {
    let files =
        nodes.iter().flat_map(|node| node.files.iter().map(|file| (node.directory.join(&file.name), file)));
    let files: Vec<_> = files.collect();
    if let Some((path, _)) = files.iter().find(|(path, _)| path.symlink_metadata().is_ok()) {
        let reason = format!("{} exists, and is never overwritten; choose another directory", path.display());
        return Err(Failure::failed(reason));
    }
    for node in nodes {
        let plugins = node.directory.join(PLUGIN_DIRECTORY);
        fs::create_dir_all(&plugins).map_err(Failure::file("create", &plugins))?;
    }
    for (index, (path, file)) in files.iter().enumerate() {
        if let Err(error) = file.create(path) {
            // A second attempt generates other secrets, so leave no part of this one.
            files[..index].iter().for_each(|(written, _)| drop(fs::remove_file(written)));
            return Err(Failure::file("write", path)(error));
        }
    }
    files.iter().for_each(|(path, _)| print_line(&format!("Wrote {}", path.display())));
    Ok(())
}

impl InitArgs {
    fn single_node(&self, protection: &Protection) -> Result<NewNode, Failure> {
        let port = self.bind.port();
        port.checked_add(GRPC_OFFSET)
            .ok_or_else(|| Failure::usage(format!("port {port} leaves no room for gRPC, 1000 above it")))?;
        let files = node_files(settings(self.bind, None, protection), &[cluster_secret()], protection)?;
        Ok(NewNode { directory: self.directory.clone(), bind: self.bind, files })
    }

    fn cluster(&self, protection: &Protection) -> Result<Vec<NewNode>, Failure> {
        member::validate(&self.members)?;
        let list: String = self.members.iter().map(|member| format!("{member}\n")).collect();
        let list = format!("# The members. Keep this list the same on all of them.\n{list}");
        let shared = [NewFile::new("cluster.conf", list, DEFAULT_MODE), cluster_secret()];
        let node = |member: &Member| {
            let bind = member.bind();
            let files = node_files(settings(bind, Some(member), protection), &shared, protection)?;
            Ok(NewNode { directory: self.directory.join(member.directory()), bind, files })
        };
        self.members.iter().map(node).collect()
    }
}

fn cluster_secret() -> NewFile {
    let secret = URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>());
    NewFile::new("cluster.secret", format!("{secret}\n"), PRIVATE)
}

/// Returns all files of a node. Fails if the settings that were taken over do not fit the new ones.
fn node_files(
    settings: String,
    shared: &[NewFile],
    protection: &Protection,
) -> Result<Vec<NewFile>, Failure> {
    Settings::parse(&format!("the new {SETTINGS_FILE}"), &settings, []).map_err(Failure::usage)?;
    let mut files = vec![NewFile::new(SETTINGS_FILE, settings, protection.settings_mode())];
    files.extend_from_slice(shared);
    for file in &protection.files {
        if files.iter().any(|own| own.name == file.name) {
            let name = &file.name;
            return Err(Failure::usage(format!(
                "the new node has a {name} of its own; rename the existing one"
            )));
        }
        files.push(file.clone());
    }
    Ok(files)
}

fn settings(bind: SocketAddr, member: Option<&Member>, protection: &Protection) -> String {
    let mut address = String::new();
    let mut lookup = "";
    if let Some(Member { host, .. }) = member {
        address = format!(
            "# The address at which clients and other members reach this node.\naddress = \"{host}\"\n"
        );
        lookup = r#"[lookup]
# Reads the members from cluster.conf, next to this file. Changes apply without a restart.
type = "file"

"#;
    }
    let [http, plugins, cluster] = SHARED_SECTIONS.map(|name| protection.continuation(name));
    let others = protection.sections.iter().filter(|(name, _)| !SHARED_SECTIONS.contains(&name.as_str()));
    let others: String = others.map(|(_, text)| format!("\n{text}")).collect();
    let secrets = &protection.secrets;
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
{http}
[plugins]
# Copy a plugin's NAME.wasm here. The node loads it without a restart.
directory = "{PLUGIN_DIRECTORY}"
{plugins}
{lookup}[cluster]
# Authenticates and encrypts the traffic between members, on the HTTP port plus 1001. It also
# protects the logins in a backup, so a single node needs it for `muster restore --keep-logins`.
secret = "secret:cluster"
{cluster}
[secrets]
cluster = {{ file = "cluster.secret" }}
{secrets}{others}"#
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remote_member_listens_on_all_interfaces_and_advertises_its_address() {
        for (text, bind, host) in [("n1", "0.0.0.0:8848", "n1"), ("[fd00::1]:80", "[::]:80", "fd00::1")] {
            let member = Member::parse(text).unwrap();
            let text = settings(member.bind(), Some(&member), &Protection::generated().unwrap());
            let read = Settings::parse("f", &text, []).unwrap();
            assert!(read.is_clustered());
            assert_eq!((&*read.http.bind.to_string(), read.node.address.as_deref()), (bind, Some(host)));
        }
    }
}
