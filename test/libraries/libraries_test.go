// Package libraries tests go-redis, redsync and rueidis, with REDIS_PORT on this machine.
package libraries

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
	"github.com/redis/rueidis"
)

const workers = 4

func connect(t *testing.T) *redis.Client {
	client := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + os.Getenv("REDIS_PORT")})
	t.Cleanup(func() { client.Close() })
	check(t, client.FlushAll(t.Context()).Err())
	return client
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// parallel runs a task in several goroutines and reports their errors.
func parallel(t *testing.T, task func() error) {
	var group sync.WaitGroup
	for range workers {
		group.Go(func() {
			if err := task(); err != nil {
				t.Error(err)
			}
		})
	}
	group.Wait()
}

func expect(t *testing.T, client *redis.Client, key string, want int) {
	t.Helper()
	got, err := client.Get(t.Context(), key).Int()
	check(t, err)
	if got != want {
		t.Errorf("%s is %d, not %d", key, got, want)
	}
}

func TestTransactionOfSeveralKeysAndScan(t *testing.T) {
	client := connect(t)
	var keys []string
	_, err := client.TxPipelined(t.Context(), func(pipe redis.Pipeliner) error {
		for i := range 50 {
			keys = append(keys, fmt.Sprintf("user:%02d", i))
			pipe.Set(t.Context(), keys[i], i, time.Minute)
		}
		return nil
	})
	check(t, err)
	var found []string
	scan := client.Scan(t.Context(), 0, "user:*", 0).Iterator()
	for scan.Next(t.Context()) {
		found = append(found, scan.Val())
	}
	check(t, scan.Err())
	slices.Sort(found)
	if !slices.Equal(found, keys) {
		t.Errorf("the scan found %v", found)
	}
}

func TestWatchLosesNoIncrement(t *testing.T) {
	client := connect(t)
	check(t, client.MSet(t.Context(), "left", 0, "right", 0).Err())
	increment := func(tx *redis.Tx) error {
		left, err := tx.Get(t.Context(), "left").Int()
		if err != nil {
			return err
		}
		_, err = tx.TxPipelined(t.Context(), func(pipe redis.Pipeliner) error {
			return pipe.MSet(t.Context(), "left", left+1, "right", left+1).Err()
		})
		return err
	}
	parallel(t, func() error {
		for done := 0; done < 10; {
			err := client.Watch(t.Context(), increment, "left", "right")
			if err == nil {
				done++
			} else if !errors.Is(err, redis.TxFailedErr) {
				return err
			}
		}
		return nil
	})
	expect(t, client, "left", 10*workers)
	expect(t, client, "right", 10*workers)
}

func TestRedsyncMutexExcludesOthers(t *testing.T) {
	client := connect(t)
	check(t, client.Set(t.Context(), "stock", 0, 0).Err())
	locks := redsync.New(goredis.NewPool(client))
	parallel(t, func() error {
		mutex := locks.NewMutex("lock:stock", redsync.WithExpiry(time.Minute), redsync.WithTries(5000), redsync.WithRetryDelay(10*time.Millisecond))
		for range 5 {
			lockErr := mutex.LockContext(t.Context())
			stock, readErr := client.Get(t.Context(), "stock").Int()
			writeErr := client.Set(t.Context(), "stock", stock+1, 0).Err()
			_, unlockErr := mutex.UnlockContext(t.Context())
			if err := errors.Join(lockErr, readErr, writeErr, unlockErr); err != nil {
				return err
			}
		}
		return nil
	})
	expect(t, client, "stock", 5*workers)
}

func TestRueidisDropsValuesThatOthersChange(t *testing.T) {
	writer := connect(t)
	client, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{"127.0.0.1:" + os.Getenv("REDIS_PORT")}})
	check(t, err)
	defer client.Close()
	read := func(key string) rueidis.RedisResult {
		return client.DoCache(t.Context(), client.B().Get().Key(key).Cache(), time.Minute)
	}
	hits := 0
	for i := range 50 {
		key := fmt.Sprintf("user:%02d", i)
		check(t, writer.Set(t.Context(), key, "old", 0).Err())
		check(t, read(key).Error())
		if read(key).IsCacheHit() {
			hits++
		}
		check(t, writer.Set(t.Context(), key, "new", 0).Err())
		for {
			value, err := read(key).ToString()
			check(t, err)
			if value == "new" {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
	// The server empties the cache when it may have missed changes, for example after a pause.
	if hits == 0 {
		t.Error("nothing was cached")
	}
}
