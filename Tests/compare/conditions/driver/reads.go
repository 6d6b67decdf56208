package main

import (
	"flag"
	"fmt"

	"go.etcd.io/etcd/clientv3"
)

var missWithUpdates = flag.Bool("prev-kv", false, "cache-misses: cause them with puts that a watch with prev_kv follows")

const (
	cachedKeys      = 20
	probesPerSecond = 200
)

// pages reads the first ten pages of all keys, without and with -rate puts per second to other keys.
func pages(c *cluster, d *dataSet) {
	read := func(_, _ int) { d.list(c.leader, 0, *keyCount, 10*pageKeys) }
	sustain(*duration/4, 1, 0, read).report("quiet")
	stop := background(*clients, *rate, func(client, sequence int) {
		_, err := c.client(client).Put(ctx, fmt.Sprintf("/other/%d", sequence%1000), "value")
		check(err)
	})
	sustain(*duration, 1, 0, read).report("request")
	stop()
}

// cacheMisses reads a few cached keys, on other connections than the requests for random keys.
func cacheMisses(c *cluster, d *dataSet) {
	random := generators()
	miss := func(client, _ int) { d.get(c.client(client), random[client].Intn(*keyCount)) }
	var options []clientv3.OpOption
	if *missWithUpdates {
		// A linearizable get would wait for the puts.
		options = append(options, clientv3.WithSerializable())
		miss = watchedPut(c, d, func(client int) int { return cachedKeys + random[client].Intn(*keyCount-cachedKeys) })
	}
	var probes []*clientv3.Client
	for range c.pool {
		probes = append(probes, dial(*endpoints))
	}
	hit := func(_, sequence int) { d.get(probes[sequence%len(probes)], sequence%cachedKeys, options...) }
	repeat(2*cachedKeys, 1, hit)
	m := startMeter()
	stop := background(*clients, 0, miss)
	sustain(*duration, 16, probesPerSecond, hit).report("probe")
	m.report(len(stop()))
}

// watchedPut returns an operation that rewrites a key and then waits for one event with prev_kv.
func watchedPut(c *cluster, d *dataSet, choose func(client int) int) operation {
	responses := c.leader.Watch(ctx, *prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithCreatedNotify())
	created := <-responses
	check(created.Err())
	received := make(chan bool, *clients)
	go func() {
		for response := range responses {
			check(response.Err())
			for _, event := range response.Events {
				d.verifyUpdate(event)
				received <- true
			}
		}
		require(false, "the watch ended")
	}()
	return func(client, _ int) {
		index := choose(client)
		_, err := c.client(client).Put(ctx, d.key(index), string(d.value(index, 0)))
		check(err)
		<-received
	}
}

// catchUp watches the last -total revisions with prev_kv. Each must be the update of one key.
func catchUp(c *cluster, d *dataSet) {
	last := c.revision()
	next := last - int64(*total) + 1
	m := startMeter()
	for response := range c.leader.Watch(ctx, *prefix, clientv3.WithPrefix(), clientv3.WithPrevKV(), clientv3.WithRev(next)) {
		check(response.Err())
		for _, event := range response.Events {
			require(event.Kv.ModRevision == next, "revision %d arrived instead of %d", event.Kv.ModRevision, next)
			d.verifyUpdate(event)
			next++
		}
		if next > last {
			m.report(*total)
			return
		}
	}
	require(false, "the watch ended at revision %d", next)
}
