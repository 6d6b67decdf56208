package main

import (
	"context"
	"fmt"
	"math"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
)

const (
	leasesPerBatch = 20
	// The time between the last grant and the first expiry.
	quietTime = 2 * time.Second
)

// expire grants up to -total leases within -duration, each with a key, and all due in the same second.
// It then counts the deletions for half of -duration, starting with the first.
func expire(c *cluster, _ *dataSet) {
	lastGrant := time.Now().Add(*duration)
	due := lastGrant.Add(quietTime)
	responses := c.leader.Watch(ctx, *prefix, clientv3.WithPrefix(), clientv3.WithFilterPut(), clientv3.WithRev(c.revision()+1))
	proceed := func(batch int) bool {
		return batch == 0 || batch*leasesPerBatch < *total && time.Now().Before(lastGrant)
	}
	granted := leasesPerBatch * len(drive(*clients, 0, proceed, func(client, batch int) {
		grantBatch(c.client(client), batch, due)
	}))
	var m meter
	var timeout <-chan time.Time
	expired := map[string]bool{}
	for counting := true; counting && len(expired) < granted; {
		select {
		case response, open := <-responses:
			check(response.Err())
			require(open, "the watch ended")
			// Servers measure TTLs in ticks.
			require(time.Until(due) < time.Second/2, "a lease expired %v early", time.Until(due))
			if timeout == nil {
				m, timeout = startMeter(), time.After(*duration/2)
			}
			for _, event := range response.Events {
				require(!expired[string(event.Kv.Key)], "%s was deleted twice", event.Kv.Key)
				expired[string(event.Kv.Key)] = true
			}
		case <-timeout:
			counting = false
		}
	}
	m.report(len(expired))
	figures["leases"] = float64(granted)
}

func grantBatch(client *clientv3.Client, batch int, due time.Time) {
	var puts []clientv3.Op
	for i := 0; i < leasesPerBatch; i++ {
		lease, err := client.Grant(ctx, int64(math.Max(1, math.Ceil(time.Until(due).Seconds()))))
		check(err)
		puts = append(puts, clientv3.OpPut(fmt.Sprintf("%s%d-%d", *prefix, batch, i), "", clientv3.WithLease(lease.ID)))
	}
	_, err := client.Txn(ctx).Then(puts...).Commit()
	if err == rpctypes.ErrLeaseNotFound && time.Now().After(due) {
		err = fmt.Errorf("leases expired before their keys were written: %w", context.DeadlineExceeded)
	}
	check(err)
}
