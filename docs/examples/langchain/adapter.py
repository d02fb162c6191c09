"""A deepagents backend on a diegod sandbox."""

from deepagents.backends.protocol import ExecuteResponse, FileDownloadResponse, FileUploadResponse
from deepagents.backends.sandbox import BaseSandbox

ERRORS = {
    FileNotFoundError: "file_not_found",
    IsADirectoryError: "is_directory",
    PermissionError: "permission_denied",
}


class DiegodBackend(BaseSandbox):
    def __init__(self, box):
        self.box = box

    @property
    def id(self):
        return self.box.name

    def execute(self, command, *, timeout=None):
        result = self.box.exec(command, timeout=timeout or None)
        output = result.stdout + result.stderr
        return ExecuteResponse(output, result.exit_status, result.is_truncated)

    def upload_files(self, files):
        return [
            FileUploadResponse(path, attempt(self.box.write, path, data)[1]) for path, data in files
        ]

    def download_files(self, paths):
        return [FileDownloadResponse(path, *attempt(self.box.read, path)) for path in paths]


def attempt(transfer, path, *data):
    """Return the result and the error's name."""
    try:
        return (transfer(path, *data), None) if path.startswith("/") else (None, "invalid_path")
    except OSError as error:
        return None, ERRORS.get(type(error), "invalid_path")
