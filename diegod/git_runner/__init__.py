"""The programs that poll and deploy Git repositories. They run in containers."""
