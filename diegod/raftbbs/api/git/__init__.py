"""Deployment from Git on a member. Git itself runs in containers (`diegod.git_runner`)."""
