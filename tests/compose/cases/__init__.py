"""Each case runs under Docker and under diegod, and a client must observe the same in both."""
