from concurrent.futures import ThreadPoolExecutor

import redis

cache = redis.Redis(host="localhost", port=6379, decode_responses=True, socket_timeout=30)
queries = []


def query_database():
    queries.append("SELECT ...")
    return "42 orders"


def get_or_compute(key, ttl_ms, compute):
    value, token = cache.execute_command("BGETLEASE", key, 10_000, 20_000)
    if token is None:
        return compute() if value is None else value
    try:
        value = compute()
    except Exception:
        cache.execute_command("DELLEASE", key, token)
        raise
    cache.execute_command("SET", key, value, "PX", ttl_ms, "IFLEASE", token)
    return value


with ThreadPoolExecutor(10) as pool:
    reports = set(pool.map(lambda _: get_or_compute("report", 60_000, query_database), range(10)))
print(reports, len(queries))  # {'42 orders'} 1
