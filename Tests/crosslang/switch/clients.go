// Clients that write, watch and hold locks until their input ends, and then check that nothing was lost.
// For each line of input, they wait until all of them work, and print the longest pause in writes since the last one.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

const count = 8

var (
	mutex        sync.Mutex
	acknowledged = map[string]int64{}
	newest       [count]int64
	seen         [count]map[string]int64
	watched      [count]int64
	lastWrite    time.Time
	pause        time.Duration
	background   = context.Background()
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Panic(err)
	}
	return value
}

func write(index int, client *clientv3.Client) {
	for number := 0; ; number++ {
		key := fmt.Sprintf("load/%d/%d", index, number)
		limit, cancel := context.WithTimeout(background, 2*time.Second)
		response, err := client.Put(limit, key, "v")
		cancel()
		mutex.Lock()
		if err == nil {
			acknowledged[key], newest[index] = response.Header.Revision, response.Header.Revision
			pause, lastWrite = max(pause, time.Since(lastWrite)), time.Now()
		}
		mutex.Unlock()
		time.Sleep(20 * time.Millisecond)
	}
}

// The writers make all revisions, so a gap is a missed event.
func watch(index int, client *clientv3.Client, last int64) {
	for response := range client.Watch(background, "load/", clientv3.WithPrefix(), clientv3.WithRev(last+1)) {
		// This release of the client does not renew the token of a watch, after a restart of etcd either.
		// Nor does it repeat a login that etcd fails during an election.
		cause := fmt.Sprint(response.Err())
		if client.Username != "" && (strings.Contains(cause, "invalid auth token") || strings.Contains(cause, "leader changed")) {
			time.Sleep(100 * time.Millisecond)
			watch(index, client, last)
		}
		must(0, response.Err())
		mutex.Lock()
		for _, event := range response.Events {
			if last++; event.Kv.ModRevision != last {
				log.Fatalf("client %d got revision %d instead of %d", index, event.Kv.ModRevision, last)
			}
			seen[index][string(event.Kv.Key)], watched[index] = last, last
		}
		mutex.Unlock()
	}
	log.Fatalf("the watch of client %d has ended", index)
}

// Returns a revision that all writers and watchers have passed.
func waitForAll(client *clientv3.Client) int64 {
	goal := must(client.Get(background, "load/")).Header.Revision
	for index, start := 0, time.Now(); index < count; time.Sleep(10 * time.Millisecond) {
		mutex.Lock()
		if newest[index] > goal && watched[index] > goal {
			index++
		} else if time.Since(start) > time.Minute {
			log.Fatalf("client %d has written %d and watched %d of %d", index, newest[index], watched[index], goal)
		}
		mutex.Unlock()
	}
	return goal
}

func main() {
	files := transport.TLSInfo{TrustedCAFile: os.Getenv("ETCDCTL_CACERT"), CertFile: os.Getenv("ETCDCTL_CERT"), KeyFile: os.Getenv("ETCDCTL_KEY")}
	ttl := must(time.ParseDuration(os.Getenv("TTL")))
	var clients [count]*clientv3.Client
	var locks [count]*concurrency.Mutex
	var sessions [count]*concurrency.Session
	for index := range clients {
		config := clientv3.Config{Endpoints: os.Args[1:], TLS: must(files.ClientConfig()), Logger: zap.NewNop()}
		// The others are known by their certificate.
		if index%2 == 1 {
			config.Username, config.Password = "app", "secret"
		}
		clients[index], seen[index] = must(clientv3.New(config)), map[string]int64{}
		sessions[index] = must(concurrency.NewSession(clients[index], concurrency.WithTTL(int(ttl.Seconds()))))
		locks[index] = concurrency.NewMutex(sessions[index], fmt.Sprint("lock/", index))
		must(0, locks[index].Lock(background))
	}
	first := must(clients[0].Get(background, "load/")).Header.Revision
	lastWrite = time.Now()
	for index, client := range clients {
		go write(index, client)
		go watch(index, client, first)
		go func(index int) {
			<-sessions[index].Done()
			log.Fatalf("client %d has lost its lease", index)
		}(index)
	}
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		waitForAll(clients[0])
		mutex.Lock()
		fmt.Println(pause.Seconds())
		pause = 0
		mutex.Unlock()
	}
	end, stored := waitForAll(clients[0]), map[string]int64{}
	mutex.Lock()
	for _, pair := range must(clients[0].Get(background, "load/", clientv3.WithPrefix())).Kvs {
		stored[string(pair.Key)] = pair.ModRevision
	}
	for index, lock := range locks {
		if !must(clients[0].Txn(background).If(lock.IsOwner()).Commit()).Succeeded {
			log.Fatalf("client %d has lost its lock", index)
		}
		for key, revision := range acknowledged {
			if stored[key] != revision || (revision <= end && seen[index][key] != revision) {
				log.Fatalf("%s was acknowledged at %d, stored at %d and seen at %d", key, revision, stored[key], seen[index][key])
			}
		}
	}
	fmt.Println(len(acknowledged), "writes")
}
