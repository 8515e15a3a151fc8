use super::*;
use crate::tests::centre;
use muster_core::config::{Kind, Quota, SyntaxCheck};

fn item(data_id: &str, text: &str) -> Item {
    let given = Given { kind: Some(Kind::Text), ..Given::default() };
    Item { group: "G".into(), data_id: data_id.into(), text: text.into(), given }
}

fn names(keys: &[ConfigKey]) -> Vec<&str> {
    keys.iter().map(ConfigKey::data_id).collect()
}

#[tokio::test]
async fn c051_e016_e017_what_is_there_ends_it_stays_or_is_replaced() {
    let (_folder, configs) = centre().await;
    let by = Author::default();
    let read = async |name: &str| {
        let found = configs.version(&ConfigKey::new("dev", "G", name), "").await.unwrap();
        found.map(|found| found.text().to_string())
    };
    configs.take_in("dev", vec![item("b", "old")], Policy::Abort, false, &by).await.unwrap();
    let items = || vec![item("a", "new"), item("b", "new"), item("c", "new")];

    let dry = configs.take_in("dev", items(), Policy::Abort, true, &by).await.unwrap();
    assert_eq!((dry.taken, names(&dry.failed), names(&dry.skipped)), (1, vec!["b"], vec!["c"]));
    assert_eq!(read("a").await, None, "nothing was written");

    assert_eq!(configs.take_in("dev", items(), Policy::Abort, false, &by).await.unwrap(), dry);
    assert_eq!((read("a").await.as_deref(), read("c").await), (Some("new"), None));

    let kept = configs.take_in("dev", items(), Policy::Skip, false, &by).await.unwrap();
    assert_eq!((kept.taken, names(&kept.skipped), kept.failed.len()), (1, vec!["a", "b"], 0));
    assert_eq!(read("b").await.as_deref(), Some("old"));

    let replaced = configs.take_in("dev", items(), Policy::Overwrite, false, &by).await.unwrap();
    assert_eq!((replaced.taken, replaced.skipped.len()), (3, 0));
    assert_eq!(read("b").await.as_deref(), Some("new"));
}

#[tokio::test]
async fn one_that_may_not_be_is_named_and_nothing_is_written() {
    let (_folder, configs) = centre().await;
    for wrong in [item("a b", "x"), item("blank", " ")] {
        let items = vec![item("fine", "x"), wrong.clone()];
        let error = configs.take_in("", items, Policy::Skip, false, &Author::default()).await.unwrap_err();
        assert!(error.to_string().starts_with(&format!("G/{}: ", wrong.data_id)), "{error}");
        assert!(configs.index().is_empty());
    }
}

#[tokio::test]
async fn syntax_is_checked_before_anything_is_written_and_in_a_dry_run() {
    let (_folder, mut configs) = centre().await;
    let by = Author::default();
    let json =
        |name, text| Item { given: Given { kind: Some(Kind::Json), ..Given::default() }, ..item(name, text) };
    let items = || vec![json("a", "{}"), json("b", "{"), json("c", "{}"), json("d", "[")];
    configs.options.syntax.otherwise = SyntaxCheck::Refuse;
    for dry in [true, false] {
        let error = configs.take_in("", items(), Policy::Abort, dry, &by).await.unwrap_err().to_string();
        assert!(error.starts_with("G/b: ") && error.contains("; G/d: "), "{error}");
        assert!(configs.index().is_empty());
    }
    configs.options.syntax.otherwise = SyntaxCheck::Warn;
    let dry = configs.take_in("", items(), Policy::Abort, true, &by).await.unwrap();
    let warned: Vec<_> = dry.mistakes.iter().map(|(key, _)| key.data_id()).collect();
    assert_eq!((dry.taken, warned), (4, vec!["b", "d"]));
    assert_eq!(configs.take_in("", items(), Policy::Abort, false, &by).await.unwrap(), dry);
}

#[tokio::test]
async fn quotas_and_repeated_names_are_checked_for_the_whole_import() {
    let (_folder, configs) = centre().await;
    let quota = Quota { quota: 2, max_size: 3, ..Quota::default() };
    configs.set_quota(Scope::Namespace("dev".into()), Some(quota)).await.unwrap();
    let by = Author::default();
    for (items, problem) in [
        (vec![item("a", "x"), item("b", "x"), item("c", "x")], "3 more do not fit"),
        (vec![item("a", "x"), item("b", "long")], "exceeds the quota of 3 bytes"),
        (vec![item("a", "x"), item("a", "y")], "G/a: it is listed twice"),
    ] {
        for dry in [true, false] {
            let error = configs.take_in("dev", items.clone(), Policy::Overwrite, dry, &by).await.unwrap_err();
            assert!(error.to_string().contains(problem), "{error}");
            assert!(configs.index().is_empty());
        }
    }
    for _ in 0..2 {
        let fitting = vec![item("a", "x"), item("b", "x")];
        assert_eq!(configs.take_in("dev", fitting, Policy::Overwrite, false, &by).await.unwrap().taken, 2);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn c050_an_archive_restores_texts_types_and_what_is_said_of_them() {
    let (_folder, configs) = centre().await;
    let given = Given {
        kind: Some(Kind::Yaml),
        app: Some("shop".into()),
        tags: Some(vec!["a".into(), "b".into()]),
        description: Some("\u{5f20}: \"x\"".into()),
        ..Given::default()
    };
    let one = Item { given, ..item("a.yaml", "a: 1\r\n") };
    configs.take_in("", vec![one.clone()], Policy::Abort, false, &Author::default()).await.unwrap();
    let keys = vec![ConfigKey::new("", "G", "a.yaml"), ConfigKey::new("", "G", "gone")];
    let written = configs.clone();
    let archive = tokio::task::spawn_blocking(move || {
        let mut out = Vec::new();
        written.write_out(keys, Style::New, &mut out).map(|()| out)
    });
    let found = archive::read(archive.await.unwrap().unwrap().into()).unwrap();
    assert_eq!(format!("{:?}", found.items), format!("{:?}", [one]));
}
