//! Receives the configuration from an xDS server: ADS, state of the world.
//!
//! Field numbers are those of Envoy's `discovery.proto` and of `rls_conf.proto` in envoyproxy/ratelimit.

use std::error::Error;
use std::time::Duration;

use bytes::Bytes;
use http::uri::PathAndQuery;
use prost::Message;
use tokio::sync::mpsc;
use tonic::codegen::tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataMap;
use weir_config::{ConfigError, Origin};
use weir_io::connector::Connector;
use weir_telemetry::problem::ServiceProblem as Problem;

use super::loader::{DescriptorTreeLoader, LoadOptions, RawDescriptor, RawLimit, config_error};
use crate::descriptors::tree::{Descriptor, LimitPolicy};
use crate::protocol::protobuf::{BytesCodec, Struct};
use crate::protocol::unit::Unit;
use crate::server::tls;
use crate::standalone::environment::XdsSettings;
use crate::standalone::state::{Standalone, run_blocking};
use crate::standalone::{ConfigUpdate, grpc_client};

const ADS_METHOD_PATH: &str =
    "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
const TYPE_URL: &str = "type.googleapis.com/ratelimit.config.ratelimit.v3.RateLimitConfig";
/// The maximum size of an xDS response. envoyproxy/ratelimit accepts 4 MiB by default.
const RESPONSE_BYTES_MAX: usize = 256 << 20;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The initial and maximum delay before reconnecting. Both are short, because a new replica enforces no limits until it
/// receives its configuration.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(3));
/// The delay before sending a repeated NACK. It prevents a busy loop, because go-control-plane answers a NACK by resending the
/// same response at once.
const REPEATED_NACK_DELAY: Duration = Duration::from_secs(1);

#[derive(Message)]
struct DiscoveryRequest {
    #[prost(string, tag = "1")]
    version_info: String,
    #[prost(message, optional, tag = "2")]
    node: Option<Node>,
    #[prost(string, tag = "4")]
    type_url: String,
    #[prost(string, tag = "5")]
    response_nonce: String,
    #[prost(message, optional, tag = "6")]
    error_detail: Option<ErrorDetail>,
}

#[derive(Message)]
struct Node {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(message, optional, tag = "3")]
    metadata: Option<Struct>,
}

/// `google.rpc.Status`.
#[derive(Message)]
struct ErrorDetail {
    #[prost(int32, tag = "1")]
    code: i32,
    #[prost(string, tag = "2")]
    message: String,
}

#[derive(Message)]
struct DiscoveryResponse {
    #[prost(string, tag = "1")]
    version_info: String,
    #[prost(message, repeated, tag = "2")]
    resources: Vec<Any>,
    #[prost(string, tag = "4")]
    type_url: String,
    #[prost(string, tag = "5")]
    nonce: String,
}

#[derive(Clone, Message)]
struct Any {
    #[prost(string, tag = "1")]
    type_url: String,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

#[derive(Message)]
struct RateLimitConfig {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(string, tag = "2")]
    domain: String,
    #[prost(bytes = "bytes", repeated, tag = "3")]
    descriptors: Vec<Bytes>,
}

#[derive(Message)]
struct RateLimitDescriptor {
    #[prost(string, tag = "1")]
    key: String,
    #[prost(string, tag = "2")]
    value: String,
    #[prost(message, optional, tag = "3")]
    rate_limit: Option<RateLimitPolicy>,
    /// The encoded child descriptors. They are decoded separately, because prost decodes at most 100 levels of nested messages.
    #[prost(bytes = "bytes", repeated, tag = "4")]
    descriptors: Vec<Bytes>,
    #[prost(bool, tag = "5")]
    shadow_mode: bool,
    #[prost(bool, tag = "6")]
    detailed_metric: bool,
    #[prost(bool, tag = "7")]
    quota_mode: bool,
    #[prost(message, optional, tag = "8")]
    metadata: Option<Struct>,
}

#[derive(Message)]
struct RateLimitPolicy {
    #[prost(int32, tag = "1")]
    unit: i32,
    #[prost(uint32, tag = "2")]
    requests_per_unit: u32,
    #[prost(bool, tag = "3")]
    unlimited: bool,
    #[prost(string, tag = "4")]
    name: String,
    #[prost(message, repeated, tag = "5")]
    replaces: Vec<RateLimitReplace>,
}

#[derive(Message)]
struct RateLimitReplace {
    #[prost(string, tag = "1")]
    name: String,
}

/// Sends every configuration of the server to `updates`, and reconnects whenever the stream ends.
pub(crate) async fn watch(service: &Standalone, xds: &XdsSettings, updates: mpsc::Sender<ConfigUpdate>) {
    let mut backoff = BACKOFF.0;
    loop {
        let reason = match subscribe(service, xds, &updates, &mut backoff).await {
            Ok(()) => "the server closed the stream".to_owned(),
            Err(error) => error.to_string(),
        };
        // Do not report the first disconnect, because servers also end healthy streams at a maximum connection age.
        if backoff > BACKOFF.0 {
            let details = match &xds.unix_socket_path {
                Some(path) => format!("{}: {reason}", path.display()),
                None => format!("{}: {reason}", xds.server),
            };
            service.problems.set(Problem::XdsDisconnected, Some(details));
        }
        tokio::time::sleep(backoff.mul_f64(rand::random_range(0.5..1.0))).await;
        backoff = (2 * backoff).min(BACKOFF.1);
    }
}

/// Runs one xDS stream until it ends. The first request has no version, because a restarted server reuses its version numbers.
async fn subscribe(
    service: &Standalone,
    xds: &XdsSettings,
    updates: &mpsc::Sender<ConfigUpdate>,
    backoff: &mut Duration,
) -> Result<(), Box<dyn Error + Send + Sync>> {
    let tls = match xds.tls.clone() {
        Some(files) => Some(run_blocking(move || tls::load_client_config(&files)).await?),
        None => None,
    };
    let name = xds.tls.as_ref().and_then(|tls| tls.server_name.as_deref());
    let tls = tls.map(|config| (config, name.unwrap_or(&xds.server.host)));
    let connecting = async {
        if let Some(path) = &xds.unix_socket_path {
            return grpc_client::handshake(tokio::net::UnixStream::connect(path).await?, &xds.server, tls)
                .await;
        }
        // gRPC libraries apply HTTPS_PROXY to plaintext connections too.
        let (host, port) = xds.server.as_tuple();
        let socket = Connector::new(&[]).connect_tunneled(host, port).await?;
        grpc_client::connect(socket, &xds.server, tls).await
    };
    let client = tokio::time::timeout(CONNECT_TIMEOUT, connecting).await??;
    let mut client = client.max_decoding_message_size(RESPONSE_BYTES_MAX);

    let mut request = first_request(xds);
    let (requests, stream) = mpsc::channel(1);
    requests.send(Bytes::from(request.encode_to_vec())).await?;
    let mut call = tonic::Request::new(ReceiverStream::new(stream));
    *call.metadata_mut() = MetadataMap::from_headers(xds.headers.clone());
    let path = PathAndQuery::from_static(ADS_METHOD_PATH);
    let mut responses = client.streaming(call, path, BytesCodec).await?.into_inner();

    let mut rejected = None;
    while let Some(message) = responses.message().await? {
        let response = DiscoveryResponse::decode(message)?;
        if response.type_url != TYPE_URL {
            continue;
        }
        *backoff = BACKOFF.0;
        service.problems.set(Problem::XdsDisconnected, None);
        let options = service.environment.load_options;
        let update = run_blocking(move || load_resources(response.resources, options)).await;
        let error = update.as_ref().err().map(ToString::to_string);
        let rejection = error.clone().map(|error| (response.version_info.clone(), error));
        if rejection.is_some() && rejection == rejected {
            tokio::time::sleep(REPEATED_NACK_DELAY).await;
        } else {
            updates.send(update).await?;
        }
        rejected = rejection;
        if error.is_none() {
            request.version_info = response.version_info;
        }
        request.response_nonce = response.nonce;
        request.error_detail = error.map(|message| ErrorDetail {
            code: tonic::Code::InvalidArgument.into(),
            message,
        });
        requests.send(request.encode_to_vec().into()).await?;
    }
    Ok(())
}

fn first_request(xds: &XdsSettings) -> DiscoveryRequest {
    let metadata = xds.node_metadata.iter();
    let metadata = metadata.map(|(key, value)| (key.clone(), value.as_str().into()));
    DiscoveryRequest {
        node: Some(Node {
            id: xds.node_id.clone(),
            metadata: Some(Struct::from_json(&metadata.collect())),
        }),
        type_url: TYPE_URL.to_owned(),
        ..DiscoveryRequest::default()
    }
}

fn load_resources(resources: Vec<Any>, options: LoadOptions) -> ConfigUpdate {
    let mut loader = DescriptorTreeLoader::new(options);
    for Any { type_url, value } in resources {
        if type_url != TYPE_URL {
            return Err(resource_error(format!("unexpected type `{type_url}`")));
        }
        load_resource(&mut loader, value)?;
    }
    Ok(loader.finish())
}

pub(crate) fn load_resource(loader: &mut DescriptorTreeLoader, resource: Bytes) -> Result<(), ConfigError> {
    let config = RateLimitConfig::decode(resource).map_err(|cause| resource_error(cause.to_string()))?;
    let origin = Origin::Object(format!("xDS resource `{}`", config.name).into());
    loader.add_domain(&origin, &config.domain, config.descriptors, decode_descriptor)
}

fn resource_error(problem: String) -> ConfigError {
    config_error(&Origin::Object("xDS resource".into()), problem)
}

fn decode_descriptor(bytes: Bytes) -> Result<RawDescriptor<Bytes>, String> {
    let raw = RateLimitDescriptor::decode(bytes).map_err(|error| error.to_string())?;
    let unit_name = |number| Unit::from_proto_number(number).map_or("UNKNOWN", Unit::name);
    let limit = raw.rate_limit.map(|limit| RawLimit {
        unit: unit_name(limit.unit).to_owned(),
        requests_per_unit: limit.requests_per_unit,
        unlimited: limit.unlimited,
        policy: LimitPolicy {
            name: limit.name,
            replaced_limit_names: limit.replaces.into_iter().map(|entry| entry.name).collect(),
            shadow_mode: raw.shadow_mode,
            quota_mode: raw.quota_mode,
            detailed_metric: raw.detailed_metric,
            metadata: raw.metadata.map(Struct::into_json).unwrap_or_default(),
            ..LimitPolicy::default()
        },
    });
    Ok(RawDescriptor {
        descriptor: Descriptor {
            key: raw.key,
            value: Some(raw.value),
            ..Descriptor::default()
        },
        limit,
        children: raw.descriptors,
    })
}
