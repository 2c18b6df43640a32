"""Generated scenarios on a cluster of real processes and on one node. The simulator has the larger variant."""
