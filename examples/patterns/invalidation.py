import redis

cache = redis.Redis(host="localhost", port=6379, decode_responses=True, socket_timeout=5)
cache.execute_command("SET", "page:home", "Tea and cups", "TAGS", 2, "product:881", "product:882")
cache.execute_command("SET", "page:cups", "Cups", "TAGS", 1, "product:882")

cache.execute_command("INVALIDATE", "TAG", "product:881")
print(cache.mget("page:home", "page:cups"))  # [None, 'Cups']

cache.execute_command("INVALIDATE", "PREFIX", "page:")
print(cache.get("page:cups"))  # None
