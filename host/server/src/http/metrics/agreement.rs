//! Metrics of the comparison between members.

use super::all;
use super::text::Scrape;
use muster_core::cluster::agreement::{Comparison, Topic};

pub(super) fn write(scrape: &mut Scrape, comparison: &Comparison) {
    let mut differences = scrape.metric(&all::MEMBER_DIFFERENCES);
    for &topic in Topic::ALL {
        let count = comparison.differences.iter().filter(|difference| difference.topic == topic).count();
        differences.add(&[topic.as_str()], count);
    }
    let mut offsets = scrape.metric(&all::MEMBER_CLOCK_OFFSET);
    for (member, millis) in &comparison.clock_offsets {
        offsets.add(&[member], *millis as f64 / 1_000.0);
    }
}
