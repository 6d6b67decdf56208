package main

import (
	"fmt"
	"time"
)

const (
	smallPutsPerSecond = 500
	smallValueBytes    = 256
	smallKeys          = 1000
	// So many that a slow response does not delay the following puts, which would hide a pause.
	smallClients = 256
)

// smallPuts writes -total values at -rate, and meanwhile small ones on another connection to the leader.
func smallPuts(c *cluster, d *dataSet) {
	large := func(client, sequence int) {
		index := sequence % *keyCount
		_, err := c.client(client).Put(ctx, d.key(index), string(d.value(index, 0)))
		check(err)
	}
	small := func(_, sequence int) {
		_, err := c.leader.Put(ctx, fmt.Sprintf("/small/%d", sequence%smallKeys), string(d.value(sequence, 0)[:smallValueBytes]))
		check(err)
	}
	// A cluster's first moments are busy with its own setup.
	time.Sleep(*duration)
	repeat(*total/20, *clients, large)
	before := c.revision()
	m := startMeter()
	stop := background(smallClients, smallPutsPerSecond, small)
	drive(*clients, *rate, func(sequence int) bool { return sequence < *total }, large).report("request")
	m.report(*total)
	times := stop()
	times.report("small")
	puts, revisions := *total+len(times), int(c.revision()-before)
	require(revisions == puts, "%d puts made %d revisions", puts, revisions)
	d.get(c.leader, 0)
}
