// Package clients calls every method of the cache with the client that protoc generated, at the
// address GRPC.
package clients

import (
	"context"
	"os"
	"path"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	cachev1 "jackdaw/cache/v1"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect[T comparable](t *testing.T, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestCache(t *testing.T) {
	called := map[string]bool{}
	record := func(ctx context.Context, method string, request, reply any, connection *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
		called[path.Base(method)] = true
		return invoke(ctx, method, request, reply, connection, options...)
	}
	connection := must(grpc.NewClient(os.Getenv("GRPC"), grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithUnaryInterceptor(record)))
	defer connection.Close()
	client, ctx := cachev1.NewCacheClient(connection), t.Context()
	key, tags := []byte("visits"), [][]byte{[]byte("t")}

	lease := &cachev1.GetLeaseRequest{Key: key, LeaseMs: 60_000}
	token := must(client.GetLease(ctx, lease)).Token
	expect(t, must(client.DeleteLease(ctx, &cachev1.DeleteLeaseRequest{Key: key, Token: token})).Ended, true)
	condition := &cachev1.SetRequest_IfLease{IfLease: must(client.GetLease(ctx, lease)).Token}
	must(client.Set(ctx, &cachev1.SetRequest{Key: key, Value: []byte("1"), Tags: tags, Condition: condition}))
	expect(t, must(client.Increment(ctx, &cachev1.IncrementRequest{Key: key, By: proto.Int64(4)})).Value, 5)
	must(client.Expire(ctx, &cachev1.ExpireRequest{Key: key, TtlMs: proto.Uint64(60_000)}))
	expect(t, must(client.Get(ctx, &cachev1.GetRequest{Key: key})).ExpiresAtMs > 0, true)
	expect(t, must(client.Invalidate(ctx, &cachev1.InvalidateRequest{Tags: tags, DryRun: true})).Keys, 1)
	page := must(must(client.Search(ctx, &cachev1.SearchRequest{Prefix: key, Values: true})).Recv())
	expect(t, string(page.Entries[0].Value), "5")
	changes := must(must(client.Watch(ctx, &cachev1.WatchRequest{})).Recv()).Changes
	expect(t, changes[0].Cause, cachev1.Cause_CAUSE_RESET)
	expect(t, must(client.Delete(ctx, &cachev1.DeleteRequest{Key: key})).Existed, true)

	keys := [][]byte{key, []byte("none")}
	must(client.SetMany(ctx, &cachev1.SetManyRequest{Pairs: []*cachev1.Pair{{Key: key, Value: []byte("6")}}}))
	expect(t, len(must(client.GetMany(ctx, &cachev1.GetManyRequest{Keys: keys})).Entries), 1)
	expect(t, must(client.DeleteMany(ctx, &cachev1.DeleteManyRequest{Keys: keys})).Deleted, 1)
	expect(t, len(must(client.Flush(ctx, &cachev1.FlushRequest{})).Unreached), 0)

	for _, method := range cachev1.Cache_ServiceDesc.Methods {
		if !called[method.MethodName] {
			t.Errorf("%s was not called", method.MethodName)
		}
	}
}
