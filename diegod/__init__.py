"""diegod, a container orchestrator.

Cells run containers, the brain schedules and repairs them, and the BBS stores the cluster's state.
"""

__version__ = "0.7.0.dev0"
