import redis

cache = redis.Redis(host="localhost", port=6379, decode_responses=True)

cache.set("user:7", "Ada", ex=60)
print(cache.get("user:7"))  # Ada
print(cache.incr("visits"))  # 1
for key in cache.scan_iter("user:*"):
    print(key)  # user:7
