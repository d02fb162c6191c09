"""Describes a deployment to its task."""

from diegod.models.git.branches import last_attempt
from diegod.raftbbs.api.git.credentials import GitScope
from diegod.raftbbs.api.git.preview_protection import preview_limit
from diegod.raftbbs.core.apps import records
from diegod.raftbbs.core.databases.lookup import stored_database
from diegod.raftbbs.store.state import StateView
from diegod.specs.apps.bindings import app_bindings
from diegod.specs.apps.config import changed_variables
from diegod.specs.apps.declared_settings import mounted_paths
from diegod.specs.git.flags import preview_job
from diegod.v1.app_pb2 import AppConfig, Release
from diegod.v1.git_pb2 import GitJob
from diegod.v1.record_pb2 import App


def usable_config(state: StateView, app: App) -> AppConfig:
    """Return the configuration of the current release, or else that of the last attempt."""
    release = records.release_of(state, app, app.current_release) or records.draft_of(state, app)
    return (release or Release()).config


def deployment_job(state: StateView, scope: GitScope) -> GitJob:
    connection, branch, deployment = scope
    job = GitJob(
        remote=connection.remote,
        source=connection.source,
        request=deployment.request,
        commit=deployment.commit.id,
        domain=branch.domain,
        app=branch.app,
    )
    last = last_attempt(branch)
    if last and job.source.path and not deployment.HasField("request"):
        job.unchanged_tree = last.result.tree
    if not scope.is_preview:
        job.flags.CopyFrom(connection.flags)
        return job
    domain, name = connection.domain, connection.app
    config = usable_config(state, records.find_app(state, domain, name) or App())
    bound = (stored_database(state, domain, each) for each in app_bindings(config, name))
    databases = {each.name: each for each in bound if each}
    protection = preview_limit(state, connection).http[0]
    job.MergeFrom(preview_job(connection.previews, branch, config, protection, databases))
    own = usable_config(state, records.find_app(state, branch.domain, branch.app) or App())
    unset = connection.previews.unset
    known = {*changed_variables(own, AppConfig()), *mounted_paths(own, unset)}
    job.flags.unset.extend(each for each in unset if each in known)
    job.preview_of, job.source.branch = name, branch.name
    job.source.variables.clear()
    job.source.variables.update(connection.previews.variables)
    return job
