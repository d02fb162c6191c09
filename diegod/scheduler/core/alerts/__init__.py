"""Decides which notifications to send about the problems of the cluster."""
