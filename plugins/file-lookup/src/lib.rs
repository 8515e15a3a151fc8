//! `file`: reads the member list from a file in the node's configuration directory, in Nacos's `cluster.conf`
//! format, or from the setting `members`.

use muster_sdk::member_lookup::*;
use muster_sdk::nacos;

/// Member lookup that polls a file.
pub struct File;

impl MemberLookup for File {
    fn describe() -> Descriptor {
        Descriptor::new(
            "file",
            env!("CARGO_PKG_VERSION"),
            "reads members from a file in Nacos's cluster.conf format",
        )
        .setting(
            Setting::text("file", "file name; a name other than the default must also be granted")
                .default("cluster.conf"),
        )
        .setting(Setting::text("members", "comma-separated members to use instead of the file"))
        .setting(
            Setting::integer("interval", 1_000, 3_600_000, "polling interval in milliseconds")
                .default("1000"),
        )
    }

    fn validate(settings: &Settings) -> Vec<Problem> {
        let empty = settings.get("file").is_some_and(|name| name.trim().is_empty());
        let mut problems = Vec::from_iter(empty.then(|| Problem::new("file", "must name a file")));
        let is_list = |text| nacos::members(text).is_ok_and(|members| !members.is_empty());
        if settings.get("members").is_some_and(|text| !is_list(text)) {
            problems.push(Problem::new("members", "must list members, such as 10.0.0.1:8848,10.0.0.2:8848"));
        }
        problems
    }

    fn find(
        _: &ThisNode,
        settings: &Settings,
        cookie: Option<&[u8]>,
        sources: &impl Sources,
    ) -> Result<Answer, Fault> {
        let name = settings.get("file").unwrap_or("cluster.conf");
        let interval = settings.millis("interval")?.unwrap_or(Duration::from_secs(1));
        if let Some(list) = settings.get("members") {
            let stamp = nacos::stamp(list.as_bytes());
            if cookie == Some(stamp.as_bytes()) {
                return Ok(Answer::same(interval));
            }
            let members = nacos::members(list).map_err(|bad| Fault::internal(format!("members: {bad}")))?;
            return Ok(Answer::members(members, stamp, interval));
        }
        let content = sources.read(name).map_err(|error| read_fault(name, error))?;
        if cookie == Some(content.stamp.as_bytes()) {
            return Ok(Answer::same(interval));
        }
        let text = nacos::text(&content.bytes);
        let members = nacos::members(&text).map_err(|bad| Fault::internal(format!("{name}: {bad}")))?;
        Ok(Answer::members(members, content.stamp, interval))
    }
}

fn read_fault(name: &str, error: FileError) -> Fault {
    let reason = match error {
        FileError::Missing => "file not found",
        FileError::Denied => "the node does not grant it",
        FileError::TooLarge => "larger than 1 MiB",
        FileError::Unreadable => "cannot be read",
    };
    Fault::internal(format!("{name}: {reason}"))
}

muster_sdk::export_member_lookup!(File);

#[cfg(test)]
mod tests {
    use super::*;
    use muster_sdk::fake::FakeSources;

    fn find(cookie: Option<&str>, sources: &FakeSources) -> Result<Answer, Fault> {
        let node = ThisNode { address: "10.0.0.1".to_owned(), port: 8848, standalone: false };
        let settings = Settings::with_defaults(&File::describe(), &[]);
        File::find(&node, &settings, cookie.map(str::as_bytes), sources)
    }

    fn conf(text: &str, stamp: &str) -> FakeSources {
        FakeSources::new().file("cluster.conf", text, stamp)
    }

    #[test]
    fn n304_n305_members_are_read_from_the_file_with_optional_ports() {
        let answer = find(None, &conf("# members\n10.0.0.1\n10.0.0.2:8850, c.example\n", "s1")).unwrap();
        let members = vec![
            Member::new("10.0.0.1", None),
            Member::new("10.0.0.2", Some(8850)),
            Member::new("c.example", None),
        ];
        assert_eq!(answer, Answer::members(members, "s1", Duration::from_secs(1)));
    }

    #[test]
    fn n306_edit_is_detected_on_the_next_poll() {
        assert_eq!(find(Some("s1"), &conf("10.0.0.1", "s1")), Ok(Answer::Unchanged(1000)));
        let edited = find(Some("s1"), &conf("10.0.0.1\n10.0.0.3", "s2")).unwrap();
        assert!(matches!(edited, Answer::Changed(m) if m.members.len() == 2 && m.cookie == b"s2"));
    }

    #[test]
    fn listed_members_replace_the_file() {
        let node = ThisNode { address: "a".to_owned(), port: 8848, standalone: false };
        let listed = |list| Settings::with_defaults(&File::describe(), &[("members", list)]);
        let find =
            |cookie: Option<&[u8]>| File::find(&node, &listed("a, b:8850"), cookie, &FakeSources::new());
        let Ok(Answer::Changed(first)) = find(None) else { panic!("a first answer is a list") };
        assert_eq!(first.members, [Member::new("a", None), Member::new("b", Some(8850))]);
        assert_eq!(find(Some(&first.cookie)), Ok(Answer::Unchanged(1000)));
        assert_eq!(["a", ",", "a:x"].map(|list| File::validate(&listed(list)).len()), [0, 1, 1]);
    }

    #[test]
    fn unreadable_file_is_a_fault() {
        let missing = find(Some("s1"), &FakeSources::new()).unwrap_err();
        assert_eq!(missing, Fault::Internal("cluster.conf: file not found".to_owned()));
        let denied = FakeSources::new().broken_file("cluster.conf", FileError::Denied);
        assert!(matches!(find(None, &denied), Err(Fault::Internal(text)) if text.contains("grant")));
        let malformed = find(Some("s1"), &conf("10.0.0.1\n10.0.0.2:88x", "s2")).unwrap_err();
        assert!(matches!(malformed, Fault::Internal(text) if text.contains("line 2")));
    }

    #[test]
    fn empty_file_is_an_empty_list() {
        assert!(
            matches!(find(Some("s1"), &conf("# none", "s2")), Ok(Answer::Changed(m)) if m.members.is_empty())
        );
    }
}
