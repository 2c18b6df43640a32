//! Selects the `IngressClass`es that Weir manages, and determines which controller Weir emulates for each.

use std::collections::BTreeMap;

use crate::options::Options;
use crate::resources::spec::ingress::IngressClassSpec;
use crate::resources::{Kind, Objects};

/// The Ingress controllers that Weir can replace, as pairs of default class name and controller name. The class name is
/// recognized even if no IngressClass has that name.
pub(crate) const REPLACEABLE_CONTROLLERS: [(&str, &str); 2] = [
    ("kong", "ingress-controllers.konghq.com/kong"),
    ("nginx", "k8s.io/ingress-nginx"),
];

/// The annotation that marks the default IngressClass.
pub(crate) const DEFAULT_CLASS_ANNOTATION: &str = "ingressclass.kubernetes.io/is-default-class";

/// The IngressClasses that Weir manages, each with the controller that Weir emulates for it.
pub(crate) struct ManagedIngressClasses {
    controller_by_class: BTreeMap<String, &'static str>,
    /// The controller for Ingresses without a class.
    default_controller: Option<&'static str>,
}

impl ManagedIngressClasses {
    pub(crate) fn read(objects: &Objects, options: &Options, notes: &mut Vec<String>) -> Self {
        let mut others = REPLACEABLE_CONTROLLERS.to_vec();
        others.retain(|(name, _)| options.take_over.contains(*name));
        let by_name = others.iter().map(|(name, _)| ((*name).to_owned(), *name));
        let mut by_name: BTreeMap<_, _> = by_name.collect();
        let known = others.into_iter().chain([("weir", &*options.controller)]);
        let known: Vec<_> = known.collect();
        let mut default = None;
        for class in objects.parse_all::<IngressClassSpec>(Kind::IngressClass, notes) {
            let mut candidates = known.iter();
            match candidates.find(|(_, controller)| *controller == class.spec.controller) {
                Some((name, _)) => {
                    by_name.insert(class.name.name.clone(), name);
                    let is_default = class.metadata.annotations.get(DEFAULT_CLASS_ANNOTATION);
                    default = default.or(is_default.filter(|value| *value == "true").map(|_| *name));
                }
                // A class with this name belongs to an unrelated controller.
                None => drop(by_name.remove(&class.name.name)),
            }
        }
        Self {
            controller_by_class: by_name,
            default_controller: default,
        }
    }

    /// Returns the controller that Weir emulates for `class`, or `None` if Weir does not manage the class.
    pub(crate) fn emulated_controller(&self, class: Option<&str>) -> Option<&'static str> {
        class.map_or(self.default_controller, |class| {
            self.controller_by_class.get(class).copied()
        })
    }
}
