"""What has to hold between the objects of a manifest, which no schema knows. Each rule comes with a way to break it."""

import copy
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

from . import alerts, gateway
from .objects import NAMESPACE, WORKLOADS, Object, Objects, container, gateways, named, of_kind, pod

# What the restricted profile of pod security lets a pod mount, as far as it is used here.
VOLUMES = {"configMap", "secret", "emptyDir", "projected"}
# The longest that a gateway takes to stop once its clients are gone: a snapshot, counts and rights, the admin API.
HAND_OVER_SECONDS = 9
# Load balancers of clouds ask every 5 to 10 s, and believe the second or third answer.
BALANCER_SECONDS = 30
# A gateway without counters, and its connections.
BARE_BYTES = 60_000_000
ZONE_LABEL = "topology.kubernetes.io/zone"


@dataclass(frozen=True)
class Rule:
    """Something that has to hold."""

    says: str
    problems: Callable[[Objects], Iterator[str]]
    breaks: Callable[[Objects], None]

    def sees_what_breaks_it(self, sound: Objects) -> bool:
        """Whether it finds a problem once `sound` is no longer."""
        broken = copy.deepcopy(sound)
        self.breaks(broken)
        try:
            return any(True for _ in self.problems(broken))
        except ValueError:
            return True


def _selectors(objects: Objects) -> Iterator[str]:
    labels = [found["spec"]["template"]["metadata"]["labels"] for found in of_kind(objects, *WORKLOADS, "Job")]
    labels += [found["metadata"]["labels"] for found in of_kind(objects, "Pod")]
    for found in objects:
        # A workload has to select its own pods, the others those of any.
        own = [found["spec"]["template"]["metadata"]["labels"]] if found["kind"] in WORKLOADS else labels
        for selector in _pod_selectors(found):
            if not any(selector.items() <= of.items() for of in own):
                yield f"{_name(found)} selects no pod by {selector}"
    services = [found["metadata"]["labels"] for found in of_kind(objects, "Service")]
    for monitor in of_kind(objects, "ServiceMonitor"):
        wanted = monitor["spec"]["selector"]["matchLabels"]
        if sum(wanted.items() <= of.items() for of in services) != 1:
            yield f"{_name(monitor)} selects not one Service"


def _pod_selectors(found: Object) -> list[dict[str, str]]:
    """The labels by which an object selects pods."""
    spec = found.get("spec", {})
    match found["kind"]:
        case "Service":
            return [spec["selector"]]
        case "PodDisruptionBudget":
            return [spec["selector"]["matchLabels"]]
        case "NetworkPolicy":
            peers = [peer for rule in spec["ingress"] for peer in rule.get("from", []) if "podSelector" in peer]
            return [of["podSelector"]["matchLabels"] for of in [spec, *peers]]
        case "Deployment" | "StatefulSet":
            spread = pod(found).get("topologySpreadConstraints", [])
            return [spec["selector"]["matchLabels"], *(of["labelSelector"]["matchLabels"] for of in spread)]
    return []


def _ports(objects: Objects) -> Iterator[str]:
    ports = {
        (port["name"], port.get("protocol", "TCP")): port["containerPort"]
        for workload in of_kind(objects, *WORKLOADS)
        for port in container(workload)["ports"]
    }
    for service in of_kind(objects, "Service"):
        for port in service["spec"]["ports"]:
            if (port["targetPort"], port.get("protocol", "TCP")) not in ports:
                yield f"{_name(service)}: no port {port['targetPort']}"
    for policy in of_kind(objects, "NetworkPolicy"):
        for port in (port for rule in policy["spec"]["ingress"] for port in rule["ports"]):
            if (port["port"], port.get("protocol", "TCP")) not in ports:
                yield f"{_name(policy)}: no port {port['port']}"
    probed = container(gateways(objects))
    for probe in ("readinessProbe", "livenessProbe"):
        if (probed[probe]["httpGet"]["port"], "TCP") not in ports:
            yield f"{probe}: no such port"


def _defaults(objects: Objects) -> Iterator[str]:
    defaults = gateway.defaults()
    config = gateway.configuration(objects, gateways(objects))
    ports = {port["name"]: port["containerPort"] for port in container(gateways(objects))["ports"]}
    for name, default, listens in (
        ("http", defaults["listen"][0], config["listen"][0]),
        ("admin", defaults["admin"]["listen"], config["admin"]["listen"]),
        ("gossip", defaults["cluster"]["gossip"], config["cluster"]["gossip"]),
    ):
        if not str(ports[name]) == _port(default) == _port(listens):
            yield f"{name}: {ports[name]}, by default {default}, configured {listens}"


def _port(address: Any) -> str:
    text = address if isinstance(address, str) else address["address"]
    return str(text).rpartition(":")[2]


def _flags(objects: Objects) -> Iterator[str]:
    known = gateway.flags()
    for arg in container(gateways(objects))["args"][1:]:
        if arg.partition("=")[0] not in known:
            yield f"weir run has no {arg}"


def _configuration(objects: Objects) -> Iterator[str]:
    workload = gateways(objects)
    config = gateway.configuration(objects, workload)
    if f"--sync-mode={config['sync']['mode']}" not in container(workload)["args"]:
        yield f"the mode is {config['sync']['mode']}"
    proxy = config["proxy"]
    needed = gateway.seconds(proxy["drain_delay"]) + gateway.seconds(proxy["drain_timeout"]) + HAND_OVER_SECONDS
    grace = pod(workload)["terminationGracePeriodSeconds"]
    if grace < needed:
        yield f"killed after {grace} s, needs {needed:g} s to stop"
    if not config["bounded"]["retire_on_restart"]:
        yield "a container that restarts does not replace its former life"
    if config["bounded"]["forget_after"] == "never":
        yield "one dead pod and a restart of the others deny everything, until somebody steps in"


def _draining(objects: Objects) -> Iterator[str]:
    workload = gateways(objects)
    probe = container(workload)["readinessProbe"]
    if probe["httpGet"]["path"] != "/servingz":
        yield "a pod that stops is not ready: what load balancers still send to its machine is dropped"
    if probe.get("timeoutSeconds", 1) < 2 or probe.get("failureThreshold", 3) < 2:
        yield "one slow answer takes a pod out of its Services"
    delay = gateway.seconds(gateway.configuration(objects, workload)["proxy"]["drain_delay"])
    for service in of_kind(objects, "Service"):
        if service["spec"].get("externalTrafficPolicy") == "Local" and delay < BALANCER_SECONDS:
            yield f"{_name(service)}: a pod serves on for {delay:g} s, load balancers notice after {BALANCER_SECONDS} s"


def _identity(objects: Objects) -> Iterator[str]:
    workload = gateways(objects)
    cluster = gateway.configuration(objects, workload)["cluster"]["id"]
    namespace = workload["metadata"].get("namespace", NAMESPACE)
    if cluster.partition("/")[0] != namespace:
        yield f"in {namespace}, as elsewhere, the cluster is called {cluster}"


def _memory(objects: Objects) -> Iterator[str]:
    workload = gateways(objects)
    scaled = [found["spec"]["maxReplicas"] for found in of_kind(objects, "HorizontalPodAutoscaler")]
    [pods] = scaled or [workload["spec"]["replicas"]]
    # Those that an update has replaced stay in the counters of long windows.
    counter = _counter_bytes(2 * pods)
    keys = gateway.configuration(objects, workload)["limits"]["max_keys"]
    memory = container(workload)["resources"]["limits"]["memory"]
    limit = int(memory[:-2]) * {"Mi": 2**20, "Gi": 2**30}[memory[-2:]]
    if keys * counter + BARE_BYTES > limit:
        yield f"{keys:,} counters of {counter} bytes, as {pods} pods may have them, need more than {limit:,} bytes"


def _counter_bytes(pods: int) -> int:
    """What a counter takes that so many pods have counted: the formula of docs/internals/capacity.md."""
    peers = pods - 1
    # A list that grows by doubling, from the third on.
    listed = 0 if peers <= 2 else 2 ** (peers - 1).bit_length()
    return 200 + 16 * (pods + listed)


def _monitors(objects: Objects) -> Iterator[str]:
    for monitor in of_kind(objects, "ServiceMonitor"):
        for endpoint in monitor["spec"]["endpoints"]:
            # Else the Prometheus operator names the job after the Service, whose name an installation chooses.
            if {"targetLabel": "job", "replacement": alerts.JOB} not in endpoint.get("relabelings", []):
                yield f"{_name(monitor)}: the job is not called {alerts.JOB}, and no alert looks at it"


def _alerts(objects: Objects) -> Iterator[str]:
    monitored = of_kind(objects, "ServiceMonitor")
    if [found["spec"] for found in of_kind(objects, "PrometheusRule")] != [alerts.source() for _ in monitored]:
        yield "run scripts/alerts"


def _discovery(objects: Objects) -> Iterator[str]:
    workload = gateways(objects)
    [name] = gateway.configuration(objects, workload)["cluster"]["dns"]
    service = named(objects, "Service", name.partition(":")[0])
    if not service:
        yield f"no Service for {name}"
        return
    spec = service["spec"]
    if spec["clusterIP"] != "None" or not spec["publishNotReadyAddresses"]:
        yield f"{_name(service)} does not list every pod"
    # DNS names each of them in SRV records.
    if [f"{_name(service)}:{port['port']}" for port in spec["ports"]] != [f"Service {name}"]:
        yield f"{_name(service)} has other ports than that of gossip"
    if workload["kind"] == "StatefulSet" and workload["spec"]["serviceName"] != service["metadata"]["name"]:
        yield f"{_name(workload)} is governed by {workload['spec']['serviceName']}"


def _references(objects: Objects) -> Iterator[str]:
    for found in of_kind(objects, "HorizontalPodAutoscaler"):
        target = found["spec"]["scaleTargetRef"]
        scaled = named(objects, target["kind"], target["name"])
        if not scaled or "replicas" in scaled["spec"]:
            yield f"{_name(found)}: {target['kind']} {target['name']} is not there, or says how many it wants"
    for route, name, port in _backends(objects):
        service = named(objects, "Service", name)
        if not service or port not in [of["port"] for of in service["spec"]["ports"]]:
            yield f"{_name(route)}: no Service {name}:{port}"
    namespaces = {found["metadata"].get("namespace") for found in objects if found["kind"] != "Namespace"}
    if len(namespaces) != 1:
        yield f"objects in {namespaces}"


def _backends(objects: Objects) -> Iterator[tuple[Object, str, int]]:
    """Each route from elsewhere, with the Service and the port that it leads to."""
    for route in of_kind(objects, "HTTPRoute"):
        for backend in (backend for rule in route["spec"]["rules"] for backend in rule["backendRefs"]):
            yield route, backend["name"], backend["port"]
    for ingress in of_kind(objects, "Ingress"):
        for path in (path for rule in ingress["spec"]["rules"] for path in rule["http"]["paths"]):
            service = path["backend"]["service"]
            yield ingress, service["name"], service["port"]["number"]


def _restricted(objects: Objects) -> Iterator[str]:
    """The profile `restricted` of the Pod Security Standards, as far as pods here could break it."""
    specs = [(found, pod(found)) for found in of_kind(objects, *WORKLOADS)]
    specs += [(found, found["spec"]) for found in of_kind(objects, "Pod")]
    for found, spec in specs:
        security = spec["securityContext"]
        if not security["runAsNonRoot"] or security["seccompProfile"]["type"] != "RuntimeDefault":
            yield f"{_name(found)}: may run as root, or call anything of the kernel"
        if any(spec.get(shared) for shared in ("hostNetwork", "hostPID", "hostIPC")):
            yield f"{_name(found)}: shares a namespace with the machine"
        if any(not volume.keys() <= VOLUMES | {"name"} for volume in spec.get("volumes", [])):
            yield f"{_name(found)}: mounts more than files of its own"
        for run in spec["containers"]:
            own = run["securityContext"]
            if own["allowPrivilegeEscalation"] or own["capabilities"] != {"drop": ["ALL"]}:
                yield f"{_name(found)}: has privileges"


def _spreading(objects: Objects) -> Iterator[str]:
    spec = pod(gateways(objects))
    # The scheduler ignores all constraints on a node that lacks the label of one.
    if (keys := [one["topologyKey"] for one in spec["topologySpreadConstraints"]]) != ["kubernetes.io/hostname"]:
        yield f"spread constraints for {keys}"
    terms = spec["affinity"]["podAntiAffinity"]["preferredDuringSchedulingIgnoredDuringExecution"]
    if ZONE_LABEL not in (one["podAffinityTerm"]["topologyKey"] for one in terms):
        yield "no preference for different zones"


def _snapshots(objects: Objects) -> Iterator[str]:
    workload = gateways(objects)
    snapshot = gateway.configuration(objects, workload)["limits"].get("snapshot")
    claims = [claim["metadata"]["name"] for claim in workload["spec"].get("volumeClaimTemplates", [])]
    mounts = [mount["mountPath"] for mount in container(workload)["volumeMounts"] if mount["name"] in claims]
    directories = [snapshot["path"].rpartition("/")[0]] if snapshot else []
    if directories != mounts or len(mounts) != len(claims):
        yield f"snapshots in {directories}, claims {claims} mounted at {mounts}"
    security = pod(workload)["securityContext"]
    if claims and security.get("fsGroup") != security["runAsGroup"]:
        yield "a new volume is writable only by root"
    if claims and workload["spec"].get("persistentVolumeClaimRetentionPolicy", {}).get("whenScaled") == "Delete":
        yield "scaling to zero deletes the snapshots"


def _name(found: Object) -> str:
    return f"{found['kind']} {found['metadata']['name']}"


def _set(path: str, value: Any) -> Callable[[Objects], None]:
    """Changes the gateways' workload at `path`, whose parts are keys and indices."""

    def change(objects: Objects) -> None:
        at: Any = gateways(objects)
        *parents, last = (int(part) if part.isdigit() else part for part in path.split("."))
        for part in parents:
            at = at[part]
        at[last] = value

    return change


def _unlist_starting_pods(objects: Objects) -> None:
    for service in of_kind(objects, "Service"):
        service["spec"].pop("publishNotReadyAddresses", None)
        service["spec"]["publishNotReadyAddresses"] = False


def _monitor_by_service(objects: Objects) -> None:
    for monitor in of_kind(objects, "ServiceMonitor"):
        del monitor["spec"]["endpoints"][0]["relabelings"]


def _forget_alert(objects: Objects) -> None:
    for found in of_kind(objects, "PrometheusRule"):
        found["spec"]["groups"][0]["rules"].pop()


def _share_cluster(objects: Objects) -> None:
    variables = container(gateways(objects))["env"]
    variables[:] = [variable for variable in variables if variable["name"] != "WEIR_CLUSTER_ID"]


def _move_config(objects: Objects) -> None:
    of_kind(objects, "ConfigMap")[0]["metadata"]["namespace"] = "elsewhere"


_CONTAINER = "spec.template.spec.containers.0"

RULES = (
    Rule("selectors match labels", _selectors, _set("spec.template.metadata.labels", {"app": "other"})),
    Rule("ports that are named exist", _ports, _set(f"{_CONTAINER}.ports.0.name", "web")),
    Rule("ports are the gateway's defaults", _defaults, _set(f"{_CONTAINER}.ports.0.containerPort", 8080)),
    Rule("the gateway has the flags", _flags, _set(f"{_CONTAINER}.args.1", "--sync=gossip")),
    Rule(
        "the gateway accepts its configuration, and has time to stop",
        _configuration,
        _set("spec.template.spec.terminationGracePeriodSeconds", 10),
    ),
    Rule(
        "a pod that stops serves on until load balancers know",
        _draining,
        _set(f"{_CONTAINER}.readinessProbe.httpGet.path", "/readyz"),
    ),
    Rule("no other installation counts with it", _identity, _share_cluster),
    Rule("its counters fit into its memory", _memory, _set(f"{_CONTAINER}.resources.limits.memory", "256Mi")),
    Rule("alerts look at what monitors scrape", _monitors, _monitor_by_service),
    Rule("alerts come with monitors, and are those of deploy/prometheus", _alerts, _forget_alert),
    Rule("gateways find each other before they are ready", _discovery, _unlist_starting_pods),
    Rule("what is referred to exists", _references, _move_config),
    Rule(
        "snapshots are on a writable claim",
        _snapshots,
        _set("spec.volumeClaimTemplates", [{"metadata": {"name": "unused"}}]),
    ),
    Rule(
        "pods spread over nodes, with or without zones",
        _spreading,
        _set("spec.template.spec.topologySpreadConstraints.0.topologyKey", ZONE_LABEL),
    ),
    Rule("pods keep to the restricted profile", _restricted, _set("spec.template.spec.hostNetwork", True)),
)
