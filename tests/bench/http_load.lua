-- The load of http_gateway.py, for wrk. The arguments are put or get, the token, the number of keys, the size of a value, and a word that
-- is new for each run.

local load, n_keys, filler, run
local n = 0

function init(arguments)
  load, n_keys, run = arguments[1], tonumber(arguments[3]), arguments[5]
  wrk.headers["X-Consul-Token"] = arguments[2]
  filler = string.rep("x", math.max(0, tonumber(arguments[4]) - #run - 10))
end

function request()
  n = n + 1
  local path = "/v1/kv/bench/" .. n % n_keys
  if load == "get" then
    return wrk.format("GET", path .. "?consistent")
  end
  -- Every value is new, because both stores may skip a put that changes nothing.
  return wrk.format("PUT", path, nil, string.format("%s%010d%s", run, n, filler))
end

function done(summary, latency)
  local errors = summary.errors
  print(string.format('{"requests": %d, "per_second": %f, "p50_us": %d, "p99_us": %d, "errors": %d}', summary.requests,
    summary.requests / summary.duration * 1e6, latency:percentile(50), latency:percentile(99),
    errors.connect + errors.read + errors.write + errors.status + errors.timeout))
end
