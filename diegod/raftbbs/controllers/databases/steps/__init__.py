"""The steps of operations. Pure.

A new leader starts the current step again, so each step must be safe to repeat. Changes of
`work.stored` are saved before the step's next write, command or wait.
"""
