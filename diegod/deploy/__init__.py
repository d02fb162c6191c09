"""Deploys workloads and waits for them: spec files, Compose projects, apps and their logs.

The CLI and `diegod.sdk` are built on it. Each operation takes a `Caller`, reports its progress to
it as events, and raises `DomainError`. Does not belong here: flags, prompts and printing.
"""
