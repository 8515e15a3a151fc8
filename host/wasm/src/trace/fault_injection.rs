//! Fault injection: simulates failing targets through host call results, without dialling.

use super::Step;
use super::json::{Bytes, Word};
use serde_json::{Value, json};

/// A way in which a target is clearly down or responds with garbage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Illness {
    /// It refuses connections.
    Refuses,
    /// There is no route to it.
    Unreachable,
    /// Connections time out.
    TimesOut,
    /// It accepts and then closes connections.
    Closes,
    /// Every response is random bytes.
    Noise,
}

/// Number of responses of each kind in a synthetic trace.
const ANSWERS: usize = 32;
/// Length of a random response if there is no original to match.
const NOISE: usize = 64;

impl Illness {
    /// All faults.
    pub const ALL: [Self; 5] = [Self::Refuses, Self::Unreachable, Self::TimesOut, Self::Closes, Self::Noise];

    /// Returns a phrase that completes "a target that".
    pub const fn does(self) -> &'static str {
        match self {
            Self::Refuses => "refuses connections",
            Self::Unreachable => "is unreachable",
            Self::TimesOut => "lets connections time out",
            Self::Closes => "closes connections immediately",
            Self::Noise => "responds with random bytes",
        }
    }

    /// Returns whether a plugin must read from the target to detect this fault.
    pub const fn is_in_answers(self) -> bool {
        matches!(self, Self::Closes | Self::Noise)
    }

    /// Returns the result of a host call under this fault, or `None` if it is unaffected. `noise` fills a
    /// buffer.
    fn answer(self, call: &str, well: Option<&Value>, noise: &mut dyn FnMut(&mut [u8])) -> Option<Value> {
        Some(match (self, call) {
            (Self::Refuses, "dial.connect" | "fetch.send") => json!({"error": "refused"}),
            (Self::Unreachable, "dial.connect" | "fetch.send") => json!({"error": "unreachable"}),
            (Self::TimesOut, "dial.connect" | "fetch.send") => json!({"error": "timed-out"}),
            (Self::Closes, "dial.read") => json!({"ok": ""}),
            (Self::Closes | Self::Noise, "fetch.send") => json!({"error": {"bad-response": "not HTTP"}}),
            (Self::Noise, "dial.read") => {
                let length = well.and_then(|well| Bytes::read(well.get("ok")?)).map(|bytes| bytes.0.len());
                let mut bytes = vec![0; length.map_or(NOISE, |length| length.max(16))];
                noise(&mut bytes);
                json!({"ok": Bytes(bytes).write()})
            }
            _ => return None,
        })
    }

    /// Returns whether this fault changes any of `steps`.
    pub fn touches(self, steps: &[Step]) -> bool {
        steps.iter().any(|step| self.answer(&step.call, None, &mut |_| ()).is_some())
    }

    /// Injects this fault into `steps`.
    pub fn spoil(self, steps: &mut [Step], mut noise: impl FnMut(&mut [u8])) {
        for step in steps {
            if let Some(answer) = self.answer(&step.call, step.output.as_ref(), &mut noise) {
                step.output = Some(answer);
            }
        }
    }

    /// Generates the steps of a target that has this fault from the start.
    pub(crate) fn born(self, mut noise: impl FnMut(&mut [u8])) -> Vec<Step> {
        let step = |call: &str, output| Step { call: call.to_owned(), input: Value::Null, output, us: 0 };
        let mut steps = Vec::new();
        if self.is_in_answers() {
            steps.push(step("dial.connect", Some(json!({"ok": 0}))));
        }
        for _ in 0..ANSWERS {
            for call in ["dial.connect", "dial.read", "fetch.send"] {
                if let Some(answer) = self.answer(call, None, &mut noise) {
                    steps.push(step(call, Some(answer)));
                }
            }
        }
        steps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn steps() -> Vec<Step> {
        let step =
            |call: &str, output| Step { call: call.into(), input: Value::Null, output: Some(output), us: 0 };
        vec![step("dial.connect", json!({"ok": 0})), step("dial.read", json!({"ok": "+PONG"}))]
    }

    #[test]
    fn who_only_connects_knows_of_no_noise() {
        let (all, first) = (steps(), &steps()[..1]);
        assert!(Illness::ALL.iter().all(|ill| ill.touches(&all)));
        let seen: Vec<_> = Illness::ALL.into_iter().filter(|ill| ill.touches(first)).collect();
        assert_eq!(seen, [Illness::Refuses, Illness::Unreachable, Illness::TimesOut]);
    }

    #[test]
    fn answers_are_spoilt_and_everything_else_is_as_it_was() {
        let mut spoilt = steps();
        Illness::Noise.spoil(&mut spoilt, |bytes| bytes.fill(0xff));
        assert_eq!(spoilt[0], steps()[0]);
        let read = Bytes::read(&spoilt[1].output.as_ref().unwrap()["ok"]).unwrap();
        assert_eq!(read.0, [0xff; 16]);
    }

    #[test]
    fn a_target_that_was_never_well_is_ill_however_often_it_is_asked() {
        let count =
            |ill: Illness, call: &str| ill.born(|_| ()).iter().filter(|step| step.call == call).count();
        assert_eq!(
            (count(Illness::Refuses, "dial.connect"), count(Illness::Refuses, "dial.read")),
            (ANSWERS, 0)
        );
        assert_eq!((count(Illness::Noise, "dial.connect"), count(Illness::Noise, "dial.read")), (1, ANSWERS));
    }
}
