use super::*;
use crate::tests::test_service;
use muster_core::config::{ConfigType, Quota, QuotaScope, SyntaxCheck};

fn item(data_id: &str, content: &str) -> ArchiveItem {
    let metadata = PublishMetadata { kind: Some(ConfigType::Text), ..PublishMetadata::default() };
    ArchiveItem { group: "G".into(), data_id: data_id.into(), content: content.into(), metadata }
}

fn options(policy: ConflictPolicy, dry_run: bool) -> ImportOptions {
    ImportOptions { policy, dry_run, ..ImportOptions::default() }
}

fn names(keys: &[ConfigKey]) -> Vec<&str> {
    keys.iter().map(ConfigKey::data_id).collect()
}

#[tokio::test]
async fn c051_e016_e017_conflicts_abort_skip_or_overwrite() {
    let (_dir, configs) = test_service().await;
    let author = Author::default();
    let read = async |name: &str| {
        let found = configs.version(&ConfigKey::new("dev", "G", name), "").await.unwrap();
        found.map(|found| found.content().to_string())
    };
    configs
        .import("dev", vec![item("b", "old")], options(ConflictPolicy::Abort, false), &author)
        .await
        .unwrap();
    let items = || vec![item("a", "new"), item("b", "new"), item("c", "new")];

    let dry_run =
        configs.import("dev", items(), options(ConflictPolicy::Abort, true), &author).await.unwrap();
    assert_eq!(
        (dry_run.imported, names(&dry_run.failed), names(&dry_run.skipped)),
        (1, vec!["b"], vec!["c"])
    );
    assert_eq!(read("a").await, None, "nothing was written");

    assert_eq!(
        configs.import("dev", items(), options(ConflictPolicy::Abort, false), &author).await.unwrap(),
        dry_run
    );
    assert_eq!((read("a").await.as_deref(), read("c").await), (Some("new"), None));

    let skipped =
        configs.import("dev", items(), options(ConflictPolicy::Skip, false), &author).await.unwrap();
    assert_eq!((skipped.imported, names(&skipped.skipped), skipped.failed.len()), (1, vec!["a", "b"], 0));
    assert_eq!(read("b").await.as_deref(), Some("old"));

    let replaced =
        configs.import("dev", items(), options(ConflictPolicy::Overwrite, false), &author).await.unwrap();
    assert_eq!((replaced.imported, replaced.skipped.len()), (3, 0));
    assert_eq!(read("b").await.as_deref(), Some("new"));
}

#[tokio::test]
async fn invalid_item_is_reported_and_nothing_is_written() {
    let (_dir, configs) = test_service().await;
    for invalid in [item("a b", "x"), item("blank", " ")] {
        let items = vec![item("fine", "x"), invalid.clone()];
        let error = configs
            .import("", items, options(ConflictPolicy::Skip, false), &Author::default())
            .await
            .unwrap_err();
        assert!(error.to_string().starts_with(&format!("G/{}: ", invalid.data_id)), "{error}");
        assert!(configs.index().is_empty());
    }
}

#[tokio::test]
async fn syntax_is_checked_before_anything_is_written_and_in_a_dry_run() {
    let (_dir, configs) = test_service().await;
    let author = Author::default();
    let json = |name, text| ArchiveItem {
        metadata: PublishMetadata { kind: Some(ConfigType::Json), ..PublishMetadata::default() },
        ..item(name, text)
    };
    let items = || vec![json("a", "{}"), json("b", "{"), json("c", "{}"), json("d", "[")];
    crate::tests::check_syntax(&configs, SyntaxCheck::Reject);
    for dry_run in [true, false] {
        let error = configs
            .import("", items(), options(ConflictPolicy::Abort, dry_run), &author)
            .await
            .unwrap_err()
            .to_string();
        assert!(error.starts_with("G/b: ") && error.contains("; G/d: "), "{error}");
        assert!(configs.index().is_empty());
    }
    crate::tests::check_syntax(&configs, SyntaxCheck::Warn);
    let dry_run = configs.import("", items(), options(ConflictPolicy::Abort, true), &author).await.unwrap();
    let warned: Vec<_> = dry_run.syntax_errors.iter().map(|(key, _)| key.data_id()).collect();
    assert_eq!((dry_run.imported, warned), (4, vec!["b", "d"]));
    assert_eq!(
        configs.import("", items(), options(ConflictPolicy::Abort, false), &author).await.unwrap(),
        dry_run
    );
}

#[tokio::test]
async fn quotas_and_repeated_names_are_checked_for_the_whole_import() {
    let (_dir, configs) = test_service().await;
    let quota = Quota { quota: 2, max_size: 3, ..Quota::default() };
    configs.set_quota(QuotaScope::Namespace("dev".into()), Some(quota)).await.unwrap();
    let author = Author::default();
    for (items, problem) in [
        (
            vec![item("a", "x"), item("b", "x"), item("c", "x")],
            "G/c: namespace 'dev' has reached its quota of 2",
        ),
        (vec![item("a", "x"), item("b", "long")], "exceeds the quota of 3 bytes"),
        (vec![item("a", "x"), item("a", "y")], "G/a: it is listed twice"),
    ] {
        for dry_run in [true, false] {
            let error = configs
                .import("dev", items.clone(), options(ConflictPolicy::Overwrite, dry_run), &author)
                .await
                .unwrap_err();
            assert!(error.to_string().contains(problem), "{error}");
            assert!(configs.index().is_empty());
        }
    }
    for _ in 0..2 {
        let fitting = vec![item("a", "x"), item("b", "x")];
        assert_eq!(
            configs
                .import("dev", fitting, options(ConflictPolicy::Overwrite, false), &author)
                .await
                .unwrap()
                .imported,
            2
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn c050_archive_restores_content_type_and_metadata() {
    let (_dir, configs) = test_service().await;
    let metadata = PublishMetadata {
        kind: Some(ConfigType::Yaml),
        app: Some("shop".into()),
        tags: Some(vec!["a".into(), "b".into()]),
        description: Some("\u{5f20}: \"x\"".into()),
        ..PublishMetadata::default()
    };
    let original = ArchiveItem { metadata, ..item("a.yaml", "a: 1\r\n") };
    configs
        .import("", vec![original.clone()], options(ConflictPolicy::Abort, false), &Author::default())
        .await
        .unwrap();
    let keys = vec![ConfigKey::new("", "G", "a.yaml"), ConfigKey::new("", "G", "gone")];
    let exporter = configs.clone();
    let archive = tokio::task::spawn_blocking(move || {
        let mut out = Vec::new();
        exporter.export(keys, MetadataFormat::Current, false, &mut out).map(|()| out)
    });
    let found = archive::read(archive.await.unwrap().unwrap().into()).unwrap();
    assert_eq!(format!("{:?}", found.items), format!("{:?}", [original]));
}

#[tokio::test]
async fn a_previewed_import_overwrites_no_later_change() {
    let (_dir, configs) = test_service().await;
    let author = Author::default();
    let import = async |items, dry_run, previewed| {
        let options = ImportOptions { previewed, ..options(ConflictPolicy::Overwrite, dry_run) };
        configs.import("dev", items, options, &author).await
    };
    let archive = || vec![item("a", "imported"), item("b", "imported")];
    import(vec![item("a", "first")], false, None).await.unwrap();
    for changed in ["a", "b"] {
        let preview = import(archive(), true, None).await.unwrap().preview;
        import(vec![item(changed, "later")], false, None).await.unwrap();
        let refusal = import(archive(), false, Some(preview)).await;
        assert!(matches!(refusal, Err(ImportError::ChangedSincePreview)), "{refusal:?}");
    }
    let preview = import(archive(), true, None).await.unwrap().preview;
    assert_eq!(import(archive(), false, Some(preview)).await.unwrap().imported, 2);
}
