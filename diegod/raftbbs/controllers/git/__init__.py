"""Follows Git repositories. Git itself runs in containers (`diegod.git_runner`)."""
