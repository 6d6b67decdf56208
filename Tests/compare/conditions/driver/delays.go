package main

import (
	"context"

	"go.etcd.io/etcd/clientv3"
)

const (
	notificationsPerSecond = 50
	signalKey              = "/signal"
)

// eventDelays lets -clients read the whole data set in a loop, on one connection. It measures the delays of a watch on that
// connection, and then of one on another connection.
func eventDelays(c *cluster, d *dataSet) {
	readers := c.client(0)
	list := func(_, _ int) { d.list(readers, 0, *keyCount, *keyCount) }
	warmUp(list)
	m := startMeter()
	stop := background(*clients, 0, list)
	measureDelays("same", readers, c.leader)
	measureDelays("other", c.client(1), c.leader)
	m.report(len(stop()))
}

// measureDelays reports the time from a put until its event, and from a request for progress until the notification.
func measureDelays(name string, watcher, writer *clientv3.Client) {
	watching, cancel := context.WithCancel(ctx)
	defer cancel()
	responses := watcher.Watch(watching, signalKey, clientv3.WithCreatedNotify())
	created := <-responses
	check(created.Err())
	sustain(*duration, 1, notificationsPerSecond, func(_, _ int) {
		put, err := writer.Put(ctx, signalKey, "value")
		check(err)
		response := <-responses
		require(len(response.Events) == 1 && response.Events[0].Kv.ModRevision == put.Header.Revision,
			"the event of revision %d is missing", put.Header.Revision)
	}).report(name + "_event")
	sustain(*duration, 1, notificationsPerSecond, func(_, _ int) {
		check(watcher.RequestProgress(watching))
		response := <-responses
		require(response.IsProgressNotify(), "a response other than a progress notification arrived")
	}).report(name + "_progress")
}
