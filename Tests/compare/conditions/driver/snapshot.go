package main

import (
	"io"
)

// snapshot receives a snapshot from the leader, and discards it.
func snapshot(c *cluster, _ *dataSet) {
	m := startMeter()
	stream, err := c.leader.Snapshot(ctx)
	check(err)
	count, err := io.Copy(io.Discard, stream)
	check(err)
	// A database of whole pages is followed by its SHA-256.
	require(count > 4096 && count%4096 == 32, "the snapshot has %d bytes", count)
	m.report(1)
}
