"""A cluster whose gossip passes through a relay, which decrypts and keeps every datagram."""

import base64
import hashlib
import select
import socket
import threading
from contextlib import suppress
from pathlib import Path

# PyGithub depends on PyNaCl.
from nacl.bindings import crypto_aead_xchacha20poly1305_ietf_decrypt as decrypt

from processes import LOOPBACK

from .cluster import NODES, Cluster, text

CLUSTER_ID = b"weir"


class TappedCluster(Cluster):
    """Each node advertises a socket of the relay, has the rate limit service, and saves its state in `directory`."""

    def __init__(self, config: Path, directory: Path):
        super().__init__(config, has_service=True)
        self._directory = directory
        self._datagrams: list[bytes] = []
        self._relays = [socket.socket(socket.AF_INET, socket.SOCK_DGRAM) for _ in range(NODES)]
        for relay in self._relays:
            relay.bind((LOOPBACK, 0))
        threading.Thread(target=self._forward, daemon=True).start()

    def plaintext(self) -> bytes:
        """Returns the content of all datagrams so far, by the format in src/cluster/crypto/seal.rs."""
        parts = (b"weir gossip aead v1", base64.b64decode(self._key.read_text()), CLUSTER_ID)
        key = hashlib.sha256(b"".join(len(part).to_bytes(8) + part for part in parts)).digest()
        return b"".join(decrypt(it[29:], it[:5] + CLUSTER_ID, it[5:29], key) for it in list(self._datagrams))

    def _forward(self) -> None:
        while True:
            for relay in select.select(self._relays, [], [])[0]:
                datagram, sender = relay.recvfrom(65536)
                if sender in self._gossip:
                    self._datagrams.append(datagram)
                    receiver = self._gossip[self._relays.index(relay)]
                    with suppress(OSError):
                        self._relays[self._gossip.index(sender)].sendto(datagram, receiver)

    def _node_flags(self, node: int) -> dict[str, object]:
        return super()._node_flags(node) | {
            "--advertise": text(self._relays[node].getsockname()),
            "--seed": ",".join(text(relay.getsockname()) for relay in self._relays),
            "--snapshot": self._directory / self._names[node],
        }
