"""The interfaces that plugins implement.

These are container backends, health checks, placement strategies and filters, volume drivers,
route emitters, builders and database engines. The package is pure: it contains only protocols and
the small values that they exchange. Together with `diegod.plugins` it is the public API for plugin
authors.

Does not belong here: implementations, and plugin discovery (`diegod.plugins`).
"""

#: The major version of these interfaces. A plugin for another major version is rejected.
INTERFACE_VERSION = 1
#: The minor version, which counts compatible additions. A plugin that needs them declares "1.3".
#: Version 1.2 renamed the methods that `diegod.plugins.renamed_methods` lists.
#: Version 1.3 added `network` and `ContainerSpec.extra_hosts`.
#: Version 1.4 added `Mount.subpath`, the owner of a tmpfs, devices, sysctls and `privileged`.
#: It also added `published_ports`, `network_mode` and `network_owner`.
#: Version 1.5 added `HttpRoute.options`.
#: Version 1.6 added `builder`.
#: Version 1.7 added `RouteTarget.host_port`.
#: Version 1.8 added `SandboxBackend.pass_variables`.
#: Version 1.9 added `BuildPlan.tool_images`, $DIEGOD_JOBS and $DIEGOD_MEMORY_MB.
#: Version 1.10 added `Mount.chown_if_empty` and `Mount.image_volumes`.
#: It also added `ExecOverrides.keep_background`, and `oom_killed` of an `ExecProcess`.
#: Version 1.11 added `Owner.host`, `HasOwnSockets`, `diegod.backends.oci`, and a backend's network
#: modes and memory overhead. It also gave strategies and filters parameters and measurements.
#: Version 1.12 added `database` and `diegod.database_tools.api`.
#: Version 1.13 added `Capabilities.shared_file_locks`, `EngineTools.import_databases` and
#: `SampleStatements.session_client`. It also added `ContainerOptions.discard_output`,
#: `CopiesDirectories`, `DatabaseEngine.termination_arguments` and `ServicePort.is_paused`.
INTERFACE_MINOR = 13
