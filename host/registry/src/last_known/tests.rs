use super::file::ListFile;
use super::*;
use muster_core::naming::ServiceSnapshot;
use std::io::Write as _;

fn service(name: &str, revision: u64, ports: &[u16]) -> ServiceSnapshot {
    service_of_kind(name, revision, ports, true)
}

fn service_of_kind(name: &str, revision: u64, ports: &[u16], ephemeral: bool) -> ServiceSnapshot {
    let instances =
        ports.iter().map(|port| muster_core::Listed::from(Instance::new("10.0.0.5", *port))).collect();
    let key = ServiceKey::new("", "", name);
    ServiceSnapshot { key, ephemeral, revision, metadata: None, instances, checks: Default::default() }
}

/// A file with the services that it stores.
struct Stored(ListFile, PublishedServices);

impl Stored {
    fn new(path: &Path) -> Self {
        Self(ListFile::new(path.to_owned()), PublishedServices::default())
    }

    fn write(&mut self, changed: impl IntoIterator<Item = ServiceSnapshot>) {
        for snapshot in changed {
            self.1.publish(Arc::new(snapshot));
        }
        self.0.write(&self.1).unwrap();
    }
}

fn read(path: &Path) -> Vec<(String, Vec<u16>)> {
    let read = file::read(path).unwrap().unwrap();
    assert_eq!(read.damaged, 0);
    sorted(read.lists)
}

fn sorted(lists: Vec<(ServiceKey, Vec<Instance>)>) -> Vec<(String, Vec<u16>)> {
    let ports = |instances: Vec<Instance>| instances.iter().map(|i| i.port).collect();
    let mut lists: Vec<_> =
        lists.into_iter().map(|(key, instances)| (key.name().to_owned(), ports(instances))).collect();
    lists.sort();
    lists
}

fn entry(name: &str, ports: &[u16]) -> (String, Vec<u16>) {
    (name.to_owned(), ports.to_vec())
}

#[test]
fn only_the_latest_non_empty_ephemeral_lists_are_read() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("lists");
    let mut file = Stored::new(&path);
    file.write([service("a", 1, &[80]), service("b", 2, &[]), service_of_kind("c", 3, &[1], false)]);
    assert_eq!(read(&path), [entry("a", &[80])]);
    file.write([service("a", 4, &[80, 81]), service("b", 5, &[82]), service("d", 6, &[83])]);
    assert_eq!(read(&path), [entry("a", &[80, 81]), entry("b", &[82]), entry("d", &[83])]);
    let size = || std::fs::metadata(&path).unwrap().len();
    let before = size();
    file.write([service_of_kind("c", 7, &[2], false)]);
    assert_eq!(size(), before, "unchanged lists are not rewritten");
    file.1.remove(&ServiceKey::new("", "", "b"));
    file.write([service("d", 8, &[])]);
    assert_eq!(read(&path), [entry("a", &[80, 81])]);
    // A new process replaces the file.
    Stored::new(&path).write([service("a", 1, &[90])]);
    assert_eq!(read(&path), [entry("a", &[90])]);
}

#[test]
fn list_time_is_overwritten_and_is_no_list() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("lists");
    let mut file = Stored::new(&path);
    for (time, port) in [(7, 80), (u64::MAX, 81), (9, 82)] {
        assert!(file.0.write_list_time(Millis(time)).unwrap());
        file.write([service("-", port.into(), &[port])]);
        assert_eq!(file::read_list_time(&path), Some(Millis(time)));
        assert_eq!(read(&path), [entry("-", &[port])]);
    }
    // As earlier releases write it.
    let text = std::fs::read_to_string(&path).unwrap();
    let lines: Vec<_> = text.lines().filter(|line| !line.contains("listTime")).collect();
    std::fs::write(&path, lines.join("\n")).unwrap();
    assert_eq!((file::read_list_time(&path), read(&path)), (None, vec![entry("-", &[82])]));
}

#[test]
fn list_round_trips() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("lists");
    let metadata = muster_core::Metadata::from([("zone".to_owned(), "a\nb".to_owned())]);
    let instance = Instance {
        cluster: "C".into(),
        weight: 2.5,
        healthy: false,
        enabled: false,
        metadata,
        id: Some("x".into()),
        ..Instance::new("::1", 0)
    };
    let snapshot = ServiceSnapshot {
        key: ServiceKey::new("n", "g", "s"),
        ephemeral: true,
        revision: 1,
        metadata: None,
        instances: vec![muster_core::Listed::from(instance.clone())].into(),
        checks: Default::default(),
    };
    Stored::new(&path).write([snapshot]);
    let read = file::read(&path).unwrap().unwrap();
    assert_eq!(read.lists, [(ServiceKey::new("n", "g", "s"), vec![instance])]);
}

#[test]
fn mostly_outdated_file_is_compacted() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("lists");
    let mut file = Stored::new(&path);
    let ports: Vec<u16> = (0..2_000).collect();
    let mut largest = 0;
    for revision in 1..30 {
        file.write([service("a", revision, &ports), service("b", 1, &[1])]);
        largest = largest.max(std::fs::metadata(&path).unwrap().len());
    }
    let final_size = std::fs::metadata(&path).unwrap().len();
    assert!(largest < 3 << 20, "{largest}, at the end {final_size}");
    assert_eq!(read(&path), [entry("a", &ports), entry("b", &[1])]);
}

#[test]
fn truncated_line_loses_only_its_list() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("lists");
    Stored::new(&path).write([service("a", 1, &[80])]);
    let mut file = std::fs::File::options().append(true).open(&path).unwrap();
    file.write_all(br#"{"service":{"namespace":"public","group":"DEFAULT_GROUP","name":"b"},"inst"#).unwrap();
    let read = file::read(&path).unwrap().unwrap();
    assert_eq!((read.lists.len(), read.damaged), (1, 1));
}

#[tokio::test]
async fn unreadable_or_old_file_is_ignored() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("lists");
    let now = Clock::system().now();
    assert!(load(path.clone(), now).await.is_empty());
    for junk in [&b""[..], b"\0\0\0\0", b"{}\n{}\n", &[0xff; 5_000]] {
        std::fs::write(&path, junk).unwrap();
        assert!(file::read(&path).is_err());
        assert!(load(path.clone(), now).await.is_empty());
    }
    std::fs::remove_file(&path).unwrap();
    std::fs::create_dir(&path).unwrap();
    assert!(load(path.clone(), now).await.is_empty());
    std::fs::remove_dir(&path).unwrap();
    let mut file = Stored::new(&path);
    file.write([service("a", 1, &[80])]);
    assert_eq!(sorted(load(path.clone(), now).await), [entry("a", &[80])]);
    assert!(load(path.clone(), now + MAX_AGE + Millis::from_secs(60)).await.is_empty());
    // A touched file is not too old.
    file.0.touch(now + MAX_AGE).unwrap();
    assert_eq!(load(path, now + MAX_AGE + Millis::from_secs(60)).await.len(), 1);
}

#[tokio::test]
async fn shutdown_writes_the_latest_lists() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("lists");
    let published = Arc::new(PublishedServices::default());
    let tasks = Tasks::new();
    start_writer(&tasks, path.clone(), published.clone(), Arc::default(), Clock::system());
    published.publish(Arc::new(service("a", 1, &[80])));
    tasks.drain(Instant::now() + Duration::from_secs(20)).await.unwrap();
    assert_eq!(read(&path), [entry("a", &[80])]);
}

#[test]
fn last_whole_line_of_outages_is_read_and_is_no_list() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("lists");
    let outages = |namespace: &str| -> SharedOutages {
        serde_json::from_value(serde_json::json!({"open": [], "deleted": [[namespace, 1]]})).unwrap()
    };
    let has = |expected: &SharedOutages| file::read_outages(&path).unwrap().has_same_outages(expected);
    let mut file = Stored::new(&path);
    file.write([service("a", 1, &[80])]);
    assert!(has(&SharedOutages::default()));
    for namespace in ["first", "second"] {
        file.0.set_outages(&outages(namespace)).unwrap();
        file.write([]);
    }
    assert_eq!(read(&path), [entry("a", &[80])]);
    let mut appended = std::fs::File::options().append(true).open(&path).unwrap();
    appended.write_all(br#"{"outages":{"open":["#).unwrap();
    assert!(has(&outages("second")));
}
