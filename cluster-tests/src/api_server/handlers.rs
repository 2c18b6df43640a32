//! Serves discovery, list, watch and write requests.

use bytes::Bytes;
use futures_util::stream;
use http::header::{ACCEPT, AUTHORIZATION, RETRY_AFTER};
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt as _, StreamBody};
use hyper::body::{Frame, Incoming};
use serde_json::{Value, json};

use super::resource::Name;
use crate::api_server::responses::{
    ApiResponse, json_response, matches_selectors, object_or_metadata, status_response, text_response,
};
use crate::api_server::store::{ApiCall, Fault};
use crate::api_server::watch::Watch;
use crate::api_server::{Server, resource};

impl Server {
    pub(super) async fn handle(&self, request: Request<Incoming>) -> ApiResponse {
        let (parts, body) = request.into_parts();
        let body = body
            .collect()
            .await
            .map(|body| body.to_bytes())
            .unwrap_or_default();
        let segments: Vec<&str> = parts.uri.path().split('/').skip(1).collect();
        let (group_version, rest) = match segments[..] {
            ["apis"] => return self.list_groups(),
            ["apis", group, version] => return self.list_resources(&format!("{group}/{version}")),
            ["apis", group, version, ref rest @ ..] => (format!("{group}/{version}"), rest),
            ["api", version, ref rest @ ..] => (version.to_owned(), rest),
            _ => return status_response(StatusCode::NOT_FOUND),
        };
        let (namespace, rest) = match rest {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (*namespace, rest),
            rest => ("", rest),
        };
        let query = parts.uri.query().unwrap_or_default();
        let call = ApiCall {
            method: parts.method.clone(),
            is_metadata_only: parts
                .headers
                .get(ACCEPT)
                .is_some_and(|value| value.to_str().unwrap().contains("as=PartialObjectMetadata")),
            resource_plural: rest[0].to_owned(),
            name: rest.get(1).map(|name| Name::new(namespace, *name)),
            query: form_urlencoded::parse(query.as_bytes()).into_owned().collect(),
            authorization: parts
                .headers
                .get(AUTHORIZATION)
                .map(|value| value.to_str().unwrap().to_owned()),
        };
        let plural = call.resource_plural.clone();
        let fault = {
            let mut store = self.store();
            store.recorded_calls.push(call.clone());
            let fault = store.faults.get(&plural).copied();
            if matches!(
                fault,
                Some(Fault::Status(_) | Fault::Throttled | Fault::CrdNotInstalled | Fault::Forbidden)
            ) {
                store.record_fault(&plural);
            }
            fault
        };
        match fault {
            Some(Fault::Status(failure)) => return status_response(StatusCode::from_u16(failure).unwrap()),
            Some(Fault::Throttled) => {
                let mut response = status_response(StatusCode::TOO_MANY_REQUESTS);
                response.headers_mut().insert(RETRY_AFTER, "1".parse().unwrap());
                return response;
            }
            Some(Fault::SlowWrites(delay)) if call.method != Method::GET => tokio::time::sleep(delay).await,
            Some(Fault::Forbidden) => return status_response(StatusCode::FORBIDDEN),
            Some(Fault::CrdNotInstalled) => {
                return text_response(StatusCode::NOT_FOUND, "404 page not found\n");
            }
            _ => {}
        }
        let response = match (&parts.method, &call.name) {
            (&Method::GET, None) if call.query.contains_key("watch") => self.watch(&call, namespace),
            (&Method::GET, None) => self.list(&call, namespace, &group_version),
            _ => self.handle_object(&call, rest.get(2).copied(), &body, namespace),
        };
        self.notify_watches();
        response
    }

    fn list_groups(&self) -> ApiResponse {
        let served = self.served_resources();
        let groups = served.iter().filter_map(|(group_version, _)| {
            let (group, _) = group_version.split_once('/')?;
            Some(json!({"name": group, "versions": [{"groupVersion": group_version, "version": "v1"}]}))
        });
        json_response(
            StatusCode::OK,
            &json!({"kind": "APIGroupList", "groups": groups.collect::<Vec<_>>()}),
        )
    }

    fn list_resources(&self, group_version: &str) -> ApiResponse {
        let served = self.served_resources();
        let resources = served.iter().filter(|(of, _)| of == group_version);
        let resources: Vec<_> = resources.map(|(_, plural)| json!({"name": plural})).collect();
        if resources.is_empty() {
            return text_response(StatusCode::NOT_FOUND, "404 page not found\n");
        }
        json_response(
            StatusCode::OK,
            &json!({"kind": "APIResourceList", "resources": resources}),
        )
    }

    /// Returns the group version and the plural name of each installed resource.
    fn served_resources(&self) -> Vec<(String, &'static str)> {
        let store = self.store();
        let resources = resource::RESOURCES.into_iter();
        let known = resources.filter(|resource| {
            !matches!(
                store.faults.get(resource.plural),
                Some(Fault::CrdNotInstalled | Fault::Forbidden)
            )
        });
        known
            .map(|resource| {
                (
                    format!("{}/{}", resource.group, resource.version),
                    resource.plural,
                )
            })
            .collect()
    }

    fn list(&self, call: &ApiCall, namespace: &str, group_version: &str) -> ApiResponse {
        let mut store = self.store();
        let (revision, mut rest) = match call.query.get("continue") {
            Some(_) if store.faults.get(&call.resource_plural) == Some(&Fault::ExpiredContinueToken) => {
                store.record_fault(&call.resource_plural);
                return status_response(StatusCode::GONE);
            }
            Some(token) => store
                .pages_by_continue_token
                .remove(token)
                .expect("each page is asked for once"),
            None => {
                let objects = store.objects.iter();
                let objects = objects.filter(|((plural, _), object)| {
                    *plural == call.resource_plural && matches_selectors(call, namespace, object)
                });
                let objects = objects.map(|(_, object)| {
                    let mut object = object_or_metadata(call, object);
                    // Lists of built-in resources omit `kind` and `apiVersion` from their items.
                    if !group_version.contains("gateway") {
                        let object = object.as_object_mut().unwrap();
                        object.retain(|key, _| !matches!(key.as_str(), "kind" | "apiVersion"));
                    }
                    object
                });
                (store.revision, objects.collect())
            }
        };
        let limit = call
            .query
            .get("limit")
            .map_or(usize::MAX, |limit| limit.parse().unwrap());
        let next = rest.split_off(limit.min(rest.len()));
        let mut metadata = json!({"resourceVersion": revision.to_string()});
        if !next.is_empty() {
            let token = format!("page {}", store.recorded_calls.len());
            metadata["continue"] = json!(token);
            store.pages_by_continue_token.insert(token, (revision, next));
        }
        json_response(
            StatusCode::OK,
            &json!({"kind": "List", "metadata": metadata, "items": rest}),
        )
    }

    fn watch(&self, call: &ApiCall, namespace: &str) -> ApiResponse {
        let watch = Watch {
            server: self.clone(),
            call: call.clone(),
            namespace: namespace.to_owned(),
            sent_revision: call.query["resourceVersion"].parse().unwrap(),
            scanned_revision: 0,
            revisions: self.state.revision.subscribe(),
            pending_end_or_error: None,
        };
        let lines = stream::unfold(watch, |mut watch| async {
            let frame = watch.next().await?;
            Some((frame.map(Frame::data), watch))
        });
        Response::new(StreamBody::new(lines).boxed_unsync())
    }

    fn handle_object(
        &self,
        call: &ApiCall,
        subresource: Option<&str>,
        body: &Bytes,
        namespace: &str,
    ) -> ApiResponse {
        let plural = &call.resource_plural;
        let mut store = self.store();
        if let Some(failure) = store.write_fault_status.filter(|_| plural == "httproutes") {
            return status_response(StatusCode::from_u16(failure).unwrap());
        }
        let mut submitted: Value = serde_json::from_slice(body).unwrap_or_default();
        let Some(name) = &call.name else {
            let name = Name::new(namespace, submitted["metadata"]["name"].as_str().unwrap());
            if store.objects.contains_key(&(plural.clone(), name.clone())) {
                return status_response(StatusCode::CONFLICT);
            }
            return json_response(
                StatusCode::CREATED,
                &store.write("ADDED", plural, &name, submitted),
            );
        };
        let stored = store.objects.get(&(plural.clone(), name.clone())).cloned();
        let Some(mut stored) = stored else {
            // Server-side apply creates a missing object.
            if call.method != Method::PATCH || subresource.is_some() {
                return status_response(StatusCode::NOT_FOUND);
            }
            submitted["metadata"]["uid"] = json!(format!("uid {}", store.revision));
            return json_response(
                StatusCode::CREATED,
                &store.write("ADDED", plural, name, submitted),
            );
        };
        let version = stored["metadata"]["resourceVersion"].clone();
        match (&call.method, subresource) {
            (&Method::GET, _) => return json_response(StatusCode::OK, &stored),
            (&Method::DELETE, _) => {
                let wanted = &submitted["preconditions"]["resourceVersion"];
                if !wanted.is_null() && *wanted != version {
                    return status_response(StatusCode::CONFLICT);
                }
                return json_response(StatusCode::OK, &store.write("DELETED", plural, name, stored));
            }
            (&Method::PUT, _) => stored = submitted,
            (&Method::PATCH, Some("status")) => {
                if store.faults.get(plural) == Some(&Fault::StatusConflict) {
                    store.faults.remove(plural);
                    store.record_fault(plural);
                    let mut changed = stored.clone();
                    changed["spec"]["overtaken"] = json!(true);
                    store.write("MODIFIED", plural, name, changed);
                    return status_response(StatusCode::CONFLICT);
                }
                let mut patched = stored.clone();
                json_patch::patch(
                    &mut patched,
                    &serde_json::from_value::<json_patch::Patch>(submitted).unwrap(),
                )
                .unwrap();
                stored["status"] = patched["status"].take();
                stored["metadata"]["resourceVersion"] = patched["metadata"]["resourceVersion"].take();
            }
            (&Method::PATCH, None) => json_patch::merge(&mut stored, &submitted),
            _ => return status_response(StatusCode::METHOD_NOT_ALLOWED),
        }
        if stored["metadata"]["resourceVersion"] != version {
            return status_response(StatusCode::CONFLICT);
        }
        json_response(StatusCode::OK, &store.write("MODIFIED", plural, name, stored))
    }
}
