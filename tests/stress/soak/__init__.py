"""Hours of mixed use against a real cluster, and whether anything of diegod grows meanwhile.

`make stress KIND=soak`. The pace is gentle, so that it can run beside other work: what leaks does
so by the number of things done, and most of all by the hours.
"""
