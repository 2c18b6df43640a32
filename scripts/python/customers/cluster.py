"""The cluster of these tests."""

from local_cluster import NODES, Cluster, text
from processes import log_file

__all__ = ["NODES", "Cluster", "cluster", "text"]


def cluster(config: str) -> Cluster:
    """Returns three nodes with the configuration `config`, for a `with` block."""
    file = log_file("customers.", ".yaml")
    file.write_text(config)
    return Cluster(file)
