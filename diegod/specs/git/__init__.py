"""The workloads of deployments from Git, and the limits of what a commit may deploy."""
