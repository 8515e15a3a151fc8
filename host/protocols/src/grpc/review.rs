//! Compares what each connection uses now with what its login allows.
//!
//! An SDK repeats its registrations and subscriptions only when it reconnects, so its recent requests do not
//! show what it would lose then.

use super::GrpcServer;
use super::connection::LoginState;
use arcstr::ArcStr;
use muster_core::ServiceKey;
use muster_core::access::{Action, ConnectionReview, Lockout, ResourceKind, ResourceRef};
use muster_core::config::ConfigKey;
use muster_core::model::fuzzy::FuzzyPattern;
use std::collections::{HashMap, HashSet};

/// Number of connections that are reviewed before other tasks run.
const BATCH_SIZE: usize = 128;

/// What a connection registers, subscribes or listens to.
#[derive(Debug)]
pub enum UsedResource {
    /// A service in which it has instances.
    Registration(ServiceKey),
    /// A service to which it subscribes.
    Subscription(ServiceKey),
    /// A configuration to which it listens.
    Listener(ConfigKey),
    /// A fuzzy watch of services or configurations.
    Watch(ResourceKind, FuzzyPattern),
}

/// The id of a connection, and something that it uses.
pub type ResourceUse = (ArcStr, UsedResource);

impl UsedResource {
    fn access(&self) -> (Action, ResourceRef<'_>) {
        match self {
            Self::Registration(service) => (Action::Write, service.into()),
            Self::Subscription(service) => (Action::Read, service.into()),
            Self::Listener(config) => (Action::Read, config.into()),
            Self::Watch(kind, pattern) => (Action::Read, pattern.resource(*kind)),
        }
    }
}

impl GrpcServer {
    /// Finds the connections that use something which their login does not allow. Returns `None` if their
    /// uses are not known.
    pub async fn review_connections(&self) -> Option<ConnectionReview> {
        let now = self.clock.now();
        let mut review = ConnectionReview::default();
        for batch in self.connections.all().chunks(BATCH_SIZE) {
            let states =
                batch.iter().filter_map(|one| Some((one.id.clone(), (one, one.session.login_state()?))));
            let states: HashMap<_, _> = states.collect();
            if states.is_empty() {
                continue;
            }
            let ids: Vec<_> = states.keys().cloned().collect();
            let mut unchecked = HashSet::new();
            for observer in self.observers() {
                for (id, used) in observer.uses(&ids).await? {
                    let Some((connection, state)) = states.get(&id) else { continue };
                    let (action, resource) = used.access();
                    let lockout = match state {
                        LoginState::Valid(principal) => principal.lockout(action, &resource),
                        LoginState::Ended(user) => Some(Lockout::LoginEnded(user.clone())),
                        LoginState::Unknown => {
                            unchecked.insert(id);
                            None
                        }
                    };
                    if let Some(lockout) = lockout {
                        let address = connection.session.listed_address();
                        review.lockouts.insert(now, address, connection.agent(), &lockout);
                    }
                }
            }
            review.unchecked += unchecked.len();
            tokio::task::yield_now().await;
        }
        Some(review)
    }
}
