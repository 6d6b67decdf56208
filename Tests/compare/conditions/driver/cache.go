package main

import (
	"context"
	"flag"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/clientv3"
)

var fromCache = flag.Bool("from-cache", false, "kubernetes: as since 1.38, serve gets from the watches, which have no prev_kv")

const (
	// While a read waits, an API server requests progress at this interval.
	progressInterval = 100 * time.Millisecond
	// The probes' requests for progress per second, in all.
	progressPerSecond = 50
)

// A watchCache is an API server's copy of one resource. It has a stream of its own.
type watchCache struct {
	lock    sync.Mutex
	changed *sync.Cond
	// The cache has all changes up to this revision.
	revision int64
	// The revisions of the objects that have changed, by their index.
	objects map[int]int64
	waiting int
	// The latencies of the consistent reads.
	reads latencies
}

func (a *apiServer) startCache(resource int, revision int64) *watchCache {
	require(*watchCount == 1, "-from-cache excludes -watches")
	c := &watchCache{revision: revision, objects: map[int]int64{}}
	c.changed = sync.NewCond(&c.lock)
	stream := clientv3.NewWatcher(a.client(resource))
	responses := stream.Watch(ctx, a.data.resourcePrefix(resource), clientv3.WithPrefix(), clientv3.WithRev(revision+1),
		clientv3.WithProgressNotify())
	go a.watch(resource, responses, func(event *clientv3.Event) {
		index := a.data.verify(event.Kv)
		c.lock.Lock()
		defer c.lock.Unlock()
		require(event.PrevKv == nil, "the event of %s has a previous value", event.Kv.Key)
		require(event.Kv.ModRevision > c.revision, "the event of %s follows a later progress notification", event.Kv.Key)
		c.objects[index] = event.Kv.ModRevision
	}, c.advance)
	go c.requestProgress(stream)
	return c
}

func (c *watchCache) advance(revision int64) {
	c.lock.Lock()
	defer c.lock.Unlock()
	if revision > c.revision {
		c.revision = revision
		c.changed.Broadcast()
	}
}

func (c *watchCache) requestProgress(stream clientv3.Watcher) {
	for {
		c.lock.Lock()
		for c.waiting == 0 {
			c.changed.Wait()
		}
		c.lock.Unlock()
		check(stream.RequestProgress(ctx))
		time.Sleep(progressInterval)
	}
}

// consistentGet asks for the current revision, and waits until an event or a progress notification brings the cache there.
func (a *apiServer) consistentGet(connection *clientv3.Client, index int) {
	resource, start := index/a.data.keysPerResource(), time.Now()
	answer, err := connection.Get(ctx, a.data.resourcePrefix(resource))
	check(err)
	c := a.caches[resource]
	c.lock.Lock()
	defer c.lock.Unlock()
	if c.revision < answer.Header.Revision {
		limit := time.AfterFunc(*patience, func() { check(fmt.Errorf("waiting for progress: %w", context.DeadlineExceeded)) })
		if c.waiting++; c.waiting == 1 {
			c.changed.Broadcast()
		}
		for c.revision < answer.Header.Revision {
			c.changed.Wait()
		}
		c.waiting--
		limit.Stop()
	}
	cached, known := c.objects[index], a.objects[index].revision
	require(cached == known || cached == 0 && known <= a.firstRevision, "stale read of %s", a.data.key(index))
	c.reads = append(c.reads, time.Since(start))
}

// measureCaches returns a function that reports the latency of consistent reads, and the delay of requested progress.
//
// An event usually ends a cache's wait before the notification does. The delay is therefore that of probes on the same
// connections, which watch a resource that nobody writes, and wait for the revision that was current at their request.
func (a *apiServer) measureCaches() (report func()) {
	a.takeReads()
	probes := make([]delayProbe, len(a.pool))
	for number := range probes {
		probes[number] = newDelayProbe(a.client(number), number)
	}
	delays := make([]latencies, len(probes))
	stop := background(len(probes), progressPerSecond, func(number, _ int) {
		answer, err := a.client(number).Get(ctx, probes[number].key)
		check(err)
		delays[number] = append(delays[number], probes[number].awaitProgress(answer.Header.Revision))
	})
	return func() {
		stop()
		merge(delays).report("progress")
		if reads := a.takeReads(); len(reads) > 0 {
			reads.report("get")
		}
	}
}

func (a *apiServer) takeReads() latencies {
	var parts []latencies
	for _, c := range a.caches {
		c.lock.Lock()
		parts, c.reads = append(parts, c.reads), nil
		c.lock.Unlock()
	}
	return merge(parts)
}

// awaitProgress returns the time until a notification has reached the revision. A server may ignore a request, so it repeats it.
func (p delayProbe) awaitProgress(revision int64) time.Duration {
	for start := time.Now(); time.Since(start) < *patience; {
		check(p.watcher.RequestProgress(ctx))
		retry := time.After(progressInterval)
		for isWaiting := true; isWaiting; {
			select {
			case response := <-p.responses:
				require(response.IsProgressNotify(), "a response other than a progress notification arrived")
				if response.Header.Revision >= revision {
					return time.Since(start)
				}
			case <-retry:
				isWaiting = false
			}
		}
	}
	check(fmt.Errorf("waiting for progress: %w", context.DeadlineExceeded))
	return 0
}
