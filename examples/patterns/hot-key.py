import redis


def allow_replicas(connection):
    connection.on_connect()
    connection.send_command("CLIENT", "MAXSTALE", 1000)
    connection.read_response()


cache = redis.Redis(host="localhost", port=6379, socket_timeout=5, redis_connect_func=allow_replicas)
cache.set("product:1", "5")

# A replica may answer, so the new value can be missing for a moment.
while (price := cache.get("product:1")) is None:
    pass
print(price)  # b'5'
