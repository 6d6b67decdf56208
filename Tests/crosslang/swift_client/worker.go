// The Go counterpart of Tests/Client/FaultWorker, for the tests and the benchmarks. The role `lock` holds its lock until `stop`.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.uber.org/zap"
)

func main() {
	// The keepalive is the Swift client's default.
	config := clientv3.Config{Endpoints: os.Args[2:], DialKeepAliveTime: 10 * time.Second, DialKeepAliveTimeout: 5 * time.Second}
	if folder := os.Getenv("TLS_DIRECTORY"); folder != "" {
		files := transport.TLSInfo{TrustedCAFile: folder + "/ca.pem", CertFile: folder + "/client.pem", KeyFile: folder + "/client.key"}
		config.TLS, config.Username, config.Password = must(files.ClientConfig()), "app", os.Getenv("PASSWORD")
	}
	config.Logger = zap.NewNop()
	client := must(clientv3.New(config))
	ctx, cancel := context.WithCancel(context.Background())
	var roles sync.WaitGroup
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		words := strings.Fields(input.Text())
		if words[0] == "stop" {
			cancel()
			roles.Wait()
			ctx, cancel = context.WithCancel(context.Background())
			report("stopped", "")
			continue
		}
		roles.Add(1)
		go func() {
			defer roles.Done()
			session := must(concurrency.NewSession(client))
			defer session.Close()
			run(ctx, session, words)
			<-ctx.Done()
		}()
	}
	cancel()
}

func run(ctx context.Context, session *concurrency.Session, words []string) {
	name, target := os.Args[1], words[1]
	election := concurrency.NewElection(session, target)
	registry := must(endpoints.NewManager(session.Client(), target))
	switch words[0] {
	case "lock":
		mutex := concurrency.NewMutex(session, target)
		err := lock(ctx, mutex, words[3:])
		if errors.Is(err, concurrency.ErrLocked) || errors.Is(err, context.DeadlineExceeded) {
			// After a timeout of its first request, the mutex leaves its key.
			check(session.Close())
			report("busy", target)
			return
		}
		check(err)
		report("held", mutex.Key())
	case "probe":
		probe(ctx, session.Client(), target)
	case "contend":
		for ctx.Err() == nil {
			contend(ctx, session.Client(), target, must(time.ParseDuration(words[2]+"s")))
		}
	case "campaign":
		check(election.Campaign(ctx, name))
		report("held", election.Key())
	case "observe":
		for response := range election.Observe(ctx) {
			report("leader", string(response.Kvs[0].Value))
		}
	case "register":
		instance := endpoints.Endpoint{Addr: name, Metadata: "go"}
		check(registry.AddEndpoint(context.Background(), target+"/"+name, instance, clientv3.WithLease(session.Lease())))
	case "discover":
		instances := map[string]string{}
		for updates := range must(registry.NewWatchChannel(ctx)) {
			for _, update := range updates {
				delete(instances, update.Key)
				if update.Op == endpoints.Add {
					instances[update.Key] = fmt.Sprintf("%s=%v", update.Endpoint.Addr, update.Endpoint.Metadata)
				}
			}
			report("instances", strings.Join(slices.Sorted(maps.Values(instances)), " "))
		}
	}
}

// Like Kubernetes, it requires a leader for its watch, and creates the watch again when there is none.
func probe(ctx context.Context, client *clientv3.Client, key string) {
	session := must(concurrency.NewSession(client, concurrency.WithTTL(must(strconv.Atoi(os.Getenv("TTL"))))))
	go func() {
		<-session.Done()
		report("lost", "")
	}()
	go func() {
		for next := int64(1); ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
			for response := range client.Watch(clientv3.WithRequireLeader(ctx), key, clientv3.WithRev(next)) {
				for _, event := range response.Events {
					report("event", string(event.Kv.Value))
					next = event.Kv.ModRevision + 1
				}
			}
		}
	}()
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		limited, cancel := context.WithTimeout(ctx, time.Second)
		if _, err := client.Put(limited, "app/own/"+os.Args[1], ""); err == nil {
			report("put", "")
		}
		cancel()
	}
}

// Holds the lock again and again, until an error. Like most programs, it neither requires a leader nor limits the wait.
func contend(ctx context.Context, client *clientv3.Client, name string, duration time.Duration) {
	defer time.Sleep(200 * time.Millisecond)
	session, err := concurrency.NewSession(client, concurrency.WithTTL(must(strconv.Atoi(os.Getenv("TTL")))))
	if err != nil {
		return
	}
	defer session.Close()
	for mutex := concurrency.NewMutex(session, name); mutex.Lock(ctx) == nil; time.Sleep(time.Second) {
		report("held", mutex.Key())
		time.Sleep(duration)
		if mutex.Unlock(ctx) != nil {
			return
		}
	}
}

func lock(ctx context.Context, mutex *concurrency.Mutex, timeout []string) error {
	if len(timeout) == 0 {
		return mutex.Lock(ctx)
	}
	if timeout[0] == "0" {
		return mutex.TryLock(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, must(time.ParseDuration(timeout[0]+"s")))
	defer cancel()
	err := mutex.Lock(ctx)
	if err != nil && ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

// The time is always 0, because the test does not use it.
func report(kind, field string) {
	fmt.Printf("0\t%s\t%s\n", kind, field)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
