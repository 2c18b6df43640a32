"""What the nodes of a cluster take while no client asks."""

import time
from contextlib import ExitStack
from pathlib import Path

from processes import Address, Process, Weir, gateway_config

from .contestants import await_cluster, gossip_key, text_of

NODES = 3
# In percent of one processor.
AIM = 0.3
# Nodes that have just met talk more.
SETTLE_SECONDS = 6.0


def start_cluster(stack: ExitStack, upstream: Address) -> list[Weir]:
    """Nodes with sealed gossip that know each other, until `stack` ends."""
    key = gossip_key()
    nodes: list[Weir] = []
    for number in range(NODES):
        cluster = {"key_file": str(key), "seeds": [text_of(node.gossip) for node in nodes]}
        nodes.append(stack.enter_context(Weir(gateway_config(upstream, node_id=f"node-{number}", cluster=cluster))))
    await_cluster(nodes)
    return nodes


def measure_idle(upstream: Address, seconds: float) -> dict[str, float]:
    """Of the node that takes most: its share of a processor in percent, and how often it wakes in a second."""
    with ExitStack() as stack:
        nodes = start_cluster(stack, upstream)
        time.sleep(SETTLE_SECONDS)
        before = [scheduled(node) for node in nodes]
        time.sleep(seconds)
        after = [scheduled(node) for node in nodes]
    nanoseconds, turns = max((now[0] - then[0], now[1] - then[1]) for now, then in zip(after, before, strict=True))
    return {"percent": round(nanoseconds / 1e7 / seconds, 3), "wakes": round(turns / seconds)}


def idle_verdict(idle: dict[str, float]) -> str:
    met = "met" if idle["percent"] <= AIM else "missed"
    taken = f"{idle['percent']:.2f} % of a processor, and wakes {idle['wakes']} times a second"
    return f"\nAn idle node of {NODES} takes {taken}; the aim of {AIM:g} % is {met}."


def scheduled(process: Process) -> tuple[int, int]:
    """Nanoseconds that its threads have run, and in how many turns: the ticks of `stat` are too coarse for this."""
    threads = [path.read_text().split() for path in Path(f"/proc/{process.pid}/task").glob("*/schedstat")]
    return sum(int(thread[0]) for thread in threads), sum(int(thread[2]) for thread in threads)
