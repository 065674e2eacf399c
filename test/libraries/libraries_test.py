"""redis-py, Celery, Django's RedisCache and django-redis, with REDIS_PORT on this machine."""

import os
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import django
import redis
from celery import Celery
from celery.contrib.testing.worker import start_worker
from django.conf import settings

PORT = int(os.environ["REDIS_PORT"])
URL = f"redis://127.0.0.1:{PORT}"
DJANGO_REDIS = "django_redis.cache.RedisCache"

settings.configure(
    CACHES={
        "default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": URL},
        "django-redis": {"BACKEND": DJANGO_REDIS, "LOCATION": f"{URL}/1"},
        "other": {"BACKEND": DJANGO_REDIS, "LOCATION": f"{URL}/2"},
    },
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
)
django.setup()

from django.contrib.sessions.backends.cache import SessionStore  # noqa: E402
from django.core.cache import caches  # noqa: E402

PAGES = {f"page:{i}": {"title": f"Page {i}"} for i in range(50)}


def connect(database=0):
    return redis.Redis(port=PORT, db=database, decode_responses=True)


def in_threads(task, threads=4):
    """Runs a task once in each thread. Raises its first error."""
    with ThreadPoolExecutor(threads) as pool:
        for future in [pool.submit(task) for _ in range(threads)]:
            future.result()


class RedisPy(unittest.TestCase):
    def setUp(self):
        self.client = connect()
        self.client.flushall()

    def test_pipeline_of_several_keys_is_a_transaction(self):
        with self.client.pipeline() as pipe:
            for name in PAGES:
                pipe.set(name, name, ex=60)
            pipe.mget(list(PAGES))
            self.assertEqual(pipe.execute()[-1], list(PAGES))

    def test_watch_moves_amounts_between_two_keys(self):
        self.client.mset({"account:1": 100, "account:2": 0})

        def move(pipe):
            source, target = int(pipe.get("account:1")), int(pipe.get("account:2"))
            pipe.multi()
            pipe.mset({"account:1": source - 1, "account:2": target + 1})

        def worker():
            client = connect()
            for _ in range(10):
                client.transaction(move, "account:1", "account:2")

        in_threads(worker)
        self.assertEqual(self.client.mget("account:1", "account:2"), ["60", "40"])

    def test_lock_excludes_other_threads(self):
        self.client.set("stock", 0)

        def worker():
            client = connect()
            for _ in range(5):
                with client.lock("lock:stock", timeout=60, sleep=0.005):
                    client.set("stock", int(client.get("stock")) + 1)

        in_threads(worker)
        self.assertEqual(self.client.get("stock"), "20")

    def test_script_runs_by_its_hash(self):
        take = self.client.register_script("return redis.call('DECRBY', KEYS[1], ARGV[1])")
        self.assertEqual([take(["tokens"], [2]), take(["tokens"], [3])], [-2, -5])

    def test_databases_are_separate(self):
        self.client.set("where", "zero")
        other = connect(database=3)
        other.set("where", "three")
        other.flushdb()
        self.assertEqual([self.client.get("where"), other.get("where")], ["zero", None])

    def test_value_of_5_mib(self):
        value = "0123456789abcdef" * (5 << 16)
        self.client.set("report", value)
        self.assertTrue(self.client.get("report") == value)

    def test_key_expires(self):
        self.client.set("short", "x", px=200)
        while self.client.exists("short"):
            time.sleep(0.02)
        self.assertEqual(self.client.ttl("short"), -2)

    def test_scan_returns_each_key_once(self):
        self.client.mset({f"user:{i}": i for i in range(1000)} | PAGES.fromkeys(PAGES, 1))
        found = list(self.client.scan_iter("user:*", count=100))
        self.assertEqual([len(found), len(set(found))], [1000, 1000])


class DjangoCache(unittest.TestCase):
    """The uses that Django's own backend and django-redis share."""

    backend = "default"

    def setUp(self):
        self.cache = caches[self.backend]
        self.cache.clear()

    def test_many_keys(self):
        self.cache.set_many(PAGES, timeout=60)
        self.assertEqual(self.cache.get_many(PAGES), PAGES)
        self.cache.delete_many(PAGES)
        self.assertEqual(self.cache.get_many(PAGES), {})

    def test_incr_from_several_threads_loses_no_count(self):
        self.cache.set("visits", 0)
        in_threads(lambda: [self.cache.incr("visits") for _ in range(50)])
        self.assertEqual(self.cache.get("visits"), 200)

    def test_add_and_touch(self):
        self.assertEqual([self.cache.add("a", 1), self.cache.add("a", 2)], [True, False])
        self.assertEqual([self.cache.touch("a", 0), self.cache.get("a")], [True, None])


class CeleryWorker(unittest.TestCase):
    def test_worker_gets_the_tasks_and_their_results_come_back(self):
        app = Celery(broker=URL, backend=URL)

        @app.task(name="add")
        def add(one, other):
            return one + other

        with start_worker(app, pool="solo", perform_ping_check=False):
            self.assertEqual([add.delay(i, 1).get(timeout=30) for i in range(5)], [1, 2, 3, 4, 5])


class DjangoSession(unittest.TestCase):
    def test_session_lasts_until_it_is_flushed(self):
        session = SessionStore()
        session["cart"] = [1, 2]
        session.save()
        self.assertEqual(SessionStore(session.session_key)["cart"], [1, 2])
        session.flush()
        self.assertEqual(SessionStore(session.session_key).get("cart"), None)


class DjangoRedis(DjangoCache):
    backend = "django-redis"

    def test_lock(self):
        with self.cache.lock("job", timeout=60):
            self.assertFalse(self.cache.lock("job").acquire(blocking=False))
        self.assertTrue(self.cache.lock("job", timeout=60).acquire(blocking=False))

    def test_delete_pattern_leaves_other_databases_alone(self):
        caches["other"].set("page:1", "kept")
        self.cache.set_many(PAGES)
        self.assertEqual(self.cache.delete_pattern("page:*"), len(PAGES))
        self.assertEqual([self.cache.keys("*"), caches["other"].get("page:1")], [[], "kept"])


if __name__ == "__main__":
    unittest.main(verbosity=2)
