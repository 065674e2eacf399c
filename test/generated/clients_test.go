// Package clients calls the cache with the client that protoc generated, at the address GRPC.
package clients

import (
	"os"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	cachev1 "jackdaw/cache/v1"
)

func TestCache(t *testing.T) {
	connection, err := grpc.NewClient(os.Getenv("GRPC"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close()
	client := cachev1.NewCacheClient(connection)
	key := []byte("visits")
	if _, err := client.Set(t.Context(), &cachev1.SetRequest{Key: key, Value: []byte("1")}); err != nil {
		t.Fatal(err)
	}
	sum, err := client.Increment(t.Context(), &cachev1.IncrementRequest{Key: key, By: proto.Int64(4)})
	if err != nil || sum.Value != 5 {
		t.Fatal(sum, err)
	}
	entries, err := client.GetMany(t.Context(), &cachev1.GetManyRequest{Keys: [][]byte{key, []byte("none")}})
	if err != nil || len(entries.Entries) != 1 || string(entries.Entries[0].Value) != "5" {
		t.Fatal(entries, err)
	}
	if deleted, err := client.Delete(t.Context(), &cachev1.DeleteRequest{Key: key}); err != nil || !deleted.Existed {
		t.Fatal(deleted, err)
	}
}
