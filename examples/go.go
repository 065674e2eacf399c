package main

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

func main() {
	ctx := context.Background()
	cache := redis.NewClient(&redis.Options{
		Addr:        "localhost:6379",
		ReadTimeout: 5 * time.Second,
		MaintNotificationsConfig: &maintnotifications.Config{
			EndpointType: maintnotifications.EndpointTypeNone,
		},
	})
	defer cache.Close()

	if err := cache.Set(ctx, "user:7", "Ada", time.Minute).Err(); err != nil {
		panic(err)
	}
	fmt.Println(cache.Get(ctx, "user:7").Val()) // Ada
	fmt.Println(cache.Incr(ctx, "visits").Val()) // 1
	for keys := cache.Scan(ctx, 0, "user:*", 0).Iterator(); keys.Next(ctx); {
		fmt.Println(keys.Val()) // user:7
	}
}
