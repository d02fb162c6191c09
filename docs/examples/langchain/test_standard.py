"""LangChain's standard tests for sandboxes."""

import os

import pytest
from adapter import DiegodBackend
from langchain_tests.integration_tests import SandboxIntegrationTests

import diegod.sdk


class TestDiegodBackend(SandboxIntegrationTests):
    @pytest.fixture(scope="class")
    def sandbox(self):
        image = os.environ.get("SANDBOX_IMAGE", "python:3.13")
        with diegod.sdk.connect() as cluster, cluster.sandbox(image, user="nobody") as box:
            yield DiegodBackend(box)
