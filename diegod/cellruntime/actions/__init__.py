"""What a container does, where that is more than to run one program.

The tree of actions becomes a shell script (`script`), which a small runner (`runner.sh`) carries
out as the container's own program: so it goes on without the agent, its output is the container's,
and it is started, stopped and counted as every program is. What needs the network is the agent's:
downloads are there before the container is made (`downloads`), and uploads are asked for
(`uploads`).
"""
