package main

import (
	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
)

// compact discards all history, and waits until it is removed from the disk.
func compact(c *cluster, d *dataSet) {
	revision := c.revision()
	m := startMeter()
	_, err := c.leader.Compact(ctx, revision, clientv3.WithCompactPhysical())
	check(err)
	m.report(1)
	_, err = c.leader.Get(ctx, d.key(0), clientv3.WithRev(revision-1))
	require(err == rpctypes.ErrCompacted, "a read of a compacted revision returned %v", err)
	d.get(c.leader, 0)
}
