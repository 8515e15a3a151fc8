use super::*;
use crate::model::instance::Metadata;

fn pairs(pairs: &[(&str, &str)]) -> Metadata {
    pairs.iter().copied().collect()
}

fn registered(metadata: &[(&str, &str)]) -> Arc<Instance> {
    Arc::new(Instance { metadata: pairs(metadata), ..Instance::new("127.0.0.1", 80) })
}

fn masked(mask: FactMask) -> Corrections<'static> {
    Corrections { mask: Some(mask), primary: None }
}

#[test]
fn plain_instance_shares_its_registration_and_adds_one_word() {
    let instance = registered(&[("zone", "a")]);
    assert!(Arc::ptr_eq(Listed::new(&instance, None, Corrections::NONE).rendered(), &instance));
    assert_eq!(size_of::<Listed>(), 2 * size_of::<usize>());
}

#[test]
fn client_cannot_claim_a_role() {
    let instance =
        registered(&[("muster.fact.role", "primary"), ("muster.rejected-role", "x"), ("zone", "a")]);
    let listed = Listed::new(&instance, None, Corrections::NONE);
    assert_eq!((listed.role(), &listed.metadata), (None, &pairs(&[("zone", "a")])));
}

#[test]
fn role_keeps_the_name_that_its_check_reports() {
    let facts = pairs(&[("muster.fact.role", "secondary"), ("muster.rejected-role", "secondary")]);
    let overlay = Overlay { metadata: pairs(&[("muster.checked", "failed")]), facts, ..Overlay::default() };
    let listed = Listed::new(&registered(&[]), Some(&overlay), Corrections::NONE);
    assert_eq!((listed.health(), listed.role()), (Health::Standby, Some(Role::Replica)));
    assert_eq!((listed.healthy, &listed.metadata), (false, &overlay.facts));
}

#[test]
fn correcting_a_listed_instance_equals_listing_its_registration() {
    let facts = pairs(&[("muster.fact.lag", "3"), ("muster.fact.role", "primary")]);
    for metadata in [pairs(&[]), pairs(&[("muster.checked", "failed"), ("muster.checked.failed", "a")])] {
        let overlay = Overlay { metadata, facts: facts.clone(), weight: Some(2.0), ..Overlay::default() };
        for healthy in [false, true] {
            let instance = Arc::new(Instance { healthy, ..Instance::new("127.0.0.1", 80) });
            let listed = Listed::new(&instance, Some(&overlay), Corrections::NONE);
            assert_eq!(listed.corrected(Some(&overlay), None, Corrections::NONE), None);
            for mask in [FactMask::Behind, FactMask::Demoted, FactMask::Rejected, FactMask::Ended] {
                let expected = Listed::new(&instance, Some(&overlay), masked(mask));
                assert_eq!(listed.corrected(Some(&overlay), None, masked(mask)), Some(expected));
            }
        }
    }
}
