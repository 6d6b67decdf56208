package main

import (
	"flag"
	"math/rand"
	"strconv"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
)

var (
	cycles  = flag.Int("cycles", 1, "churn, overwrite: number of compactions")
	padding = flag.Int("padding", 0, "churn: number of log entries after which the member flushes its store")
)

const (
	// The deleted revisions that may still be in the file. A server without this gauge has none.
	hiddenRevisions = "martlet_store_hidden_revisions"
	paddingClients  = 256
)

// churn updates -total random keys of a single member and compacts physically, -cycles times.
// It reports the total costs of the compactions, and with the prefix "cycle_" those of everything.
func churn(c *cluster, d *dataSet) {
	pid, err := strconv.Atoi(*pids)
	check(err)
	member := process(pid)
	// Without earlier history, each update makes exactly one revision obsolete.
	if _, err := c.leader.Compact(ctx, c.revision(), clientv3.WithCompactPhysical()); err != rpctypes.ErrCompacted {
		check(err)
	}
	// Servers with the same history get the same keys.
	random := rand.New(rand.NewSource(c.revision()))
	start := member.costs()
	for cycle := 0; cycle < *cycles; cycle++ {
		write(c, d, random.Perm(*keyCount)[:*total])
		// Otherwise the compaction would include the flush of the last updates.
		appendEntries(c, *padding, paddingClients)
		member.awaitIdle()
		hidden := metrics()[hiddenRevisions]
		before := member.costs()
		compact(c, d)
		member.awaitIdle()
		member.costs().addGrowth("", before)
		after := metrics()
		figures["compaction_ms"] += figures["elapsed_ms"] / float64(*cycles)
		figures["deleted"] += float64(*total)
		figures["erased"] += float64(*total) - (after[hiddenRevisions] - hidden)
		figures["hidden"] = after[hiddenRevisions]
		figures["in_use_mb"] = after["etcd_mvcc_db_total_size_in_use_in_bytes"] / 1e6
	}
	member.costs().addGrowth("cycle_", start)
}

// overwrite does the same without pauses or measurements.
func overwrite(c *cluster, d *dataSet) {
	random := rand.New(rand.NewSource(c.revision()))
	for cycle := 0; cycle < *cycles; cycle++ {
		write(c, d, random.Perm(*keyCount)[:*total])
		compact(c, d)
	}
}
