use super::*;

fn key(name: &str) -> ServiceKey {
    ServiceKey::new("", "", name)
}

fn listing(is_delta: bool, is_complete: bool, services: &[(&str, &[u16])]) -> Listing {
    let mut listing = Listing::new(is_delta, is_complete);
    for (name, ports) in services {
        listing.insert(key(name), ports.iter().map(|port| Instance::new("127.0.0.1", *port)).collect());
    }
    listing
}

fn site() -> Site {
    let mut site = Site::default();
    site.apply(Millis(0), listing(false, true, &[("a", &[1, 2]), ("b", &[3])])).unwrap();
    site
}

fn ports(site: &Site) -> [Vec<u16>; 2] {
    ["a", "b"].map(|name| {
        site.get(&key(name)).into_iter().flat_map(SiteService::instances).map(|one| one.port).collect()
    })
}

#[test]
fn each_kind_of_listing_changes_what_it_can_tell() {
    for (is_delta, is_complete, expected) in [
        (false, true, [vec![2, 4], vec![]]),
        (true, true, [vec![2, 4], vec![3]]),
        (false, false, [vec![1, 2, 4], vec![3]]),
        (true, false, [vec![1, 2, 4], vec![3]]),
    ] {
        let mut site = site();
        site.apply(Millis(1), listing(is_delta, is_complete, &[("a", &[4, 2, 2])])).unwrap();
        assert_eq!(site.counts().1, expected.iter().map(Vec::len).sum::<usize>());
        assert_eq!(ports(&site), expected, "{is_delta} {is_complete}");
    }
    let mut site = site();
    assert_eq!(site.apply(Millis(1), site.listing()), Ok(vec![]));
    assert_eq!(site.apply(Millis(1), listing(false, true, &[])).unwrap().len(), 2);
    assert_eq!(site.counts(), (0, 0));
}

#[test]
fn site_is_silent_after_a_minute_and_loses_its_copies_after_an_hour() {
    let mut site = site();
    let mut at = |seconds| (site.review(Millis::from_secs(seconds)).len(), site.is_silent(), site.counts().1);
    let seen = [9, 10, 59, 60, 3_599, 3_600, 3_601].map(&mut at);
    assert_eq!(
        seen,
        [(0, false, 3), (2, false, 3), (0, false, 3), (2, true, 3), (0, true, 3), (2, true, 0), (0, true, 0)]
    );
}

#[test]
fn saved_copies_are_silent_until_the_first_listing() {
    let mut restored = Site::default();
    restored.restore(Millis(0), site().listing()).unwrap();
    assert!(restored.is_silent());
    assert_eq!(restored.apply(Millis(1), listing(true, true, &[])).unwrap().len(), 2);
    assert!(!restored.is_silent());
}

#[test]
fn listing_past_the_limit_changes_nothing() {
    let mut site = site();
    let half: Vec<u16> = (0..50_000).collect();
    site.apply(Millis(1), listing(true, true, &[("c", &half)])).unwrap();
    let too_many = listing(true, true, &[("a", &[]), ("d", &half)]);
    assert_eq!(site.apply(Millis(2), too_many), Err(TooManySiteInstances));
    assert_eq!((site.counts(), site.confirmed_at()), ((3, 50_003), Some(Millis(1))));
}
