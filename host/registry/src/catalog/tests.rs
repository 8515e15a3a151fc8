use super::*;
use futures_util::FutureExt;
use muster_core::Instance;
use muster_core::access::{Account, Permission, PermissionSet};
use muster_core::naming::ServiceSnapshot;

const COUNT: usize = 3 * MAX_INLINE_ITEMS;

/// Services `s0000`... of the namespace `a`, alternately in the groups `G0` and `G1`. Every third has an instance.
fn catalog() -> ServiceCatalog {
    let published = Arc::new(PublishedServices::default());
    for number in 0..COUNT {
        let key = ServiceKey::new("a", &format!("G{}", number % 2), &format!("s{number:04}"));
        let instances = (number % 3 == 0)
            .then(|| muster_core::Listed::from(Instance::new("127.0.0.1", 80)))
            .into_iter()
            .collect();
        published.publish(Arc::new(ServiceSnapshot { instances, ..ServiceSnapshot::empty(key, 1) }));
    }
    published.publish(Arc::new(ServiceSnapshot::empty(ServiceKey::new("b", "G0", "s0000"), 1)));
    ServiceCatalog::new(published)
}

fn reader(resource: &str) -> CatalogCaller {
    let permissions = PermissionSet::default().with("role", &[Permission::new(resource, "r").unwrap()]);
    let account = Account { name: "rita".into(), is_admin: false, permissions, roles: [].into() };
    CatalogCaller {
        principal: Principal { account: Some(Arc::new(account)), ..Principal::default() },
        address: "127.0.0.1".into(),
    }
}

fn search_in_a() -> ServiceSearch {
    ServiceSearch { namespace: Some("a".into()), ..ServiceSearch::default() }
}

async fn second_page(catalog: &ServiceCatalog, resource: &str, search: ServiceSearch) -> (usize, String) {
    let found = catalog.find(&reader(resource), search, PageRequest { number: 2, size: 2 }).await.unwrap();
    (found.total, found.keys.iter().map(ServiceKey::name).collect::<Vec<_>>().join(" "))
}

#[tokio::test]
async fn a_page_is_read_from_the_index_without_a_slot() {
    let catalog = ServiceCatalog { searches: RequestSlots::new(0, 0), ..catalog() };
    assert_eq!(second_page(&catalog, "a:*:*", search_in_a()).await, (COUNT, "s0004 s0006".into()));
    let group = ServiceSearch { group: Some("G1".into()), ..search_in_a() };
    assert_eq!(second_page(&catalog, "a:G1:*", group).await, (COUNT / 2, "s0005 s0007".into()));
    let with_instances = ServiceSearch { skip_empty: true, ..search_in_a() };
    assert_eq!(second_page(&catalog, "a:*:*", with_instances).await, (COUNT / 3, "s0012 s0018".into()));
    let empty = ServiceSearch { namespace: Some("c".into()), ..ServiceSearch::default() };
    assert_eq!(second_page(&catalog, "a:*:*", empty).await, (0, String::new()));

    let all = catalog
        .find(&reader("a:*:*"), search_in_a(), PageRequest { number: 1, size: usize::MAX })
        .now_or_never();
    assert!(all.is_none(), "a whole catalog needs a slot");
}

#[tokio::test]
async fn scan_counts_only_matching_readable_services() {
    let catalog = catalog();
    assert_eq!(second_page(&catalog, "a:G1:naming/s001*", search_in_a()).await, (5, "s0015 s0017".into()));
    let name_pattern = NamePattern::new(Some("^s000[0-2]")).unwrap();
    let all_namespaces = ServiceSearch { name_pattern, ..ServiceSearch::default() };
    assert_eq!(second_page(&catalog, "*:*:*", all_namespaces.clone()).await, (4, "s0001 s0000".into()));
    assert_eq!(second_page(&catalog, "a:*:*", all_namespaces).await, (3, "s0001".into()));
}

#[test]
fn a_cancelled_scan_stops() {
    let stopped = search_in_a().scan(&catalog().published, &reader("a:*:*").principal, 0..1, || true);
    assert!(matches!(stopped, Err(SearchError::TimedOut)));
}
