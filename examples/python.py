import redis
from redis.maint_notifications import EndpointType, MaintNotificationsConfig

cache = redis.Redis(
    host="localhost",
    port=6379,
    decode_responses=True,
    socket_timeout=5,
    maint_notifications_config=MaintNotificationsConfig(endpoint_type=EndpointType.NONE),
)

cache.set("user:7", "Ada", ex=60)
print(cache.get("user:7"))  # Ada
print(cache.incr("visits"))  # 1
for key in cache.scan_iter("user:*"):
    print(key)  # user:7
