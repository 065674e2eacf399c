"""upstash-redis, with UPSTASH_REDIS_REST_URL.

Each test has keys of its own. Retries are off, so that they hide no failed request.
"""

import asyncio
import os
import unittest
import uuid

from upstash_redis import Redis
from upstash_redis.asyncio import Redis as AsyncRedis
from upstash_redis.errors import UpstashError

URL = os.environ["UPSTASH_REDIS_REST_URL"].rstrip("/")
TOKEN = os.environ["UPSTASH_REDIS_REST_TOKEN"]
TEXT = 'Ada "€😀"\n'


class Base64Test(unittest.TestCase):
    encoding = "base64"

    def setUp(self):
        self.options = dict(url=URL, token=TOKEN, rest_retries=0, rest_encoding=self.encoding)
        self.redis = Redis(**self.options)
        self.prefix = f"{uuid.uuid4()}:"

    def tearDown(self):
        self.redis.delete(*self.redis.keys(self.key("*")))
        self.redis.close()

    def key(self, name):
        return f"{self.prefix}{name}"

    def test_values(self):
        redis, key = self.redis, self.key
        self.assertTrue(redis.set(key("text"), TEXT, ex=600))
        redis.set(key("ok"), "OK")
        self.assertEqual(redis.mget(key("text"), key("none"), key("ok")), [TEXT, None, "OK"])
        redis.hset(key("hash"), values={"name": TEXT, "visits": 1})
        self.assertEqual(redis.hgetall(key("hash")), {"name": TEXT, "visits": "1"})
        redis.zadd(key("scores"), {"a": 1.5})
        self.assertEqual(redis.zrange(key("scores"), 0, -1, withscores=True), [("a", 1.5)])
        self.assertEqual(redis.eval("return redis.call('TYPE', KEYS[1])", [key("hash")]), "hash")
        with self.assertRaisesRegex(UpstashError, "WRONGTYPE"):
            redis.incr(key("hash"))
        with self.assertRaisesRegex(UpstashError, "needs a connection"):
            redis.execute(["WATCH", key("hash")])

    def test_pipeline_and_transaction(self):
        for count, batch in enumerate([self.redis.pipeline(), self.redis.multi()], 1):
            for i in range(50):
                batch.incr(self.key(i))
            self.assertEqual(batch.exec(), [count] * 50)

    def test_asyncio(self):
        async def count():
            async with AsyncRedis(**self.options) as redis:
                # A port forwarder in front of the ingress may reset a larger burst of new connections.
                at_once = asyncio.Semaphore(3)

                async def increment():
                    async with at_once:
                        return await redis.incr(self.key("n"))

                return await asyncio.gather(*[increment() for _ in range(20)])

        self.assertEqual(sorted(asyncio.run(count())), list(range(1, 21)))


class PlainTest(Base64Test):
    encoding = None


if __name__ == "__main__":
    unittest.main(verbosity=2)
