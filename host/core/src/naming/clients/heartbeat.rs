//! Heartbeats of ephemeral HTTP instances.

use crate::base::ids::{ClientId, ServiceKey};
use crate::base::time::Millis;
use crate::model::instance::Instance;
use crate::naming::distro::WriteOrigin;
use crate::naming::{Naming, RegisterError};

/// A heartbeat of an ephemeral HTTP instance.
#[derive(Clone, Debug)]
pub struct Heartbeat {
    /// IP address of the instance.
    pub ip: String,
    /// Port of the instance.
    pub port: u16,
    /// The instance to register if it is unknown; `None` in a light heartbeat.
    pub instance: Option<Instance>,
}

/// The response to a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeartbeatReply {
    /// If `false`, the client must register again.
    pub known: bool,
    /// Time until the next heartbeat.
    pub interval: Millis,
}

impl Naming {
    /// Renews an instance and marks it healthy, or registers it from a full heartbeat.
    ///
    /// # Errors
    /// Returns a [`RegisterError`] if that registration is rejected.
    pub fn beat(
        &mut self,
        now: Millis,
        service: &ServiceKey,
        beat: Heartbeat,
    ) -> Result<HeartbeatReply, RegisterError> {
        self.beat_from(now, None, service, beat)
    }

    /// Handles a heartbeat like [`Naming::beat`], within the quotas of the `address` that it came from.
    ///
    /// # Errors
    /// As [`Naming::beat`].
    pub fn beat_from(
        &mut self,
        now: Millis,
        address: Option<&str>,
        service: &ServiceKey,
        beat: Heartbeat,
    ) -> Result<HeartbeatReply, RegisterError> {
        let client = ClientId::address(&beat.ip, beat.port, true);
        let default = Millis(self.switches.client_beat_interval);
        let Some(publication) = self.registry.publication(&client, service) else {
            let Some(instance) = beat.instance else {
                return Ok(HeartbeatReply { known: false, interval: default });
            };
            let interval = custom_beat_interval(&instance).unwrap_or(default);
            self.register_from(now, address, &client, service, vec![instance])?;
            return Ok(HeartbeatReply { known: true, interval });
        };
        let interval = publication.instances.first().and_then(|i| custom_beat_interval(i)).unwrap_or(default);
        publication.touch(now, interval);
        if publication.all_have_health(true) {
            let heartbeat_state = publication.heartbeat_state();
            self.forward_heartbeat(now, &client, service);
            self.expect_beat_with(now, &client, service, heartbeat_state);
        } else {
            self.registry.set_health(&client, service, true);
            self.mark_changed(service);
            self.record_write(now, &client, service, WriteOrigin::Node);
            self.expect_beat(now, &client, service);
        }
        self.touch_client(now, &client);
        self.repeats.end(&client, service);
        Ok(HeartbeatReply { known: true, interval })
    }
}

fn custom_beat_interval(instance: &Instance) -> Option<Millis> {
    crate::model::instance::timing(&instance.metadata, crate::model::instance::KEY_BEAT_INTERVAL)
}
