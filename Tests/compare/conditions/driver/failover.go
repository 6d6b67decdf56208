package main

import (
	"context"
	"flag"
	"strconv"
	"strings"
	"syscall"
	"time"
)

var fatalSignal = flag.Int("signal", int(syscall.SIGKILL), "failover: the signal for the leader")

// etcd loses a write that it has forwarded to a dead leader, so the client repeats it after this time.
const putTimeout = 500 * time.Millisecond

// failover kills the leader while one client writes at a follower.
func failover(c *cluster, _ *dataSet) {
	leader, _ := c.awaitLeader()
	pid, err := strconv.Atoi(strings.Split(*pids, ",")[leader])
	check(err)
	c.members = append(c.members[:leader], c.members[leader+1:]...)
	stopWrites := background(1, 0, func(_, _ int) {
		await("a successful put", func() bool {
			limited, cancel := context.WithTimeout(ctx, putTimeout)
			defer cancel()
			_, err := c.members[0].Put(limited, "/probe", "value")
			if !isUnavailable(err) {
				check(err)
			}
			return err == nil
		})
	})
	time.Sleep(*duration)
	check(syscall.Kill(pid, syscall.Signal(*fatalSignal)))
	time.Sleep(*duration)
	stopWrites().report("write")
}
