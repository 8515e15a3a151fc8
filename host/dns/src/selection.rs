//! The instances that a name stands for, and their records.

use crate::records::{self, A, AAAA, Content, Host, Record, SERVICE};
use muster_core::Listed;
use std::sync::OnceLock;

/// The instances to serve for a name.
#[derive(Debug, Default)]
pub struct Selection {
    pub(crate) instances: Vec<Listed>,
    /// The records of the types A, AAAA and SRV.
    fixed: [OnceLock<Option<Vec<Record<'static>>>>; 3],
}

impl Selection {
    /// Returns the normalized records of a type, unless a host has a name, whose addresses may change.
    pub(crate) fn fixed_records(&self, record_type: u16) -> Option<&[Record<'static>]> {
        let slot = [A, AAAA, SERVICE].iter().position(|one| *one == record_type)?;
        let build = || {
            let mut records = Vec::new();
            for instance in &self.instances {
                let content = match Host::of(instance) {
                    Some(Host::Name(_)) => return None,
                    Some(Host::Address(ip)) if record_type == SERVICE => {
                        Content::Service(Host::Address(ip), instance.port)
                    }
                    Some(Host::Address(ip)) if records::record_type_of(ip) == record_type => {
                        Content::Address(ip)
                    }
                    Some(Host::Address(_)) | None => continue,
                };
                records.push(Record::new(content, instance.weight));
            }
            records::normalize(&mut records);
            Some(records)
        };
        self.fixed[slot].get_or_init(build).as_deref()
    }
}

impl From<Vec<Listed>> for Selection {
    fn from(instances: Vec<Listed>) -> Self {
        Self { instances, ..Self::default() }
    }
}
