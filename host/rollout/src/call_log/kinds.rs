//! The properties that make the result of a call a new one, for each kind of plugin.

use super::{CallClaim, CallLog, MAX_INPUT_BYTES, without_digits};
use crate::call_input::CallInput;
use crate::call_result::{delivery_kind, selection_kind};
use muster_core::Instance;
use muster_core::config::{ValidatorFinding, ValidatorInput};
use muster_core::naming::ProbeJob;
use muster_core::rollout::published_facts;
use muster_core::verdicts::plugin::{Descriptor, Outcome, Selection, Settings, Verdict};
use muster_wasm::{
    CheckCall, Delivery, FilterCall, FilterSubscriber, HookEvent, LookupCall, PluginError, PluginVersion,
    SimulatedReceiver, SubscriberReads,
};
use std::collections::BTreeSet;
use std::sync::Arc;

impl CallLog {
    /// Returns a claim if the result of a probe is new. The caller then calls [`Self::keep_probe`].
    pub fn claim_probe(
        &self,
        job: &ProbeJob,
        version: &Arc<Descriptor>,
        result: &Result<Verdict, PluginError>,
    ) -> Option<CallClaim> {
        let details = result.as_ref().ok().map(|verdict| {
            let facts = published_facts(verdict, &job.facts);
            let facts: Vec<_> =
                facts.map(|(name, value)| (name, without_digits(value), value == "0")).collect();
            (without_digits(&verdict.message), facts)
        });
        let kind = result.as_ref().map(|verdict| (verdict.outcome, &*verdict.code));
        // Another version may send other requests, which only the recording of a failure answers.
        let is_failure = matches!(kind, Ok((Outcome::Failed | Outcome::FailedNow, _)));
        self.claim(kind, &(&job.checker.settings, details), if is_failure { 0 } else { revision(version) })
    }

    /// Repeats a probe and keeps it, unless the target has changed in the meantime.
    pub async fn keep_probe(
        &self,
        claim: CallClaim,
        version: &PluginVersion,
        job: &ProbeJob,
        call: CheckCall,
    ) -> Option<()> {
        let (result, recording) = version.check_recorded(call, None, 0).await?;
        let outcome = result.map_or(Outcome::Inconclusive, |verdict| verdict.outcome);
        let is_failure = matches!(outcome, Outcome::Failed | Outcome::FailedNow);
        let is_confidential = recording.is_confidential();
        let responses = Some(if is_failure { recording.into_lenient() } else { recording });
        let input = CallInput::Check { target: job.target.clone(), facts: job.facts.clone(), responses };
        (outcome == claim.outcome)
            .then(|| self.keep(claim, job.checker.settings.clone(), input, is_confidential))
    }

    /// Keeps the call of a filter as a recent one, and for longer if its result is new.
    /// `settings` are unresolved.
    pub fn keep_selection(
        &self,
        call: &FilterCall,
        instances: &[Arc<Instance>],
        (version, settings): (&Descriptor, &Settings),
        result: &Result<(Selection, SubscriberReads), PluginError>,
    ) {
        let kind = result.as_ref().map(|(selection, _)| selection_kind(selection, instances.len()));
        let labels = result.as_ref().ok().map(|(_, reads)| &reads.labels);
        let shape = (instances.len().checked_ilog2(), instances.iter().all(|instance| instance.healthy));
        let input = || CallInput::Filter {
            service: call.service.clone(),
            subscriber: call.subscriber.clone(),
            instances: instances.into(),
        };
        if let Some(claim) = self.claim(kind, &(settings, labels, shape), revision(version)) {
            self.keep(claim, settings.clone(), input(), has_secret(version, settings));
        }
        if let Ok(kind) = kind {
            // Another version may read any attribute of the subscriber.
            let FilterSubscriber { address, app, agent, labels } = &call.subscriber;
            self.keep_recent(
                kind,
                &(&call.service, address, app, agent, labels),
                (settings.clone(), input()),
            );
        }
    }

    /// Repeats a lookup without a cookie and keeps it, if its number of members or its fault is new.
    pub async fn keep_lookup(
        &self,
        version: &PluginVersion,
        call: LookupCall,
        members: Result<usize, &PluginError>,
    ) -> Option<()> {
        let claim = self.claim(members.map(|_| (Outcome::Passed, "members")), &members.ok(), 0)?;
        let node = call.node.clone();
        let (result, recording) = version.find_recorded(call, None, 0).await?;
        let is_confidential = recording.is_confidential();
        let polls = vec![if result.is_ok() { recording } else { recording.into_lenient() }];
        let input = CallInput::Lookup { node, polls };
        (result.is_ok() == members.is_ok()).then(|| self.keep(claim, Settings::new(), input, is_confidential))
    }

    /// Keeps a batch of the hook `name` if its result or its kinds of events are new. Events hold no secret.
    pub fn keep_delivery(
        &self,
        name: &str,
        events: Arc<[HookEvent]>,
        result: &Result<Delivery, PluginError>,
    ) {
        let kinds: BTreeSet<_> = events.iter().map(|event| &event.kind).collect();
        let variant = (name, kinds, events.len().checked_ilog2());
        if let Some(claim) = self.claim(result.as_ref().map(delivery_kind), &variant, 0) {
            let input =
                CallInput::Hook { name: name.to_owned(), events, receiver: SimulatedReceiver::Responds(200) };
            self.keep(claim, Settings::new(), input, false);
        }
    }

    /// Keeps the call of a validator as a recent one, and for longer if its errors are new.
    /// The content must be no secret.
    pub fn keep_findings(
        &self,
        version: &Descriptor,
        input: &ValidatorInput,
        result: &Result<Vec<ValidatorFinding>, PluginError>,
    ) {
        let errors = result.iter().flatten().filter(|finding| finding.is_error);
        let errors: BTreeSet<_> = errors.map(|finding| without_digits(&finding.message)).collect();
        let kind = if errors.is_empty() { (Outcome::Passed, "valid") } else { (Outcome::Failed, "invalid") };
        let size = input.content.len() + input.previous.as_ref().map_or(0, |previous| previous.len());
        if result.is_ok() && size <= MAX_INPUT_BYTES {
            let call = (Settings::new(), CallInput::Validator(input.clone()));
            self.keep_recent(kind, &(&input.key, &input.content), call);
        }
        let variant = (&input.settings, input.format, input.previous.is_some(), errors);
        if let Some(claim) = self.claim(result.as_ref().map(|_| kind), &variant, revision(version)) {
            self.keep(
                claim,
                Settings::new(),
                CallInput::Validator(input.clone()),
                has_secret(version, &input.settings),
            );
        }
    }
}

/// Identifies a loaded version.
/// Another may give the kept input a different result, so its calls replace the kept ones.
fn revision(version: &Descriptor) -> usize {
    std::ptr::from_ref(version).addr()
}

fn has_secret(version: &Descriptor, settings: &Settings) -> bool {
    version.secrets().any(|key| settings.contains_key(key))
}
