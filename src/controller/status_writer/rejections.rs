//! Turns a write that the API server has rejected into Events on the objects that caused it. It does no I/O.

use weir_kubernetes::{Event, Kind, Name, Objects, Translation};

use super::diff::Write;
use crate::client::{ErrorKind, RequestError};

/// Returns the Events for the `failure` of `write`. There are none if a retry or a newer version of the object can resolve it.
pub(super) fn rejection_events(
    write: &Write,
    failure: &RequestError,
    desired: &Translation,
    objects: &Objects,
) -> Vec<Event> {
    if !matches!(failure.kind(), ErrorKind::Forbidden | ErrorKind::Rejected) {
        return Vec::new();
    }
    let (kind, name) = write.target();
    let ingresses = || desired.ingresses.iter().map(|name| (Kind::Ingress, name.clone()));
    let (action, causes): (_, Vec<(Kind, Name)>) = match write {
        Write::Event(_) => return Vec::new(),
        Write::Status(_) => ("update the status".to_owned(), vec![(kind, name.clone())]),
        Write::DeleteService { .. } => (
            "delete this unused Service".to_owned(),
            vec![(kind, name.clone())],
        ),
        Write::ApplyService { .. } => {
            let gateway = write
                .gateway(objects)
                .map(|gateway| vec![(Kind::Gateway, gateway)]);
            (
                format!("apply the Service `{name}`"),
                gateway.unwrap_or_else(|| ingresses().collect()),
            )
        }
    };
    let event = |(kind, name): (Kind, Name)| {
        let object = objects.get(kind, &name)?.to_value();
        Some(Event {
            kind,
            name,
            uid: object["metadata"]["uid"].as_str().unwrap_or_default().to_owned(),
            reason: "WriteRejected".to_owned(),
            message: format!("failed to {action}: {failure}"),
        })
    };
    causes.into_iter().filter_map(event).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Returns the Events for an answer with `code` to the Service of `gateway`.
    fn events_for(gateway: &str, code: u16) -> Vec<String> {
        let (web, site) = (Name::new("infra", "web"), Name::new("shop", "site"));
        let mut objects = Objects::default();
        objects.insert(Kind::Gateway, web, json!({"metadata": {"uid": "1"}}).into());
        objects.insert(
            Kind::Ingress,
            site.clone(),
            json!({"metadata": {"uid": "2"}}).into(),
        );
        let desired = Translation {
            ingresses: vec![site],
            ..Translation::default()
        };
        let write = Write::ApplyService {
            name: Name::new("weir", "a"),
            service: json!({"metadata": {"annotations": {"weir-gateway.github.io/gateway": gateway}}}),
            base_version: None,
        };
        let failure = RequestError::Rejected {
            code,
            message: "no".to_owned(),
            retry_after: None,
        };
        let events = rejection_events(&write, &failure, &desired, &objects).into_iter();
        events
            .map(|one| format!("{} {}: {}", one.name, one.uid, one.message))
            .collect()
    }

    #[test]
    fn a_rejected_service_shows_on_its_gateway_or_on_the_ingresses() {
        for (gateway, cause, code) in [
            ("infra/web", "infra/web 1", 403),
            ("weir/ingress_", "shop/site 2", 422),
        ] {
            let expected =
                format!("{cause}: failed to apply the Service `weir/a`: API server returned {code}: no");
            assert_eq!(events_for(gateway, code), [expected]);
        }
    }

    #[test]
    fn a_conflict_or_an_outage_is_no_event() {
        for code in [401, 404, 409, 429, 500, 504] {
            assert_eq!(events_for("infra/web", code), [""; 0], "{code}");
        }
    }
}
