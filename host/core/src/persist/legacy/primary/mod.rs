//! The recorded primary of 0.9.0, whose rules know only roles: the effect of
//! [`Command::Primary`](crate::persist::Command::Primary), and the conversion of its row.

mod conversion;
mod rules;
mod server;
#[cfg(test)]
mod tests;

pub use rules::{PrimaryOp, PrimaryRecord, RoleReport};
pub use server::{PrimaryClaim, ServerObservation, ServerRecord};

use crate::base::ids::ServiceKey;
use crate::base::time::Millis;
use crate::persist::primary::{self, Applied, ListedServer};
use crate::persist::{Reply, Rows, StoredRecord};
use crate::verdicts::facts;

pub(in crate::persist) fn run<R: Rows>(
    rows: &R,
    service: &ServiceKey,
    op: &PrimaryOp,
    at: Millis,
) -> Result<Applied, R::Error> {
    use PrimaryOp::{Choose, Report, Start};
    let stored = primary::stored_record(rows, service)?;
    let record = match (op, stored.clone()) {
        (Start { passing }, None)
            if facts::declares_single_primary(&primary::stored_service(rows, service)?.metadata) =>
        {
            let listed = primary::listed_servers(rows, service, passing)?;
            PrimaryRecord::new(at, &Vec::from_iter(listed.into_iter().map(observed)))
        }
        (Report(reports), Some(StoredRecord::V1(mut record))) => {
            reports.iter().for_each(|report| record.report(report, at));
            record
        }
        (Choose(server), Some(StoredRecord::V1(mut record))) => match record.choose(server, at) {
            Ok(()) => record,
            Err(_) => return Ok((Reply::Conflict, Vec::new())),
        },
        (Choose(server), _) => {
            return primary::run(rows, service, &crate::primary::PrimaryOp::Choose(server.clone()), at);
        }
        // The next probe repeats a report that has crossed the conversion.
        (Start { .. } | Report(_), _) => return Ok((Reply::Done, Vec::new())),
    };
    Ok(primary::replace(service, stored.as_ref(), Some(StoredRecord::V1(record))))
}

fn observed(server: ListedServer) -> (String, ServerObservation, bool) {
    let ListedServer { id, role, is_passing, is_stale, is_enabled, had_writers } = server;
    (id, ServerObservation { role, is_passing, is_stale, is_enabled }, had_writers)
}
