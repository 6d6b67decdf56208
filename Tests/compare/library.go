// The loads of `martlet-bench library`, with Go's clientv3.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"log"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const key, lockName, ttlSeconds = "00000000", "bench/lock", 600

// The number of goroutines that put the watched key.
const writers = 16

var (
	endpoints = flag.String("endpoints", "", "comma-separated endpoints")
	clients   = flag.Int("clients", 1, "number of goroutines")
	total     = flag.Int("total", 10000, "number of operations")
	valueSize = flag.Int("val-size", 8, "value size in bytes")
	ctx       = context.Background()
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
}

// prepare returns one goroutine's operation.
func prepare(client *clientv3.Client, operation, value string) func() {
	switch operation {
	case "put":
		return func() { must(client.Put(ctx, key, value)) }
	case "get":
		return func() { must(client.Get(ctx, key)) }
	case "lock":
		session := must(concurrency.NewSession(client, concurrency.WithTTL(ttlSeconds)))
		return func() {
			mutex := concurrency.NewMutex(session, lockName)
			check(mutex.Lock(ctx))
			check(mutex.Unlock(ctx))
		}
	case "with-lock":
		return func() {
			session := must(concurrency.NewSession(client, concurrency.WithTTL(ttlSeconds)))
			check(concurrency.NewMutex(session, lockName).Lock(ctx))
			// Revoking the lease releases the lock.
			check(session.Close())
		}
	case "watch":
		responses := client.Watch(ctx, key)
		unread := 0
		return func() {
			for unread == 0 {
				response := <-responses
				check(response.Err())
				unread = len(response.Events)
			}
			unread--
		}
	}
	panic("unknown operation " + operation)
}

func main() {
	flag.Parse()
	operation, value := flag.Arg(0), strings.Repeat("v", *valueSize)
	client := must(clientv3.New(clientv3.Config{Endpoints: strings.Split(*endpoints, ",")}))
	must(client.Put(ctx, key, value))
	steps := make([]func(), *clients)
	for index := range steps {
		steps[index] = prepare(client, operation, value)
	}
	latencies := make([][]time.Duration, *clients)
	var started atomic.Int64
	var group sync.WaitGroup
	cpu, start := cpuSeconds(), time.Now()
	if operation == "watch" {
		for range writers {
			go func() {
				for started.Add(1) <= int64(*total / *clients) {
					must(client.Put(ctx, key, value))
				}
			}()
		}
	}
	for index, step := range steps {
		group.Add(1)
		go func() {
			defer group.Done()
			if operation == "watch" {
				for range *total / *clients {
					step()
				}
				return
			}
			for started.Add(1) <= int64(*total) {
				begin := time.Now()
				step()
				latencies[index] = append(latencies[index], time.Since(begin))
			}
		}()
	}
	group.Wait()
	seconds, cpu := time.Since(start).Seconds(), cpuSeconds()-cpu
	all := slices.Concat(latencies...)
	slices.Sort(all)
	percentile := func(percent int) float64 {
		if len(all) == 0 {
			return 0
		}
		return all[len(all)*percent/100].Seconds() * 1000
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{
		"rate":                float64(*total) / seconds,
		"cpuMicroseconds":     cpu * 1e6 / float64(*total),
		"latencyMilliseconds": map[string]float64{"p50": percentile(50), "p99": percentile(99)},
	}))
}
