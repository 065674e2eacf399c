-- For wrk: sends the requests in a file in turn. A line is a path, or for a POST a path, a tab and the body.
-- Prints the numbers of responses, of their bytes, of those with an error status, and of socket errors.
-- wrk -s requests.lua <url> -- <file> <index of the first request>
local requests = {}
local at

function init(args)
  for line in io.lines(args[1]) do
    local path, body = line:match('^([^\t]*)\t(.*)$')
    requests[#requests + 1] = path and wrk.format('POST', path, nil, body) or wrk.format('GET', line)
  end
  at = tonumber(args[2])
end

function request()
  at = at % #requests + 1
  return requests[at]
end

function done(summary)
  local errors = summary.errors
  print(summary.requests, summary.bytes, errors.status, errors.connect + errors.read + errors.write + errors.timeout)
end
