"""What the `BackendPlugin` of an OCI backend declares. Any platform can import this module."""

from diegod.oci.programs import HOST_PROGRAMS
from diegod.oci.settings import SCHEMA as SETTINGS_SCHEMA

__all__ = ["HOST_PROGRAMS", "SETTINGS_SCHEMA"]
