"""Calls every route and method with the clients that openapi-python-client and protoc generated."""

import importlib
import os
import pkgutil
import unittest
from io import BytesIO

import grpc
from grpc_health.v1 import health_pb2, health_pb2_grpc
from http_client import Client, api
from http_client.models import (
    CreateKeyBody,
    Pairs,
    PutValueKeep,
    RegisterBody,
    SetBase64Body,
)
from http_client.types import File
from jackdaw.cache.v1 import cache_pb2 as cache
from jackdaw.cache.v1 import cache_pb2_grpc
from jackdaw.cluster.v1 import cluster_pb2, cluster_pb2_grpc

BYTES = b"\xff\x00"
# An address without a member. Removing a real one would end it.
ABSENT = "127.0.0.1:1"


class HttpTest(unittest.TestCase):
    def setUp(self):
        self.client = Client(base_url=os.environ["URL"])
        self.called = set()

    def call(self, name, *args, **kwargs):
        """Returns the parsed body, or the headers if there is none."""
        self.called.add(name)
        module = importlib.import_module(f"http_client.api.{name}")
        response = module.sync_detailed(*args, client=self.client, **kwargs)
        self.assertLess(response.status_code, 300, response.content)
        return response.headers if response.parsed is None else response.parsed

    def test_every_route(self):
        pairs = Pairs.from_dict({"a": 1, "b": [2]})
        self.assertEqual(self.call("pairs.set_pairs", body=pairs, ttl="1h").set_, 2)
        self.assertEqual(self.call("pairs.get_value", "b"), [2])
        self.assertEqual(self.call("pairs.get_pairs", body=["a", "none"]).to_dict(), {"a": 1})
        self.assertEqual(self.call("pairs.increment", "a", by=4), 5)
        self.assertEqual(self.call("pairs.search", prefix="a"), ["a"])
        self.assertEqual(self.call("pairs.search", prefix="a", values=True).to_dict(), {"a": 5})
        self.assertEqual(self.call("pairs.get_all").to_dict(), {"a": 5, "b": [2]})
        self.assertEqual(self.call("invalidation.invalidate", prefix="a", dryrun=True).keys, 1)
        self.assertEqual(self.call("pairs.delete_keys", body=["a", "b", "none"]).deleted, 2)

        self.call("texts.post_bytes", "k/1", body=File(payload=BytesIO(BYTES)))
        self.assertEqual(self.call("texts.get_bytes", "k/1").payload.read(), BYTES)
        self.call("texts.put_value", "k/1", body={"price": 6}, if_match="*", cache_tag="a, b")
        self.assertEqual(self.call("invalidation.invalidate", tags="b", dryrun=True).keys, 1)
        self.assertEqual(self.call("pairs.get_value", "k/1"), {"price": 6})
        self.assertIn("etag", self.call("texts.patch_ttl", "k/1", ttl="5m"))
        self.assertIn("x-jackdaw-ttl-ms", self.call("texts.get_bytes_head", "k/1"))
        token = self.call("texts.get_bytes_head", "k/1", cache_lease="1m; refresh=1h")["cache-lease-token"]
        self.call("texts.put_value", "k/1", body={"price": 7}, cache_lease_token=token, keep=PutValueKeep.TTLTAGS)
        self.assertEqual(self.call("invalidation.invalidate", tags="b", dryrun=True).keys, 1)
        self.call("texts.delete_value", "k/1")

        created = self.call("keys.create_key", body=CreateKeyBody(key="k", value=1))
        self.assertEqual(created.value, 1)
        self.assertEqual(self.call("keys.get_key", "k").to_dict(), {"key": "k", "value": 1})
        self.assertTrue(self.call("cluster.explain", "k").to_dict())
        self.assertIn("hotKeys", self.call("cluster.top").to_dict())
        self.call("keys.delete_key", "k")
        self.call("base64.set_base_64", "k", body=SetBase64Body(value="/wA="))
        self.assertEqual(self.call("base64.get_base_64", "k").value, "/wA=")
        self.assertTrue(self.call("base64.delete_base_64", "k").deleted)

        self.assertEqual(self.call("commands.run_command", body=["HSET", "h", "n", 1]).result, 1)
        for name in ["run_pipeline", "run_transaction"]:
            replies = self.call(f"commands.{name}", body=[["HGET", "h", "n"], ["GET", "h"]])
            self.assertEqual([replies[0].result, replies[1].error[:9]], ["1", "WRONGTYPE"])

        report = self.call("cluster.cluster", ranges=True)
        self.assertEqual([report.members[0].state, report.unserved_slots], ["alive", 0])
        self.assertTrue(report.members[0].stats.ready)
        gossip = report.members[0].addresses.gossip
        self.assertEqual(self.call("cluster.register", body=RegisterBody(address=gossip)).state, "member")
        self.call("invalidation.flush")
        self.call("invalidation.post_flush")
        for name in ["live", "ping", "ready", "readiness"]:
            self.assertEqual(self.call(f"probes.{name}"), "OK")

        self.assertEqual(self.call("invalidation.watch_head", prefix="a")["content-type"], "text/event-stream")

        self.call("console.console_keys", prefix="a")
        self.call("console.console_overview")
        self.assertIn("<html", self.call("console.console"))
        self.assertIn("<html", self.call("documents.docs"))
        self.assertIn("paths", self.call("documents.open_api").to_dict())
        self.assertEqual(self.call("cluster.register", body=RegisterBody(address=ABSENT)).address, ABSENT)
        self.assertIsNone(self.call("cluster.unregister", ABSENT).member)

        # HEAD is GET without a body, and this client cannot read a stream.
        skipped = ("_head", "invalidation.watch")
        for _, package, _ in pkgutil.iter_modules(api.__path__):
            path = [f"{api.__path__[0]}/{package}"]
            for _, name, _ in pkgutil.iter_modules(path):
                if not f"{package}.{name}".endswith(skipped):
                    self.assertIn(f"{package}.{name}", self.called)


class Calls(grpc.UnaryUnaryClientInterceptor, grpc.UnaryStreamClientInterceptor):
    def __init__(self):
        self.methods = set()

    def intercept_unary_unary(self, continuation, details, request):
        self.methods.add(details.method)
        return continuation(details, request)

    intercept_unary_stream = intercept_unary_unary


class GrpcTest(unittest.TestCase):
    def test_every_method(self):
        calls = Calls()
        channel = grpc.intercept_channel(grpc.insecure_channel(os.environ["GRPC"]), calls)
        stub = cache_pb2_grpc.CacheStub(channel)
        version = stub.Set(cache.SetRequest(key=BYTES, value=b"1", ttl_ms=60_000)).version
        self.assertEqual(stub.Get(cache.GetRequest(key=BYTES)).version, version)
        stub.Set(cache.SetRequest(key=BYTES, value=b"2", if_version=version))
        self.assertEqual(stub.Increment(cache.IncrementRequest(key=BYTES, by=2**53)).value, 2**53 + 2)
        stub.Expire(cache.ExpireRequest(key=BYTES))
        self.assertEqual(stub.Get(cache.GetRequest(key=BYTES)).expires_at_ms, 0)
        stub.SetMany(cache.SetManyRequest(pairs=[cache.Pair(key=b"a", value=b"x"), cache.Pair(key=b"b", value=b"y")]))
        entries = stub.GetMany(cache.GetManyRequest(keys=[b"b", b"none", b"a"])).entries
        self.assertEqual([entry.value for entry in entries], [b"y", b"x"])
        found = [entry.key for page in stub.Search(cache.SearchRequest(prefix=b"a")) for entry in page.entries]
        self.assertEqual(found, [b"a"])
        self.assertEqual(stub.DeleteMany(cache.DeleteManyRequest(keys=[b"a", b"b", b"none"])).deleted, 2)
        watch = stub.Watch(cache.WatchRequest(prefix=BYTES))
        changes = (change for response in watch for change in response.changes)
        self.assertEqual(next(changes).cause, cache.CAUSE_RESET)
        self.assertTrue(stub.Delete(cache.DeleteRequest(key=BYTES)).existed)
        self.assertEqual(next(changes), cache.Change(cause=cache.CAUSE_DELETE, key=BYTES))
        watch.cancel()
        lease = cache.GetLeaseRequest(key=b"tagged", lease_ms=60_000)
        self.assertTrue(stub.DeleteLease(cache.DeleteLeaseRequest(key=b"tagged", token=stub.GetLease(lease).token)).ended)
        stub.Set(cache.SetRequest(key=b"tagged", value=b"v", tags=[b"t"], if_lease=stub.GetLease(lease).token))
        self.assertEqual(stub.Invalidate(cache.InvalidateRequest(tags=[b"t"], dry_run=True)).keys, 1)
        self.assertEqual(list(stub.Flush(cache.FlushRequest()).unreached), [])

        cluster = cluster_pb2_grpc.ClusterStub(channel)
        member = cluster.Describe(cluster_pb2.DescribeRequest()).members[0]
        self.assertTrue(cluster.Register(cluster_pb2.RegisterRequest(address=member.addresses.gossip)).met)
        cluster.Register(cluster_pb2.RegisterRequest(address=ABSENT))
        cluster.Unregister(cluster_pb2.UnregisterRequest(member=ABSENT))
        for service in [*cache.DESCRIPTOR.services_by_name.values(), *cluster_pb2.DESCRIPTOR.services_by_name.values()]:
            for method in service.methods:
                self.assertIn(f"/{service.full_name}/{method.name}", calls.methods)

        health = health_pb2_grpc.HealthStub(channel)
        status = health.Check(health_pb2.HealthCheckRequest(service="jackdaw.cache.v1.Cache")).status
        self.assertEqual(status, health_pb2.HealthCheckResponse.SERVING)


if __name__ == "__main__":
    unittest.main(verbosity=2)
