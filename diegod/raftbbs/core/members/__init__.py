"""Rules about the condition of BBS members: which take part in Raft, and which should lead."""
