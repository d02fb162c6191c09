"""The rules by which HAProxy holds the requests for a service during its pause. Pure.

HAProxy queues no request for a backend without a server, so a Lua action waits instead. It runs
before any rule changes the request. The request is then forwarded to the current process
(`haproxy_handover`), which routes it again: its backend may belong to another service by then.
"""

from importlib.resources import files

from diegod.router.pauses import PAUSE_S_MAX

LUA_PROBE = "global\n    lua-load /dev/null"
#: Its keys are the backends whose requests wait. The script has this name too.
MAP_FILE = "paused.map"
_SCRIPT = "hold.lua"
_IS_PAUSED = f"{{ var(txn.to),field(1,|),map_str({MAP_FILE}) -m found }}"
#: The first rule of each backend, which has the route's error page. It rejects a request that the
#: script has not held.
REJECTION = "http-request deny deny_status 503 if { var(txn.reason) -m found }"
GLOBAL_LINES = (f"lua-load {_SCRIPT}",)
FILES = {_SCRIPT: files(__package__).joinpath(_SCRIPT).read_bytes()}
#: It must follow the lookup of the route, and precede all rules that change the request.
FRONTEND_RULE = f"http-request lua.hold {PAUSE_S_MAX:g} if {_IS_PAUSED}"
