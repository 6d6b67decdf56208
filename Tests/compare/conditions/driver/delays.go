package main

import (
	"fmt"

	"go.etcd.io/etcd/clientv3"
)

const (
	// Each probe waits for its notification before it asks for the next one, so a single probe would take too few samples.
	delayProbes            = 10
	notificationsPerSecond = 100
)

// eventDelays lets -clients read the whole data set in a loop, on one connection. It measures the delays of watches on that
// connection, and then of watches on another connection.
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

// A delayProbe watches one key on a stream of its own.
type delayProbe struct {
	key       string
	watcher   clientv3.Watcher
	responses clientv3.WatchChan
}

func newDelayProbe(connection *clientv3.Client, number int) delayProbe {
	key, watcher := fmt.Sprintf("/signal/%d", number), clientv3.NewWatcher(connection)
	probe := delayProbe{key, watcher, watcher.Watch(ctx, key, clientv3.WithCreatedNotify())}
	created := <-probe.responses
	check(created.Err())
	return probe
}

// measureDelays reports the time from a put until its event, and from a request for progress until the notification.
func measureDelays(name string, connection, writer *clientv3.Client) {
	probes := make([]delayProbe, delayProbes)
	repeat(delayProbes, delayProbes, func(_, number int) { probes[number] = newDelayProbe(connection, number) })
	for _, probe := range probes {
		defer probe.watcher.Close()
	}
	sustain(*duration, delayProbes, notificationsPerSecond, func(number, _ int) {
		put, err := writer.Put(ctx, probes[number].key, "value")
		check(err)
		response := <-probes[number].responses
		require(len(response.Events) == 1 && response.Events[0].Kv.ModRevision == put.Header.Revision,
			"the event of revision %d is missing", put.Header.Revision)
	}).report(name + "_event")
	sustain(*duration, delayProbes, notificationsPerSecond, func(number, _ int) {
		check(probes[number].watcher.RequestProgress(ctx))
		response := <-probes[number].responses
		require(response.IsProgressNotify(), "a response other than a progress notification arrived")
	}).report(name + "_progress")
}
