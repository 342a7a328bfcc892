-- Closes HAProxy's public port while this host is cut off, so that clients try the next address of
-- the public name. `erlmcp init` and the playbook install this file, and overwrite any edit.
--
-- A host is cut off while no node is ready and it reaches no majority of the hosts. Any quorum
-- overlaps a majority, so a host that reaches one serves its clients as well as any other could. It
-- stays open, and they get a node's explanation. Elections and stalls leave the hosts reachable, so
-- no delay is needed. A `tcp-request` rule cannot do this: it acts once the client has connected.
--
-- The port also stays open while a local health check, that of keepalived, polls /readyz. Clients of
-- a floating address have no other address to try, and would give up their streams before it moves.

local INTERVAL_MS = 200
local LOCAL_CHECK_TIMEOUT_S = 3
local TCP_LISTEN = "0A"

local is_closed = false
local last_local_check_s = 0

-- Return the set of TCP ports on which this host listens, or nil if that is unknown.
local function find_listening_ports()
	local ports = nil

	for _, path in ipairs({ "/proc/net/tcp", "/proc/net/tcp6" }) do
		local file = io.open(path)

		if file then
			ports = ports or {}
			file:read() -- the headings
			for line in file:lines() do
				local port, state = line:match(":(%x+) %x+:%x+ (%x+) ")

				if state ~= TCP_LISTEN then
					break -- the listeners come first
				end
				ports[tonumber(port, 16)] = true
			end
			file:close()
		end
	end
	return ports
end

local function is_haproxy_running()
	local file = io.open("/proc/net/unix")

	if not file then
		return false
	end
	local sockets = file:read("a")
	file:close()
	return sockets:find("@erlmcp-route", 1, true) ~= nil
end

-- A reload makes the port listen again, and assumes that all servers are up. This runs before that.
local ports_before_reload = is_haproxy_running() and find_listening_ports()

local function was_closed_before_reload(frontend)
	if not ports_before_reload then
		return false
	end
	for _, listener in pairs(frontend.listeners) do
		local address = listener:get_stats().addr or "" -- needs `option socket-stats`
		local port = tonumber(address:match(":(%d+)$") or "")

		if not port or ports_before_reload[port] then
			return false
		end
	end
	return true
end

-- Until its first check has ended, a server counts for the port's present state.
local function is_up(server)
	if not server then
		return false
	end
	local stats = server:get_stats()

	if (stats.check_status or "INI"):find("INI") then
		return not is_closed
	end
	return stats.status:find("^UP") ~= nil
end

local function is_cut_off()
	local hosts, reachable = 0, 0

	for _, node in pairs(core.backends.nodes.servers) do
		if is_up(node) then
			return false
		end
	end
	-- Either port will do: a host's node may be down, and its HAProxy may have closed.
	for name, node in pairs(core.backends.anybody.servers) do
		hosts = hosts + 1
		if is_up(node) or is_up(core.backends.hosts.servers[name]) then
			reachable = reachable + 1
		end
	end
	return hosts > 1 and reachable * 2 <= hosts
end

local function has_local_check()
	return core.now().sec - last_local_check_s <= LOCAL_CHECK_TIMEOUT_S
end

core.register_action("note_local_check", { "http-req" }, function()
	last_local_check_s = core.now().sec
end)

core.register_fetches("is_closed", function()
	return is_closed and 1 or 0
end)

core.register_task(function()
	local frontend = core.frontends.mcp

	is_closed = was_closed_before_reload(frontend)
	-- After a reload, the socket belongs to the new process.
	while core.get_info().Stopping == 0 do
		is_closed = is_cut_off() and not has_local_check()
		-- Each does nothing if it has already taken effect, but a full frontend ignores pause().
		if is_closed then
			frontend:pause()
		else
			frontend:resume()
		end
		core.msleep(INTERVAL_MS)
	end
end)
