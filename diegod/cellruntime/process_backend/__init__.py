"""The `exec` backend: runs containers as plain host processes, without isolation or dependencies.

It suits a laptop, macOS, or a machine without root, and works on Linux and macOS. One small
supervisor process per cell (`supervisor`) is the parent of all container processes, so their output
and exit statuses outlive the agent. The agent calls `backend`. The two communicate through one Unix
socket and through the records next to each container's log.

The supervisor imports this package at every start. So this module must import nothing, and the
modules that the supervisor uses (`records`, `stdin_fifo`, `processes`, `spawn`, `cri_log`,
`children`, `program_input`, `line_server`) import only the standard library and light diegod
modules.
"""
