-- Holds a request while its backend is in the map of paused backends. See haproxy_hold.py.

local POLL_MS = 50
-- Requests resume one after another, because some servers have a very short listen queue.
local RESUME_MS = 2
-- A waiting upload fills a buffer of 88 KB. One backend may use half of the total.
local WAITING_MAX = 2000

local paused = Map.new("paused.map", Map._str)
local queues = {} -- by backend
local limit

-- HAProxy discards the action of a client that has disconnected, which then remains counted. So a
-- queue is dropped when none of its requests polls any longer.
local function count_waiting(now)
    local total = 0
    for backend, queue in pairs(queues) do
        if now - queue.polled_at > 2 then
            queues[backend] = nil
        else
            total = total + queue.length
        end
    end
    return total
end

local function hold(txn, timeout_s)
    local backend = txn:get_var("txn.to"):match("[^|]*")
    local arrived_at = core.now().sec
    -- A resumed request needs two connections, and the other sites need the rest.
    limit = limit or math.min(WAITING_MAX, core.get_info().Maxconn // 4)
    local total = count_waiting(arrived_at)
    local queue = queues[backend] or { length = 0, polled_at = arrived_at }
    if total >= limit or queue.length >= limit / 2 then
        txn:set_var("txn.reason", "queue_full")
        return
    end
    queues[backend] = queue
    queue.length = queue.length + 1
    local position = queue.length -- never 0: a sleep of 0 ms is an endless loop in HAProxy 3
    -- A replaced process no longer learns of changes, so the current one holds the request further.
    while paused:lookup(backend) and txn.sf:stopping() == "0" do
        queue.polled_at = core.now().sec
        if queue.polled_at - arrived_at > tonumber(timeout_s) then
            queue.length = queue.length - 1
            txn:set_var("txn.reason", "queue_timeout")
            return
        end
        core.msleep(POLL_MS)
    end
    queue.length = queue.length - 1
    core.msleep(position * RESUME_MS)
    txn:set_var("txn.handover", "current")
    return act.STOP -- skips the frontend's other rules
end

core.register_action("hold", { "http-req" }, hold, 1)
