//! Starts an unpacked distribution of Nacos 2, standalone.

use crate::cores::Cores;
use crate::http1::fetch;
use crate::network::PrivateNetwork;
use crate::process::{Process, Server, output};
use crate::requests::{publish, request};
use crate::wait::eventually;
use anyhow::Context;
use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use tempfile::TempDir;

pub(crate) const NAME: &str = "Nacos";
const JAR: &str = "target/nacos-server.jar";
const PORT: u16 = 8848;
/// The memory that its start script gives a member of a cluster. A standalone server would get a quarter.
const HEAP: [&str; 3] = ["-Xms2g", "-Xmx2g", "-Xmn1g"];
/// Logs only errors, like the other servers. By default, Nacos logs every registration, read and push.
const LOGGING: &str = r#"<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender">
    <encoder><pattern>%msg %ex{1}%n</pattern></encoder>
  </appender>
  <root level="ERROR"><appender-ref ref="out"/></root>
</configuration>"#;

/// The directory of a distribution. Nothing is written there.
#[derive(Debug)]
pub(crate) struct Nacos(PathBuf);

impl Nacos {
    pub(crate) fn locate(dir: &Path) -> anyhow::Result<Self> {
        for file in [JAR, "conf/application.properties"] {
            anyhow::ensure!(
                dir.join(file).is_file(),
                "{} has no {file}; give the directory of an unpacked Nacos 2",
                dir.display()
            );
        }
        Ok(Self(dir.canonicalize()?))
    }

    /// Returns how it is run. Only a running server tells its version.
    pub(crate) fn describe(&self) -> anyhow::Result<String> {
        let java =
            output(Command::new("java").arg("--version")).context("--nacos needs a JDK 11 or later")?;
        let java = java.lines().next().unwrap_or_default();
        Ok(format!("{NAME} (standalone with Derby, `{}`, {java})", HEAP.join(" ")))
    }

    /// Starts it in `dir`, and waits for its first write. It listens on all addresses of the network.
    pub(crate) async fn start(
        &self,
        _: PrivateNetwork,
        cores: Cores,
        dir: &TempDir,
    ) -> anyhow::Result<Server> {
        let home = dir.path();
        output(Command::new("cp").arg("-RL").arg(self.0.join("conf")).arg(home))?;
        fs::write(home.join("logback.xml"), LOGGING)?;
        // Java looks up the machine's name, and no name server can be reached.
        let host = fs::read_to_string("/proc/sys/kernel/hostname")?;
        fs::write(home.join("hosts"), format!("127.0.0.1 localhost {host}"))?;
        let log = home.join("output.log");
        let file = fs::File::create(&log)?;
        let mut process = Process::spawn(self.command(cores, home).stdout(file.try_clone()?).stderr(file))?;
        let [http, grpc] = [PORT, PORT + 1000].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        eventually("the first write", async || {
            process.ensure_running()?;
            Ok(fetch(http, &publish("ready", "yes")).await.is_ok())
        })
        .await
        .with_context(|| format!("cannot start {NAME}: {}", fs::read_to_string(&log).unwrap_or_default()))?;
        Ok(Server { name: NAME, process, http, grpc, dns: None })
    }

    fn command(&self, cores: Cores, home: &Path) -> Command {
        let mut command = cores.command(Path::new("java"));
        command.current_dir(home).args(HEAP);
        // Its Raft log serialises by reflection.
        let packages = ["lang", "lang.reflect", "util"];
        command.args(packages.map(|name| format!("--add-opens=java.base/java.{name}=ALL-UNNAMED")));
        command.args(
            ["nacos.home", "user.home", "java.io.tmpdir"].map(|key| format!("-D{key}={}", home.display())),
        );
        command.args([
            "-Dnacos.standalone=true",
            "-Dnacos.server.ip=127.0.0.1",
            "-Djdk.net.hosts.file=hosts",
        ]);
        command.arg("-jar").arg(self.0.join(JAR)).arg(format!("--server.port={PORT}")).args([
            "--spring.config.additional-location=file:conf/",
            "--spring.sql.init.platform=derby",
            "--logging.config=logback.xml",
            "--server.tomcat.accesslog.enabled=false",
        ]);
        command
    }
}

pub(crate) async fn version(server: &Server) -> anyhow::Result<String> {
    let state = fetch(server.http, &request("GET", "/nacos/v1/console/server/state")).await?;
    let state: serde_json::Value = serde_json::from_slice(&state)?;
    Ok(state["version"].as_str().context("Nacos reports no version")?.to_owned())
}

/// Returns the bytes of the objects that survive a full garbage collection.
pub(crate) fn live_heap(server: &Server) -> anyhow::Result<u64> {
    let histogram =
        output(Command::new("jcmd").arg(server.process.id().to_string()).arg("GC.class_histogram"))?;
    let total = histogram.lines().find_map(|line| line.strip_prefix("Total")?.split_whitespace().last());
    Ok(total.context("jcmd prints no total")?.parse()?)
}
