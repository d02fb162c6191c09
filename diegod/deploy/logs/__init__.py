"""Reads and follows the logs of many containers at once."""
