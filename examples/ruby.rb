require 'redis'

cache = Redis.new(host: 'localhost', port: 6379, timeout: 5, reconnect_attempts: 1)

cache.set('user:7', 'Ada', ex: 60)
puts cache.get('user:7') # Ada
puts cache.incr('visits') # 1
cache.scan_each(match: 'user:*') { |key| puts key } # user:7
