package main

import (
	"flag"
	"math/rand"

	"go.etcd.io/etcd/clientv3"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
)

var (
	batchKeys = flag.Int("batch", 100, "fill, age, churn: puts per transaction")
	version   = flag.Int64("version", 1, "fill: the version that the keys have afterwards")
	shuffled  = flag.Bool("shuffle", true, "fill: write the keys in random order")
)

// write uses the generated client, because clientv3 would copy each value twice.
func write(c *cluster, d *dataSet, indexes []int) {
	repeat((len(indexes)+*batchKeys-1) / *batchKeys, *clients, func(client, batch int) {
		var puts []*pb.RequestOp
		for _, index := range indexes[batch**batchKeys : lesser((batch+1)**batchKeys, len(indexes))] {
			put := &pb.PutRequest{Key: []byte(d.key(index)), Value: d.value(index, *version)}
			puts = append(puts, &pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: put}})
		}
		_, err := clientv3.RetryKVClient(c.client(client)).Txn(ctx, &pb.TxnRequest{Success: puts})
		check(err)
	})
}

// fill writes each key once.
func fill(c *cluster, d *dataSet) {
	indexes := rand.New(rand.NewSource(*version)).Perm(*keyCount)
	if !*shuffled {
		for i := range indexes {
			indexes[i] = i
		}
	}
	write(c, d, indexes)
}

// age rewrites a random quarter of the keys and compacts, four times, so that free pages are reused.
func age(c *cluster, d *dataSet) {
	for pass := int64(0); pass < 4; pass++ {
		write(c, d, rand.New(rand.NewSource(100 + pass)).Perm(*keyCount)[:*keyCount/4])
		_, err := c.leader.Compact(ctx, c.revision(), clientv3.WithCompactPhysical())
		// A server may time out while the compaction continues.
		if !isUnavailable(err) {
			check(err)
		}
	}
}

// padLog appends -total entries that change nothing, so that a Raft snapshot covers the earlier ones.
func padLog(c *cluster, _ *dataSet) {
	appendEntries(c, *total, *clients)
}

func appendEntries(c *cluster, count, clients int) {
	repeat(count, clients, func(client, _ int) {
		_, err := c.client(client).Delete(ctx, "/absent")
		check(err)
	})
}
