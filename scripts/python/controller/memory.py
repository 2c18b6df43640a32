"""Unreferenced ConfigMaps and Secrets cost neither memory nor disk."""

import base64

from conformance.report import Report
from processes import wait_until

from . import objects
from .api import Object
from .control_plane import ControlPlane
from .fixture import Site, await_reply

MIB = 1 << 20
GROWTH_MAX = 20 * MIB
NAME = "unrelated"


def run(report: Report, plane: ControlPlane, quick: bool) -> None:
    count = 1_000 if quick else 10_000
    with Site(plane, "memory") as site:
        api, namespace = site.api, site.namespace
        api.apply(objects.route(namespace, "app"))
        running = site.pod()
        await_reply(site.address(running), "/app")
        before = running.peak_resident_bytes()
        api.create_all(unrelated(namespace, number) for number in range(count))

        # Watches deliver in order, so the pod has seen all Secrets once it uses a newer one.
        labels = {"konghq.com/credential": "key-auth"}
        api.apply(
            objects.kong("KongConsumer", namespace, "last", username="last", credentials=["last"]),
            objects.kong("KongPlugin", namespace, "auth", plugin="key-auth"),
            objects.route(namespace, "last", plugins="auth"),
        )
        for key in ("first", "second"):
            api.apply(objects.make("v1", "Secret", namespace, "last", labels=labels, stringData={"key": key}))
            await_reply(site.address(running), "/last", apikey=key)
        # The new pod gets no seed. With a peer, both pods would map their counter index, unlike in the baseline.
        site.config = {"cluster": {"gossip": "127.0.1.2:7946"}}
        for name, pod in (("running", running), ("new", site.pod(2))):
            growth = pod.peak_resident_bytes() - before
            detail = f"{growth / MIB:+.1f} MiB at its peak"
            report.check(f"{count} unrelated objects cost a {name} pod at most 20 MiB", growth <= GROWTH_MAX, detail)
        wait_until("the cache is written", pod.copy.exists)
        report.check("its cache has none of them", NAME.encode() not in pod.copy.read_bytes())


def unrelated(namespace: str, number: int) -> Object:
    """One in ten has 220 kB, the others 2 kB. As after `kubectl apply`, an annotation repeats the data."""
    text = "x" * (220_000 if number % 20 < 2 else 2_000)
    kind, value = ("Secret", base64.b64encode(text.encode()).decode()) if number % 2 else ("ConfigMap", text)
    annotations = {"kubectl.kubernetes.io/last-applied-configuration": text}
    return objects.make("v1", kind, namespace, f"{NAME}-{number}", annotations=annotations, data={"text": value})
