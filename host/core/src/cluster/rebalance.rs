//! Plans how to spread client connections evenly over the members.

use std::cmp::Reverse;

/// Connections to move from one member to another. Members are indices into the counts given to [`plan`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The member that has too many.
    pub from: usize,
    /// The member that has too few.
    pub to: usize,
    /// The number of connections.
    pub count: usize,
}

/// Returns the fewest moves after which the `counts` differ by at most one.
///
/// The plan is empty if every count is within `tolerance` of the average, where 0.1 means 10 %.
pub fn plan(counts: &[usize], tolerance: f64) -> Vec<Transfer> {
    let total = counts.iter().sum::<usize>();
    let members = counts.len().max(1);
    let average = total as f64 / members as f64;
    if counts.iter().all(|count| (*count as f64 - average).abs() <= average * tolerance) {
        return Vec::new();
    }
    let mut busiest_first: Vec<(usize, usize)> = counts.iter().copied().enumerate().collect();
    busiest_first.sort_by_key(|(_, count)| Reverse(*count));
    let mut surpluses = Vec::new();
    let mut deficits = Vec::new();
    for (rank, (member, count)) in busiest_first.into_iter().enumerate() {
        // The busiest members keep the remainder of the division.
        let target = total / members + usize::from(rank < total % members);
        surpluses.push((member, count.saturating_sub(target)));
        deficits.push((member, target.saturating_sub(count)));
    }
    let mut transfers = Vec::new();
    for (from, mut surplus) in surpluses {
        for (to, deficit) in &mut deficits {
            let count = surplus.min(*deficit);
            if count > 0 {
                transfers.push(Transfer { from, to: *to, count });
                surplus -= count;
                *deficit -= count;
            }
        }
    }
    transfers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_move_from_the_busy_member_to_the_others() {
        let expected = [Transfer { from: 1, to: 0, count: 2 }, Transfer { from: 1, to: 2, count: 2 }];
        assert_eq!(plan(&[0, 6, 0], 0.1), expected);
    }

    #[test]
    fn counts_within_the_tolerance_need_no_transfers() {
        for counts in [&[][..], &[7], &[0, 0], &[1, 0, 0], &[109, 100, 91]] {
            assert_eq!(plan(counts, 0.1), [], "{counts:?}");
        }
        assert_eq!(plan(&[109, 100, 91], 0.05), [Transfer { from: 0, to: 2, count: 9 }]);
    }

    #[test]
    fn plan_balances_any_counts_and_no_member_both_sends_and_receives() {
        for digits in 0..10_000 {
            let mut counts = [1, 10, 100, 1_000].map(|divisor| digits / divisor % 10);
            let transfers = plan(&counts, 0.0);
            for transfer in &transfers {
                assert!(transfers.iter().all(|other| other.to != transfer.from), "{digits}: {transfers:?}");
                counts[transfer.from] -= transfer.count;
                counts[transfer.to] += transfer.count;
            }
            counts.sort_unstable();
            assert!(counts[3] - counts[0] <= 1, "{digits}: {counts:?}");
        }
    }
}
