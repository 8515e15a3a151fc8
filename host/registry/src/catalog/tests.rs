use super::*;
use futures_util::FutureExt;
use muster_core::Instance;
use muster_core::access::{Account, Permission, PermissionSet};
use muster_core::naming::ServiceSnapshot;

const COUNT: usize = 3 * MAX_INLINE_ITEMS;

/// Services `s0000`... of the namespace `a`, alternately in the groups `G0` and `G1`. Every third has an instance.
fn catalog() -> Catalog {
    let published = Arc::new(PublishedServices::default());
    for number in 0..COUNT {
        let key = ServiceKey::new("a", &format!("G{}", number % 2), &format!("s{number:04}"));
        let instances =
            (number % 3 == 0).then(|| Arc::new(Instance::new("127.0.0.1", 80))).into_iter().collect();
        published.publish(Arc::new(ServiceSnapshot { instances, ..ServiceSnapshot::empty(key, 1) }));
    }
    published.publish(Arc::new(ServiceSnapshot::empty(ServiceKey::new("b", "G0", "s0000"), 1)));
    Catalog::new(published)
}

fn reader(resource: &str) -> Caller {
    let rights = PermissionSet::default().with("role", &[Permission::new(resource, "r").unwrap()]);
    let account = Account { name: "rita".into(), is_admin: false, permissions: rights };
    Caller {
        who: Principal { account: Some(Arc::new(account)), ..Principal::default() },
        address: "127.0.0.1".into(),
    }
}

fn in_a() -> Search {
    Search { namespace: Some("a".into()), ..Search::default() }
}

async fn second_page(catalog: &Catalog, resource: &str, search: Search) -> (usize, String) {
    let found = catalog.find(&reader(resource), search, PageRequest { number: 2, size: 2 }).await.unwrap();
    (found.total, found.keys.iter().map(ServiceKey::name).collect::<Vec<_>>().join(" "))
}

#[tokio::test]
async fn a_page_is_read_from_the_index_without_a_slot() {
    let catalog = Catalog { searches: Slots::new(0, 0), ..catalog() };
    assert_eq!(second_page(&catalog, "a:*:*", in_a()).await, (COUNT, "s0004 s0006".into()));
    let group = Search { group: Some("G1".into()), ..in_a() };
    assert_eq!(second_page(&catalog, "a:G1:*", group).await, (COUNT / 2, "s0005 s0007".into()));
    let with_instances = Search { skip_empty: true, ..in_a() };
    assert_eq!(second_page(&catalog, "a:*:*", with_instances).await, (COUNT / 3, "s0012 s0018".into()));
    let empty = Search { namespace: Some("c".into()), ..Search::default() };
    assert_eq!(second_page(&catalog, "a:*:*", empty).await, (0, String::new()));

    let all =
        catalog.find(&reader("a:*:*"), in_a(), PageRequest { number: 1, size: usize::MAX }).now_or_never();
    assert!(all.is_none(), "a whole catalog needs a slot");
}

#[tokio::test]
async fn a_scan_counts_only_what_matches_and_the_caller_may_read() {
    let catalog = catalog();
    assert_eq!(second_page(&catalog, "a:G1:naming/s001*", in_a()).await, (5, "s0015 s0017".into()));
    let name_pattern = NamePattern::new(Some("^s000[0-2]")).unwrap();
    let everywhere = Search { name_pattern, ..Search::default() };
    assert_eq!(second_page(&catalog, "*:*:*", everywhere.clone()).await, (4, "s0001 s0000".into()));
    assert_eq!(second_page(&catalog, "a:*:*", everywhere).await, (3, "s0001".into()));
}

#[test]
fn a_cancelled_scan_stops() {
    let stopped = in_a().scan(&catalog().published, &reader("a:*:*").who, 0..1, || true);
    assert!(matches!(stopped, Err(SearchError::TimedOut)));
}
