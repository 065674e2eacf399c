-- For wrk: asks for the paths in a file, one a line, in turn. All requests are written before the first is sent.
-- A line with a space is a POST: its path and its body.
-- wrk -s paths.lua <url> -- <file>
local requests = {}
local at = 0

function init(args)
  for line in io.lines(args[1]) do
    local path, body = line:match('^(%S+) (.*)$')
    requests[#requests + 1] = wrk.format(body and 'POST' or 'GET', path or line, nil, body)
  end
end

function request()
  at = at % #requests + 1
  return requests[at]
end
