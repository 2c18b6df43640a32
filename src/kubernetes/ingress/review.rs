//! Facts about each Ingress that only `weir check --manifests` needs.

use std::collections::BTreeMap;

use super::differences;
use super::hosts::Hosts;
use super::ingresses::Ingresses;
use crate::options::Options;
use crate::report::Diagnostics;
use crate::resources::{Name, Objects};

/// The facts that `weir check` reports about an Ingress of one of Weir's classes.
pub(crate) struct IngressReview {
    pub(crate) is_nginx_class: bool,
    /// Whether the Ingress has paths or a default backend, and is not a canary.
    pub(crate) should_produce_routes: bool,
    /// A message for each path on which another Ingress takes precedence.
    pub(crate) shadowed_paths: Vec<String>,
    /// Descriptions of minor differences from the behavior of ingress-nginx.
    pub(crate) nginx_differences: Vec<&'static str>,
}

/// Reviews the Ingresses of Weir's classes.
pub(crate) fn review_ingresses<'o>(
    objects: &'o Objects,
    options: &Options,
) -> BTreeMap<&'o Name, IngressReview> {
    let ingresses = Ingresses::read(objects, options, &mut Diagnostics::default(), &mut Vec::new());
    let hosts = Hosts::new(&ingresses.all, &ingresses.tenancy);
    let mut reviews = BTreeMap::new();
    for ingress in &ingresses.all {
        let (spec, is_main) = (&ingress.object.spec, ingress.options.canary.is_none());
        let has_paths = spec.rules.iter().any(|rule| !rule.http.paths.is_empty());
        let mut review = IngressReview {
            is_nginx_class: ingress.options.is_nginx_class,
            should_produce_routes: is_main && (has_paths || spec.default_backend.is_some()),
            shadowed_paths: Vec::new(),
            nginx_differences: Vec::new(),
        };
        if is_main && review.is_nginx_class {
            let (paths, shadowed) = ingress.served_paths(&hosts);
            review.nginx_differences = differences::differences_for_ingress(ingress, &paths, options);
            review.shadowed_paths = shadowed;
        }
        reviews.insert(ingress.object.name, review);
    }
    reviews
}
