//! Resource usage of the machine and of this process, from `/proc`. In a container with limits, cgroup values
//! replace the machine's. Without `/proc`, as on macOS, the values are not known.

use muster_core::Millis;
use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use std::fs;
use std::path::{Path, PathBuf};

/// Load values that Nacos reports in its metrics. Unavailable values are `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct SystemLoad {
    /// Utilization of the available CPUs, 0 to 1, since the previous sample.
    pub cpu: Option<f64>,
    /// One-minute load average of the machine.
    pub load: Option<f64>,
    /// Utilization of the available memory, 0 to 1.
    pub memory: Option<f64>,
}

/// Minimum interval between samples of the CPU time. Earlier calls return the previous value.
const MIN_SAMPLE_INTERVAL: Millis = Millis::from_secs(1);

/// Samples the system load. Keeps the previous sample, because the kernel reports only cumulative CPU time.
#[derive(Debug, Default)]
pub struct LoadSampler(Mutex<CpuSample>);

#[derive(Clone, Copy, Debug, Default)]
struct CpuSample {
    at: Millis,
    /// CPU time in microseconds.
    time: u64,
    utilization: f64,
}

impl LoadSampler {
    /// Returns the current load.
    pub fn load(&self, now: Millis) -> SystemLoad {
        let text = |path| fs::read_to_string(path).unwrap_or_default();
        // Accounts for both CPU quotas and CPU sets.
        let available = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
        let stat = text("/proc/stat");
        let total_cpus = processors(&stat).max(available);
        let cgroup = Cgroup::new(Path::new("/sys/fs/cgroup"), &text("/proc/self/cgroup"));
        let load = load_average(&text("/proc/loadavg"));
        let cpu = match cgroup.cpu_time() {
            Some(time) if available < total_cpus => Some(self.cpu_utilization(now, time, available)),
            _ => busy_ticks(&stat).map(|ticks| {
                let micros = ticks.saturating_mul(1_000_000 / rustix::param::clock_ticks_per_second().max(1));
                self.cpu_utilization(now, micros, total_cpus)
            }),
        };
        SystemLoad { cpu, load, memory: cgroup.memory().or_else(|| memory(&text("/proc/meminfo"))) }
    }

    fn cpu_utilization(&self, now: Millis, time: u64, processors: usize) -> f64 {
        let mut sample = self.0.lock();
        let elapsed = now.since(sample.at);
        if elapsed >= MIN_SAMPLE_INTERVAL {
            let is_first = sample.at == Millis::default();
            let busy = to_f64(time.saturating_sub(sample.time)) / 1_000.0;
            let utilization =
                if is_first { 0.0 } else { (busy / to_f64(elapsed.0) / to_f64(processors)).min(1.0) };
            *sample = CpuSample { at: now, time, utilization };
        }
        sample.utilization
    }
}

#[allow(clippy::cast_precision_loss, reason = "counts of processors, bytes and microseconds are below 2^52")]
fn to_f64(number: impl TryInto<u64>) -> f64 {
    number.try_into().unwrap_or_default() as f64
}

/// Returns the memory that this process may use, in bytes.
pub fn memory_size() -> Option<u64> {
    let text = |path| fs::read_to_string(path).unwrap_or_default();
    let machine = field(&text("/proc/meminfo"), "MemTotal").map(|kib| kib.saturating_mul(1_024));
    let cgroup = Cgroup::new(Path::new("/sys/fs/cgroup"), &text("/proc/self/cgroup"));
    machine.into_iter().chain(cgroup.memory_limit().map(|(limit, _)| limit)).min()
}

/// The directories of this process's cgroup and its ancestors, innermost first, for cgroup v2 and v1.
///
/// The limit of any ancestor applies. A container may have its own group mounted as the root, while its
/// membership names a path on the host, which then does not exist.
struct Cgroup(Vec<PathBuf>);

impl Cgroup {
    /// `membership` is the content of `/proc/self/cgroup`.
    fn new(root: &Path, membership: &str) -> Self {
        let directories = |controller: &'static str| {
            let mut groups = membership.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
            let group = groups.find(|(controllers, _)| controllers.split(',').any(|name| name == controller));
            let path = Path::new(group.map_or("", |(_, path)| path.trim_matches('/')));
            path.ancestors().map(move |path| root.join(controller).join(path))
        };
        Self(["", "cpuacct", "memory"].into_iter().flat_map(directories).collect())
    }

    /// Returns the CPU time used, in microseconds.
    fn cpu_time(&self) -> Option<u64> {
        self.0.iter().find_map(|group| {
            let v2 = field(&read(group, "cpu.stat"), "usage_usec");
            v2.or_else(|| Some(number(group, "cpuacct.usage")? / 1_000))
        })
    }

    /// Returns the lowest memory limit in bytes, and the group that has it.
    fn memory_limit(&self) -> Option<(u64, &Path)> {
        let limits = self.0.iter().flat_map(|group| {
            // cgroup v1 also tells the limit of ancestors that are not mounted.
            let inherited = field(&read(group, "memory.stat"), "hierarchical_memory_limit");
            let limits = [number(group, "memory.max"), number(group, "memory.limit_in_bytes"), inherited];
            limits.into_iter().flatten().map(|limit| (limit, group.as_path()))
        });
        // cgroup v1 reports "unlimited" as a huge number. Among equal limits, the outermost fills first.
        limits.filter(|(limit, _)| (1..1 << 60).contains(limit)).min()
    }

    /// Returns memory usage as a fraction of the limit, excluding reclaimable page cache, or `None` without a
    /// limit.
    fn memory(&self) -> Option<f64> {
        let (max, group) = self.memory_limit()?;
        let used_bytes =
            number(group, "memory.current").or_else(|| number(group, "memory.usage_in_bytes"))?;
        let stat = read(group, "memory.stat");
        let reclaimable = field(&stat, "total_inactive_file").or_else(|| field(&stat, "inactive_file"));
        Some((to_f64(used_bytes.saturating_sub(reclaimable.unwrap_or_default())) / to_f64(max)).min(1.0))
    }
}

fn read(group: &Path, file: &str) -> String {
    fs::read_to_string(group.join(file)).unwrap_or_default()
}

fn number(group: &Path, file: &str) -> Option<u64> {
    read(group, file).trim().parse().ok()
}

/// Parses the number on the line that starts with `name`.
fn field(text: &str, name: &str) -> Option<u64> {
    let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix([' ', ':']))?;
    line.split_whitespace().next()?.parse().ok()
}

fn processors(stat: &str) -> usize {
    let is_cpu_line = |line: &&str| line.strip_prefix("cpu").is_some_and(|rest| !rest.starts_with(' '));
    stat.lines().filter(is_cpu_line).count()
}

/// Sums the machine's CPU time in proc_stat(5), except for idle time and I/O wait.
fn busy_ticks(stat: &str) -> Option<u64> {
    let line = stat.lines().find_map(|line| line.strip_prefix("cpu "))?;
    // The guest times after the eighth column are included in the user times.
    let columns = line.split_whitespace().take(8).enumerate();
    let busy = columns.filter(|(at, _)| !matches!(at, 3 | 4));
    Some(busy.filter_map(|(_, ticks)| ticks.parse::<u64>().ok()).sum())
}

fn load_average(text: &str) -> Option<f64> {
    text.split_whitespace().next()?.parse().ok()
}

fn memory(text: &str) -> Option<f64> {
    let total = field(text, "MemTotal")?;
    let available = field(text, "MemAvailable")?;
    (total > 0).then(|| 1.0 - to_f64(available) / to_f64(total))
}

/// Resource usage of this process. Unavailable values are `None`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ProcessStats {
    /// Resident memory in bytes.
    pub resident: Option<u64>,
    /// Virtual memory in bytes.
    pub virtual_memory: Option<u64>,
    /// CPU time in seconds.
    pub cpu: Option<f64>,
    /// Number of open file descriptors.
    pub open_files: Option<usize>,
    /// File descriptor limit.
    pub max_open_files: Option<u64>,
    /// Start time in seconds since the Unix epoch.
    pub start_time: Option<f64>,
}

/// Returns the current resource usage. Lists all open descriptors, so avoid it on latency-sensitive threads.
pub fn process() -> ProcessStats {
    let text = |path| fs::read_to_string(path).unwrap_or_default();
    let stats = parse_process_stat(&text("/proc/self/stat"), &text("/proc/stat"));
    // Exclude the descriptor of the directory being read.
    let files = fs::read_dir("/proc/self/fd").ok().map(|files| files.count().saturating_sub(1));
    ProcessStats { open_files: files, max_open_files: getrlimit(Resource::Nofile).current, ..stats }
}

/// Parses proc_pid_stat(5). Fields are counted from the end of the command name, which may contain spaces.
fn parse_process_stat(process_stat: &str, system_stat: &str) -> ProcessStats {
    let fields: Vec<&str> =
        process_stat.rsplit_once(") ").map_or("", |(_, rest)| rest).split_whitespace().collect();
    let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
    let boot = system_stat.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse::<u64>().ok());
    #[allow(clippy::cast_precision_loss, reason = "a process runs for less than 2^52 ticks")]
    let seconds = |ticks: u64| ticks as f64 / rustix::param::clock_ticks_per_second() as f64;
    #[allow(clippy::cast_precision_loss, reason = "Unix time in seconds is below 2^52")]
    let started = boot.zip(field(22)).map(|(boot, ticks)| boot as f64 + seconds(ticks));
    ProcessStats {
        resident: field(24).map(|pages| pages.saturating_mul(rustix::param::page_size() as u64)),
        virtual_memory: field(23),
        cpu: field(14).zip(field(15)).map(|(user, system)| seconds(user.saturating_add(system))),
        start_time: started,
        ..ProcessStats::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_proc_pid_stat() {
        let process_stat = "17 (a (b) c) S 1 17 17 0 -1 4194560 9 0 0 0 250 150 0 0 20 0 8 0 1000 8192000 3 18446744073709551615";
        let stats = parse_process_stat(process_stat, "cpu 1 2\nbtime 1700000000\n");
        let (ticks, page) =
            (rustix::param::clock_ticks_per_second() as f64, rustix::param::page_size() as u64);
        assert_eq!((stats.resident, stats.virtual_memory), (Some(3 * page), Some(8_192_000)));
        assert_eq!(
            (stats.cpu, stats.start_time),
            (Some(400.0 / ticks), Some(1_700_000_000.0 + 1000.0 / ticks))
        );
        assert_eq!(parse_process_stat("", ""), ProcessStats::default());
    }

    #[test]
    #[cfg(target_os = "linux")]
    fn this_process_has_memory_and_open_files() {
        let process = process();
        assert!(process.resident > Some(1 << 20) && process.open_files > Some(0), "{process:?}");
    }

    #[test]
    fn parses_loadavg_meminfo_and_stat() {
        assert_eq!(load_average("0.52 0.58 0.59 1/467 12345\n"), Some(0.52));
        assert_eq!(memory("MemTotal:   1000 kB\nMemFree: 1 kB\nMemAvailable:    250 kB\n"), Some(0.75));
        assert_eq!((load_average(""), memory(""), busy_ticks("")), (None, None, None));
        assert_eq!(processors("cpu  9 9\ncpu0 4 4\ncpu1 5 5\nintr 1\n"), 2);
        assert_eq!(busy_ticks("cpu  1 2 4 900 800 8 16 32 700 600\ncpu0 1 1\n"), Some(63));
    }

    fn read_cgroup(membership: &str, files: &[(&str, &str)]) -> (Option<u64>, Option<f64>) {
        let root = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        let cgroup = Cgroup::new(root.path(), membership);
        (cgroup.cpu_time(), cgroup.memory())
    }

    #[test]
    fn reads_cgroup_usage_and_limits() {
        let files = [
            ("cpu.stat", "usage_usec 5000\nuser_usec 1\n"),
            ("memory.max", "1000\n"),
            ("memory.current", "600\n"),
            ("memory.stat", "anon 1\ninactive_file 100\n"),
        ];
        let expected = (Some(5_000), Some(0.5));
        assert_eq!(read_cgroup("0::/\n", &files), expected);
        assert_eq!(read_cgroup("0::/not/mounted\n", &files), expected);
        let inner = files.map(|(name, text)| (format!("a/b/{name}"), text));
        let inner: Vec<_> = inner.iter().map(|(name, text)| (name.as_str(), *text)).collect();
        assert_eq!(read_cgroup("0::/a/b\n", &inner), expected);
        let v1_files = [
            ("cpuacct/x/cpuacct.usage", "5000000\n"),
            ("memory/x/memory.limit_in_bytes", "1000\n"),
            ("memory/x/memory.usage_in_bytes", "500\n"),
        ];
        assert_eq!(read_cgroup("5:cpu,cpuacct:/x\n4:memory:/x\n0::/\n", &v1_files), expected);
        assert_eq!(
            read_cgroup("0::/\n", &[("memory.max", "max\n"), ("memory.current", "5\n")]),
            (None, None)
        );
    }

    #[test]
    fn finds_the_limit_of_a_v1_container() {
        for limit in [
            ("memory/memory.limit_in_bytes", "1000\n"),
            ("memory/memory.stat", "hierarchical_memory_limit 1000\n"),
        ] {
            let files =
                [limit, ("memory/memory.usage_in_bytes", "500\n"), ("cpuacct/cpuacct.usage", "7000\n")];
            assert_eq!(
                read_cgroup("5:cpu,cpuacct:/docker/a\n4:memory:/docker/a\n", &files),
                (Some(7), Some(0.5))
            );
        }
    }

    #[test]
    fn the_lowest_limit_of_the_group_and_its_slices_applies() {
        for (own_limit, expected) in [("max", 0.75), ("4000", 0.75), ("400", 0.25)] {
            let files = [
                ("a.slice/memory.max", "1000"),
                ("a.slice/memory.current", "750"),
                ("a.slice/b.service/memory.max", own_limit),
                ("a.slice/b.service/memory.current", "100"),
            ];
            assert_eq!(read_cgroup("0::/a.slice/b.service\n", &files).1, Some(expected));
        }
    }

    #[test]
    fn cpu_utilization_covers_the_time_since_the_last_sample() {
        let sampler = LoadSampler::default();
        let utilization = |at, time| sampler.cpu_utilization(Millis(at), time, 2);
        assert_eq!(utilization(10_000, 50_000_000), 0.0);
        assert_eq!(utilization(12_000, 51_000_000), 0.25);
        assert_eq!(utilization(12_500, 51_900_000), 0.25, "too soon");
        assert_eq!(utilization(14_000, 99_000_000), 1.0);
    }
}
