//! Alternating rounds and their statistics.

/// A rate is level once this many windows in a row bring no gain. A JVM on one core improves in steps.
const LEVEL_WINDOWS: usize = 3;
/// The factor by which a rate must exceed that of the last gain to be another.
const MIN_GAIN: f64 = 1.05;

/// Repeats `window`, which returns a rate, until that rate no longer rises.
pub(crate) async fn warm_until_level(
    mut window: impl AsyncFnMut() -> anyhow::Result<f64>,
) -> anyhow::Result<()> {
    let mut reached = 0.0;
    let mut level_windows = 0;
    while level_windows < LEVEL_WINDOWS {
        let rate = window().await?;
        if rate > reached * MIN_GAIN {
            reached = rate;
            level_windows = 0;
        } else {
            level_windows += 1;
        }
    }
    Ok(())
}

/// Measures every side in turn, `rounds` times after one warm-up round, and returns the samples of each side.
pub(crate) async fn alternate<S, T>(
    sides: &mut [S],
    rounds: usize,
    mut measure: impl AsyncFnMut(&mut S) -> anyhow::Result<T>,
) -> anyhow::Result<Vec<Vec<T>>> {
    let mut samples: Vec<Vec<T>> = sides.iter().map(|_| Vec::new()).collect();
    for round in 0..=rounds {
        for (side, samples) in sides.iter_mut().zip(&mut samples) {
            let sample = measure(side).await?;
            if round > 0 {
                samples.push(sample);
            }
        }
    }
    Ok(samples)
}

/// Returns the lower quartile, the median and the upper quartile, interpolated; NaN without values.
pub(crate) fn quartiles(values: impl IntoIterator<Item = f64>) -> [f64; 3] {
    let mut sorted: Vec<f64> = values.into_iter().collect();
    sorted.sort_by(f64::total_cmp);
    let Some(last) = sorted.len().checked_sub(1) else { return [f64::NAN; 3] };
    [0.25, 0.5, 0.75].map(|share| {
        let rank = last as f64 * share;
        let (below, above) = (sorted[rank.floor() as usize], sorted[rank.ceil() as usize]);
        below + (above - below) * rank.fract()
    })
}

pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    quartiles(values)[1]
}

/// The throughput of one side in one round.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Round {
    /// Operations per second.
    pub(crate) rate: f64,
    /// CPU time of the measured process per operation, in microseconds.
    pub(crate) cpu_us: f64,
}

impl Round {
    pub(crate) fn new(operations: usize, elapsed: std::time::Duration, cpu: std::time::Duration) -> Self {
        let operations = operations as f64;
        Self { rate: operations / elapsed.as_secs_f64(), cpu_us: cpu.as_secs_f64() * 1e6 / operations }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quartiles_are_interpolated() {
        assert_eq!(quartiles([5.0, 3.0, 1.0, 2.0, 4.0]), [2.0, 3.0, 4.0]);
        assert_eq!(median([4.0, 1.0, 2.0, 3.0]), 2.5);
        assert_eq!(quartiles([7.0]), [7.0; 3]);
        assert!(median([]).is_nan());
    }

    #[tokio::test]
    async fn warming_outlasts_a_plateau_and_a_slow_rise() {
        let mut rates = [10.0, 10.0, 9.0, 100.0, 103.0, 106.0, 107.0, 90.0, 108.0, 500.0].into_iter();
        warm_until_level(async || Ok(rates.next().unwrap())).await.unwrap();
        assert_eq!(rates.next(), Some(500.0));
    }

    #[tokio::test]
    async fn sides_alternate_and_the_warm_up_is_not_counted() {
        let mut calls = 0;
        let samples = alternate(&mut ['a', 'b'], 2, async |side| {
            calls += 1;
            Ok((*side, calls))
        })
        .await;
        assert_eq!(samples.unwrap(), [[('a', 3), ('a', 5)], [('b', 4), ('b', 6)]]);
    }
}
