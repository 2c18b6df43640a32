//! Looks up the annotations of one Ingress, with the defaults from the controller's `ConfigMap`.

use std::collections::BTreeMap;

use weir_config::Origin;

use super::config_map::{ControllerDefaults, parse_bool};
use crate::ingress::settings::IngressOptions;
use crate::resources::{Name, Objects};

pub(crate) const PREFIX: &str = "nginx.ingress.kubernetes.io/";

/// The annotations of one Ingress, without their prefix and without empty ones.
pub(crate) struct Annotations<'a> {
    pub(super) set_on_ingress: BTreeMap<&'a str, &'a str>,
    /// The controller's defaults; only set for Ingresses that are taken over from ingress-nginx.
    pub(super) defaults: Option<&'a ControllerDefaults>,
    pub(super) origin: &'a Origin,
    pub(super) namespace: &'a str,
    pub(super) cluster_objects: &'a Objects,
}

impl<'a> Annotations<'a> {
    /// Resolves the annotation value `written`, which is `NAME` or `NAMESPACE/NAME`, to the name of a Secret.
    pub(super) fn secret_name(&self, written: &str) -> Result<Name, String> {
        let (namespace, name) = written.split_once('/').unwrap_or((self.namespace, written));
        let may_cross = self.global_setting("allow-cross-namespace-resources");
        if namespace != self.namespace && may_cross.and_then(parse_bool) != Some(true) {
            return Err(format!(
                "Secret `{written}` is in another namespace, which requires `allow-cross-namespace-resources` in the ConfigMap"
            ));
        }
        Ok(Name::new(namespace, name))
    }

    /// The value of `key` in the controller's ConfigMap.
    pub(super) fn global_setting(&self, key: &str) -> Option<&'a str> {
        self.defaults?.get(key)
    }

    /// Returns the value of the annotation `name`, or else the controller's default.
    pub(super) fn get(&self, name: &str) -> Option<&'a str> {
        self.set_on_ingress(name)
            .or_else(|| self.defaults?.annotation_default(name))
    }

    pub(super) fn set_on_ingress(&self, name: &str) -> Option<&'a str> {
        self.set_on_ingress.get(name).copied()
    }

    /// Returns a boolean annotation. As in ingress-nginx, an invalid value counts as absent.
    pub(super) fn parse_bool(&self, name: &str) -> Option<bool> {
        self.set_on_ingress(name)
            .and_then(parse_bool)
            .or_else(|| parse_bool(self.defaults?.annotation_default(name)?))
    }

    /// Returns a numeric annotation. An invalid value is reported and counts as absent.
    pub(super) fn number(&self, name: &str, options: &mut IngressOptions) -> Option<u32> {
        let number = self.get(name)?.parse().ok();
        if number.is_none() {
            let message = format!("`{PREFIX}{name}` is not a whole number; it is ignored");
            options.warnings.push(message);
        }
        number
    }
}

/// The scope that an access control protects in ingress-nginx.
#[derive(Clone, Copy)]
pub(crate) enum AccessScope {
    Ingress,
    /// All Ingresses that share a host with the annotated one.
    Host,
}
