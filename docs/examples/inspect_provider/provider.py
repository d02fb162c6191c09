"""An Inspect sandbox provider on diegod. Use it as `sandbox=("diegod", IMAGE)`."""

import errno
import os
import posixpath

from inspect_ai.util import (
    ExecResult,
    OutputLimitExceededError,
    SandboxEnvironment,
    sandboxenv,
)
from inspect_ai.util import SandboxEnvironmentLimits as Limits

import diegod.sdk

NOT_EXECUTABLE = 126


@sandboxenv(name="diegod")
class DiegodSandbox(SandboxEnvironment):
    def __init__(self, cluster, box, workdir):
        super().__init__()
        self.cluster, self.box, self.workdir = cluster, box, workdir

    @classmethod
    async def create(cls, image, **settings):
        """As with Inspect's default for Docker, the sandbox has no network."""
        cluster = diegod.sdk.connect_async()
        try:
            settings.setdefault("backend", os.environ.get("SANDBOX_BACKEND", ""))
            box = await cluster.sandbox(image, timeout="4h", internet=False, **settings)
            return cls(cluster, box, (await box.exec("pwd")).stdout.strip())
        except BaseException:
            await cluster.close()
            raise

    async def close(self):
        async with self.cluster:
            await self.box.close()

    @classmethod
    async def sample_init(cls, task_name, config, metadata):
        return {"default": await cls.create(config or "python:3.13")}

    @classmethod
    async def sample_cleanup(cls, task_name, config, environments, interrupted):
        for each in environments.values():
            await each.as_type(cls).close()

    async def exec(
        self,
        cmd,
        input=None,  # noqa: A002
        cwd=None,
        env=None,
        user=None,
        timeout=None,
        timeout_retry=True,
        concurrency=True,
    ):
        result = await self.box.exec(
            cmd,
            stdin=input or b"",
            workdir=posixpath.join(self.workdir, cwd or ""),
            env=env,
            user=user or "",
            timeout=timeout,
            keep_background=True,  # `bash_session` starts a server
        )
        if result.is_truncated:
            raise OutputLimitExceededError("16 MiB", result.stdout)
        if result.exit_status == NOT_EXECUTABLE and not result.stdout:
            raise PermissionError(errno.EACCES, result.stderr, cmd[0])
        return ExecResult(not result.exit_status, result.exit_status, result.stdout, result.stderr)

    async def write_file(self, file, contents, *, user=None):
        await self.box.write(file, contents, user=user or "")

    async def read_file(self, file, text=True, *, user=None):
        too_large = OutputLimitExceededError(Limits.MAX_READ_FILE_SIZE_STR, None)
        try:
            data = await self.box.read(file, user=user or "")
        except OSError as error:
            raise too_large if error.errno == errno.EFBIG else error from None
        if len(data) > Limits.MAX_READ_FILE_SIZE:
            raise too_large
        return data.decode() if text else data
