"""`diegod run`, `ps` and `logs`: Docker-style commands that cover both tasks and LRPs.

Does not belong here: anything that only `diegod task` or `diegod lrp` needs.
"""
