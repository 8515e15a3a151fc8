//! Violates each invariant on purpose, to show that it is really checked.

use crate::world::{Absence, Accident, FaultPlan, InjectedBug, Invariant, World};
use crate::{
    CALM, absent, blackouts, broken_link, calm, deploying, deploying_with_restarts, failing_over, failure_of,
    lossy, with_sites, without_routes,
};

type Plan = fn(u64) -> FaultPlan;

/// Returns the bugs that must break an invariant, and the faults that reveal them.
fn injections(invariant: Invariant) -> (&'static [InjectedBug], Plan) {
    use InjectedBug as B;
    use Invariant as I;
    let kills = |_| FaultPlan { deployments: Some(Accident::Kills), ..CALM };
    let wrong_check = |_| FaultPlan { deployments: Some(Accident::WrongCheck), ..CALM };
    let outages = |_| FaultPlan { deployments: Some(Accident::Outages), ..CALM };
    match invariant {
        I::NoAcknowledgedWriteLost => (&[B::DropsAWrite], calm),
        I::Convergence => (&[B::StopsReplicating], calm),
        I::OneOwner => (&[B::IgnoresMembers], lossy),
        I::RevisionsIncrease => (&[B::PublishesTwice], calm),
        I::NoEmptyPush => (&[B::DropsLastKnown, B::SettlesAtOnce], blackouts),
        I::ResponsibilityComplete => (&[B::CountsUnknownMember], lossy),
        I::HeartbeatsPreventExpiry => (&[B::IgnoresMembers], calm),
        I::HealthMatchesTarget => (&[B::DropsHealthTransitions], calm),
        I::PluginFaultsKeepHealth => (&[B::CountsPluginFaults], calm),
        I::FailingMinorityIsOverruled => (&[B::IgnoresOpinions], without_routes),
        I::Termination => (&[B::BusyLoops], calm),
        I::BeatingInstanceStaysHealthy => (&[B::DropsInquiries], broken_link),
        I::NewestRegistrationIsListed => (&[B::DropsAnUpdate], failing_over),
        I::DeregistrationTakesEffect => (&[B::IgnoresTheDeregisteredAddress], failing_over),
        I::NewcomerIsHeldBack => (&[B::IgnoresReadiness], kills),
        I::ReadinessEmptiesNoList => (&[B::HidesEveryNewcomer], outages),
        I::RestartHoldsNothingBack => (&[B::ForgetsTheListedInstance], deploying_with_restarts),
        I::WrongCheckHidesNothing => (&[B::SparesNothing], wrong_check),
        I::MembersAgreeOnStates => (&[B::DropsRetention], kills),
        I::ServiceIsDownUntilOneWorks => (&[B::KeepsAnOldState], outages),
        I::PassBelongsToItsRegistration => (&[B::ReusesVerdicts], kills),
        I::ProbeRevivesNoRetainedInstance => (&[B::MissesLostConnections], kills),
        I::DrainLeavesAWorkingInstance => (&[B::CountsPendingReplacements], kills),
        I::DrainEndsWithItsAddress => (&[B::DrainsByTheFlag], kills),
        I::RecoveryNeedsAPass => (&[B::RecoversByHealth], outages),
        I::SteadyInstanceCausesNoWrites => (&[B::WritesEveryHeartbeat], kills),
        I::AbsenceRevivesNothing => (&[B::MissesItsAbsence], absent),
        I::SubscriberHoldsCurrentList => {
            (&[B::DropsRetries, B::HidesTheFilter, B::KeepsItsOwnListTime, B::FollowsWithoutPushes], outages)
        }
        I::OnePrimary => (&[B::KeepsNoRecord], calm),
        I::FormerPrimaryStaysOut => (&[B::PrefersTheFirstServer], calm),
        I::NoCopyBesideAWorkingInstance => (&[B::MixesCopies], with_sites),
        I::SitesChangeNoState => (&[B::ListsCopiesAsOwn], with_sites),
        I::WritersFollowAPromotion => (&[B::DropsPromotions], calm),
        I::WritersGetThePromotedData | I::ReadersGetThePrimarysData => (&[B::IgnoresReplication], calm),
    }
}

fn assert_detects(invariant: Invariant, bug: InjectedBug, plan: impl Fn(u64) -> FaultPlan) {
    let messages = (0..20).filter_map(|seed| {
        let world = || World::new(seed, FaultPlan { injected_bug: Some(bug), ..plan(seed) });
        let run = || match bug {
            InjectedBug::MissesItsAbsence => world().run_absence(Absence::FrozenBesideOlderRelease),
            InjectedBug::KeepsNoRecord
            | InjectedBug::PrefersTheFirstServer
            | InjectedBug::DropsPromotions => world().run_failovers(),
            InjectedBug::IgnoresReplication => world().run_replication(),
            InjectedBug::KeepsItsOwnListTime | InjectedBug::FollowsWithoutPushes => {
                world().run_with_wrong_clock()
            }
            _ => world().run(),
        };
        failure_of(run)
    });
    let expected = format!("{invariant:?} is broken");
    let mut seen = Vec::new();
    let is_found = messages.inspect(|text| seen.push(text.clone())).any(|text| text.starts_with(&expected));
    assert!(is_found, "{bug:?} does not break {invariant:?}: {seen:?}");
}

#[test]
fn every_invariant_detects_its_injected_bugs() {
    for invariant in Invariant::ALL {
        let (bugs, plan) = injections(*invariant);
        assert!(!bugs.is_empty(), "{invariant:?} needs an injected bug");
        bugs.iter().for_each(|bug| assert_detects(*invariant, *bug, plan));
    }
}

#[test]
fn a_wrong_check_that_hides_instances_is_detected_under_every_fault() {
    // Seeds that are 15 apart have the same kind of fault and the same accident.
    for first in (0..15).filter(|seed| deploying(*seed).deployments == Some(Accident::WrongCheck)) {
        let plan = |seed| deploying(first + 15 * seed);
        assert_detects(Invariant::WrongCheckHidesNothing, InjectedBug::SparesNothing, plan);
    }
}
