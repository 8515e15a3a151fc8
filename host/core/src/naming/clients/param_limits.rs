//! The limits on the parameters of naming requests.

use crate::base::ids::ServiceKey;
use crate::model::instance::Instance;
use crate::model::name_rules::NameRules;
use crate::model::validate::{self, InvalidParam, MAX_METADATA_LEN};
use crate::naming::registry::quota::Quotas;

/// Limits of naming parameters.
#[derive(Clone, Copy, Debug)]
pub struct ParamLimits {
    /// Whether parameters are validated. Source: Nacos `nacos.core.param.check.enabled`.
    pub check: bool,
    /// Which names are valid.
    pub names: NameRules,
    /// Maximum metadata length in UTF-16 units, which `names` may raise. Source: Nacos
    /// `nacos.naming.service.metadata.length`.
    pub metadata_length: usize,
    /// Limits that apply even without `check`.
    pub quotas: Quotas,
}

impl Default for ParamLimits {
    fn default() -> Self {
        Self {
            check: true,
            names: NameRules::Strict,
            metadata_length: MAX_METADATA_LEN,
            quotas: Quotas::default(),
        }
    }
}

impl ParamLimits {
    /// Returns the limits for requests that read or delete.
    #[must_use]
    pub const fn relaxed(self) -> Self {
        Self { names: NameRules::Relaxed, ..self }
    }

    /// Validates the name of a service.
    ///
    /// # Errors
    /// Returns the first problem.
    pub fn check_service(&self, key: &ServiceKey) -> Result<(), InvalidParam> {
        if !self.check {
            return Ok(());
        }
        validate::namespace(key.namespace())?;
        self.names.check(validate::group, key.group())?;
        self.names.check(validate::service, key.name())
    }

    /// Validates the address, the service cluster and the metadata of an instance.
    ///
    /// # Errors
    /// Returns the first problem.
    pub fn check_instance(&self, instance: &Instance) -> Result<(), InvalidParam> {
        if !self.check {
            return Ok(());
        }
        validate::ip(&instance.ip)?;
        self.names.check(validate::clusters, &instance.cluster)?;
        self.names.metadata(&instance.metadata, self.metadata_length)
    }
}
