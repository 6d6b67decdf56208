package main

import (
	"math"
	"time"

	"go.etcd.io/etcd/clientv3"
)

// deletePrefix deletes all keys, while probes read another key at each member and write it at the leader.
// A timeout of the deletion or of a write is a result here, because it is what an election causes.
func deletePrefix(c *cluster, d *dataSet) {
	var stopReads []func() latencies
	for _, member := range c.members {
		member := member
		d.get(member, *keyCount-1)
		stopReads = append(stopReads, background(1, probesPerSecond, func(_, _ int) {
			_, err := member.Get(ctx, "/probe", clientv3.WithSerializable())
			check(err)
		}))
	}
	stopWrites := background(1, probesPerSecond, func(_, _ int) {
		await("a successful put", func() bool {
			_, err := c.leader.Put(ctx, "/probe", "value")
			if !isUnavailable(err) {
				check(err)
			}
			return err == nil
		})
	})
	m := startMeter()
	answer, err := c.client(0).Delete(ctx, *prefix, clientv3.WithPrefix())
	figures["timeouts"] = 1
	if !isUnavailable(err) {
		check(err)
		require(int(answer.Deleted) == *keyCount, "%d keys were deleted", answer.Deleted)
		figures["timeouts"] = 0
	}
	for _, member := range c.members {
		await("the deletion at each member", func() bool {
			last, err := member.Get(ctx, d.key(*keyCount-1), clientv3.WithSerializable())
			check(err)
			return last.Count == 0
		})
	}
	m.report(*keyCount)
	// Work that a server defers can still delay requests or cause an election.
	time.Sleep(*duration)
	stopWrites().report("write")
	for _, stop := range stopReads {
		times := stop()
		figures["read_max_ms"] = math.Max(figures["read_max_ms"], milliseconds(times[len(times)-1]))
	}
	rest, err := c.leader.Get(ctx, *prefix, clientv3.WithPrefix(), clientv3.WithCountOnly())
	check(err)
	require(rest.Count == 0, "%d keys remain", rest.Count)
}
