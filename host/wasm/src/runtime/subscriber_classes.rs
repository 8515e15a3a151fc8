//! Remembers for which subscribers a filter faults, so that its quarantine spares the others.
//!
//! A *class* is all subscribers of a service with the same values of the attributes that the filter had read
//! when it faulted. For example, a filter traps after reading the label `zone=moon` of five subscribers.
//! These five get a circuit breaker of their own, and the 450 with `zone=a` keep their filtered lists.

use super::caller::{PluginCaller, hash_of};
use crate::input::candidates::{FilterSubscriber, SubscriberReads};
use std::collections::HashMap;

/// Maximum number of classes per service. A filter that faults for more is suspended for the whole service,
/// because each class costs some calls before its quarantine.
const MAX_CLASSES: usize = 64;
/// Maximum length of a class's attributes, in bytes.
const MAX_ATTRIBUTE_BYTES: usize = 4 << 10;

/// The classes with faults, by service.
#[derive(Debug, Default)]
pub(super) struct SubscriberClasses(HashMap<PluginCaller, HashMap<PluginCaller, SubscriberReads>>);

impl SubscriberClasses {
    pub(super) fn matching(
        &self,
        service: PluginCaller,
        subscriber: &FilterSubscriber,
    ) -> impl Iterator<Item = PluginCaller> {
        let classes = self.0.get(&service).into_iter().flatten();
        classes.filter(move |(_, reads)| reads.matches(subscriber)).map(|(class, _)| *class)
    }

    /// Returns the class with the attributes `reads`, unless that is every subscriber or exceeds a limit.
    pub(super) fn insert(&mut self, service: PluginCaller, reads: &SubscriberReads) -> Option<PluginCaller> {
        if *reads == SubscriberReads::default() || reads.text_len() > MAX_ATTRIBUTE_BYTES {
            return None;
        }
        let class = PluginCaller::Subscribers(hash_of(&(service, reads)));
        let classes = self.0.entry(service).or_default();
        (classes.len() < MAX_CLASSES || classes.contains_key(&class)).then(|| {
            classes.insert(class, reads.clone());
            class
        })
    }

    pub(super) fn retain(&mut self, has_faults: impl Fn(PluginCaller) -> bool) {
        self.0.retain(|_, classes| {
            classes.retain(|class, _| has_faults(*class));
            !classes.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::super::circuit_breaker::{CallOutcome, CircuitBreakers};
    use super::*;
    use muster_core::Millis;

    /// Calls a filter that reads the subscriber's address. Returns whether the call was admitted.
    fn call(breakers: &mut CircuitBreakers, now: u64, host: usize, outcome: CallOutcome) -> bool {
        let now = Millis(now);
        let subscriber = FilterSubscriber { address: format!("10.0.0.{host}"), ..Default::default() };
        let mut caller = breakers.filter_caller(PluginCaller::for_service("", "g", "web"), &subscriber);
        if breakers.admit(now, caller).is_err() {
            return false;
        }
        if outcome == CallOutcome::Fault {
            let reads = SubscriberReads { address: Some(subscriber.address), ..Default::default() };
            caller = breakers.attribute_fault(now, caller, &reads);
        }
        breakers.record_call(now, caller, (outcome, 0));
        true
    }

    #[test]
    fn each_class_has_a_quarantine_of_its_own() {
        let mut breakers = CircuitBreakers::default();
        for host in 0..MAX_CLASSES {
            let admitted = (0..10).filter(|_| call(&mut breakers, 0, host, CallOutcome::Fault));
            assert_eq!(admitted.count(), 5);
        }
        assert!(call(&mut breakers, 1, 200, CallOutcome::Success));
        assert!(call(&mut breakers, 30_000, 0, CallOutcome::Fault), "a trial");
        assert!(call(&mut breakers, 30_000, 1, CallOutcome::Success), "a trial");
        assert!(!call(&mut breakers, 30_001, 0, CallOutcome::Success));
        assert!(call(&mut breakers, 30_001, 1, CallOutcome::Success));
    }

    #[test]
    fn too_many_classes_suspend_the_service() {
        let mut breakers = CircuitBreakers::default();
        let admitted = (0..200).filter(|host| call(&mut breakers, 0, *host, CallOutcome::Fault));
        assert_eq!(admitted.count(), MAX_CLASSES + 5);
    }
}
