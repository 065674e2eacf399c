// Callers with go-redis, which share a pool. See roll.ts.
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

func main() {
	options, err := redis.ParseURL(os.Getenv("CACHE_URL"))
	if err != nil {
		panic(err)
	}
	if os.Getenv("ENDPOINT_TYPE") == "none" {
		options.MaintNotificationsConfig = &maintnotifications.Config{EndpointType: maintnotifications.EndpointTypeNone}
	}
	client := redis.NewClient(options)
	var ended atomic.Bool
	var callers sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			for !ended.Load() {
				if err := client.Incr(context.Background(), "go-redis").Err(); err != nil {
					fmt.Println("go-redis", err)
				} else {
					fmt.Println("go-redis ok")
				}
				time.Sleep(40 * time.Millisecond)
			}
		})
	}
	io.ReadAll(os.Stdin)
	ended.Store(true)
	callers.Wait()
}
