"""Autoscaling: decides the number of instances of an LRP from samples of its load."""
