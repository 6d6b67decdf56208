package main

import (
	"flag"

	"go.etcd.io/etcd/clientv3"
)

var isShared = flag.Bool("shared", false, "put: other clients write at the same time")

// put writes random keys for -duration, or -total times.
func put(c *cluster, d *dataSet) {
	random := generators()
	send := func(client, _ int) {
		index := random[client].Intn(*keyCount)
		_, err := c.client(client).Put(ctx, d.key(index), string(d.value(index, 0)))
		check(err)
	}
	warmUp(send)
	before := c.revision()
	var times latencies
	m := startMeter()
	if *total > 0 {
		times = repeat(*total, *clients, send)
	} else {
		times = measure(send)
	}
	m.report(len(times))
	times.report("request")
	revisions := int(c.revision() - before)
	require(revisions == len(times) || (*isShared && revisions > len(times)), "%d puts made %d revisions", len(times), revisions)
	first, err := c.leader.Get(ctx, *prefix, clientv3.WithPrefix(), clientv3.WithLimit(1))
	check(err)
	require(len(first.Kvs) == 1, "no key was written")
	d.verify(first.Kvs[0])
}

// get reads random keys, linearizably.
func get(c *cluster, d *dataSet) {
	random := generators()
	send := func(client, _ int) { d.get(c.client(client), random[client].Intn(*keyCount)) }
	warmUp(send)
	m := startMeter()
	times := sustain(*duration, *clients, *rate, send)
	m.report(len(times))
	times.report("request")
}
