"""Callers with redis-py, in threads and with asyncio. See roll.ts.

A client from `from_url` repeats no command, so each closed connection can cause an error.
"""

import asyncio
import os
import sys
from concurrent.futures import ThreadPoolExecutor

import redis
import redis.asyncio
from redis.maint_notifications import EndpointType, MaintNotificationsConfig


def connect(module):
    options = {}
    if os.environ["ENDPOINT_TYPE"] == "none":
        options["maint_notifications_config"] = MaintNotificationsConfig(endpoint_type=EndpointType.NONE)
    return module.from_url(os.environ["CACHE_URL"], **options)


async def call(library, increment, end):
    while not end.done():
        try:
            await increment(library)
            print(library, "ok", flush=True)
        except Exception as error:
            print(library, repr(error), flush=True)
        await asyncio.sleep(0.04)


async def main():
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(10))
    end = asyncio.create_task(asyncio.to_thread(sys.stdin.read))
    blocking = connect(redis)
    async with connect(redis.asyncio) as client:
        await asyncio.gather(
            *(call("redis-py", lambda key: asyncio.to_thread(blocking.incr, key), end) for _ in range(4)),
            *(call("redis-py-asyncio", client.incr, end) for _ in range(4)),
        )


asyncio.run(main())
