package main

import (
	"flag"
	"math/rand"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/mvcc/mvccpb"
)

var (
	updatesOnly = flag.Bool("updates-only", false, "kubernetes: no gets, lists or compactions")
	watchCount  = flag.Int("watches", 1, "kubernetes: watches of each resource, on consecutive connections")
	uncached    = flag.Bool("uncached", false, "kubernetes: get each object before its first update")
	retention   = flag.Duration("retention", 0, "kubernetes: at this interval, compact the history that is older than it")
)

const (
	// Of this many requests, one is a page of a list. A third of the others are gets.
	requestsPerPage    = 500
	compactionInterval = time.Second
)

// The state of an object as an API server's cache has it. The revision is 0 if it is unknown.
type object struct{ revision, version int64 }

// A watcher follows one resource. Its revision is that of the last event.
type watcher struct{ updates, events, revision atomic.Int64 }

type apiServer struct {
	*cluster
	data     *dataSet
	objects  []object
	watchers []watcher
	random   []*rand.Rand
	// With -from-cache, one for each resource.
	caches []*watchCache
	// The revision after which the watches start.
	firstRevision int64
}

// kubernetes sends the requests of an API server. The measurement ends with the last watch event.
func kubernetes(c *cluster, d *dataSet) {
	require(*keyCount >= *clients, "each client needs a key")
	a := &apiServer{c, d, make([]object, *keyCount), make([]watcher, *kinds**watchCount), generators(), nil, 0}
	if !*uncached {
		d.forEach(c.leader, 0, *keyCount, *keyCount, a.remember, clientv3.WithKeysOnly())
	}
	revision := c.revision()
	a.firstRevision = revision
	for number := range a.watchers {
		a.watchers[number].revision.Store(revision)
		if *fromCache {
			a.caches = append(a.caches, a.startCache(number, revision))
		} else {
			go a.watch(number, a.client(number).Watch(ctx, a.data.resourcePrefix(number / *watchCount),
				clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(revision+1)), a.data.verifyUpdate, func(int64) {})
		}
	}
	warmUp(a.send)
	a.awaitEvents()
	if !*updatesOnly {
		defer background(1, 1/compactionInterval.Seconds(), func(_, _ int) { revision = a.compact(revision) })()
	}
	if *retention > 0 {
		go a.compactPeriodically()
	}
	send, saveTrace := traced(a.send)
	defer saveTrace()
	if *fromCache {
		defer a.measureCaches()()
	}
	m := startMeter()
	times := measure(send)
	a.awaitEvents()
	m.report(len(times))
	times.report("request")
}

func (a *apiServer) remember(index int, pair *mvccpb.KeyValue) {
	a.objects[index] = object{pair.ModRevision, pair.Version}
}

func (a *apiServer) send(client, sequence int) {
	connection, random := a.client(client), a.random[client]
	// Each client has its own keys, so a failed comparison is a wrong result.
	index := random.Intn(*keyCount / *clients)**clients + client
	switch {
	case *updatesOnly:
		a.update(connection, index)
	case sequence%requestsPerPage == 0:
		size := a.data.keysPerResource()
		a.data.list(connection, index, lesser((index/size+1)*size, *keyCount), pageKeys)
	case sequence%3 == 0 && *fromCache:
		a.consistentGet(connection, index)
	case sequence%3 == 0:
		pair, known := a.data.get(connection, index), a.objects[index].revision
		require(known == 0 || known == pair.ModRevision, "stale read of %s", pair.Key)
	default:
		a.update(connection, index)
	}
}

func (a *apiServer) update(connection *clientv3.Client, index int) {
	if a.objects[index].revision == 0 {
		a.remember(index, a.data.get(connection, index))
	}
	key, old := a.data.key(index), a.objects[index]
	answer, err := connection.Txn(ctx).
		If(clientv3.Compare(clientv3.ModRevision(key), "=", old.revision)).
		Then(clientv3.OpPut(key, string(a.data.value(index, old.version+1)))).
		Else(clientv3.OpGet(key)).Commit()
	check(err)
	require(answer.Succeeded, "the comparison of %s failed", key)
	a.objects[index] = object{answer.Header.Revision, old.version + 1}
	for i := 0; i < *watchCount; i++ {
		a.watchers[index/a.data.keysPerResource()**watchCount+i].updates.Add(1)
	}
}

// watch calls `receive` for each event, and `advance` with the revision up to which each response is complete.
func (a *apiServer) watch(number int, responses clientv3.WatchChan, receive func(*clientv3.Event), advance func(int64)) {
	w, resource := &a.watchers[number], number / *watchCount
	for response := range responses {
		check(response.Err())
		for _, event := range response.Events {
			require(event.Kv.ModRevision > w.revision.Load(), "the event of %s is out of order", event.Kv.Key)
			receive(event)
			w.revision.Store(event.Kv.ModRevision)
			w.events.Add(1)
		}
		if response.IsProgressNotify() {
			advance(response.Header.Revision)
		} else {
			advance(w.revision.Load())
		}
	}
	require(false, "the watch of %s ended", resources[resource])
}

func (a *apiServer) awaitEvents() {
	for i := range a.watchers {
		w := &a.watchers[i]
		await("watch events", func() bool { return w.events.Load() >= w.updates.Load() })
		require(w.events.Load() == w.updates.Load(), "more events than updates of %s", resources[i / *watchCount])
	}
}

// compactPeriodically compacts as an API server does: at the revision that was current one interval earlier.
func (a *apiServer) compactPeriodically() {
	for compacted := int64(0); ; {
		revision := a.revision()
		time.Sleep(*retention)
		if revision > compacted {
			_, err := a.leader.Compact(ctx, revision)
			check(err)
			compacted = revision
		}
	}
}

// compact discards the history that all watchers have received, and returns the compacted revision.
func (a *apiServer) compact(compacted int64) int64 {
	revision := a.watchers[0].revision.Load()
	for i := range a.watchers {
		if seen := a.watchers[i].revision.Load(); seen < revision {
			revision = seen
		}
	}
	if revision > compacted {
		_, err := a.leader.Compact(ctx, revision)
		check(err)
	}
	return revision
}
