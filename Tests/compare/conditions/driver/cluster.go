package main

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
	"go.etcd.io/etcd/pkg/transport"
	"google.golang.org/grpc"
)

var patience = flag.Duration("patience", time.Minute, "limit for connecting and for each awaited condition")

type cluster struct {
	// One connection to each member, for probes and checks.
	members []*clientv3.Client
	// The leader and its term before the workload.
	leader *clientv3.Client
	term   uint64
	// The connections that carry the load.
	pool []*clientv3.Client
}

func dial(endpoint string) *clientv3.Client {
	files := transport.TLSInfo{
		TrustedCAFile: *tlsFolder + "/ca.pem",
		CertFile:      *tlsFolder + "/client.pem",
		KeyFile:       *tlsFolder + "/client.key",
	}
	settings, err := files.ClientConfig()
	check(err)
	client, err := clientv3.New(clientv3.Config{
		Endpoints:   []string{"https://" + endpoint},
		TLS:         settings,
		DialTimeout: *patience,
		DialOptions: []grpc.DialOption{grpc.WithBlock()},
	})
	check(err)
	return client
}

func connect() *cluster {
	c := &cluster{}
	addresses := strings.Split(*endpoints, ",")
	for _, address := range addresses {
		c.members = append(c.members, dial(address))
	}
	leader, term := c.awaitLeader()
	c.leader, c.term = c.members[leader], term
	for i := 0; i < *connections; i++ {
		member, known := map[string]int{"all": i, "leader": leader, "follower": leader + 1}[*target]
		require(known, "invalid -at %q", *target)
		c.pool = append(c.pool, dial(addresses[member%len(addresses)]))
	}
	return c
}

func (c *cluster) client(number int) *clientv3.Client {
	return c.pool[number%len(c.pool)]
}

// awaitLeader returns the leader's index and term, once all members agree on them.
func (c *cluster) awaitLeader() (leader int, term uint64) {
	await("a leader", func() bool {
		leader = -1
		views := map[[2]uint64]bool{}
		for i, member := range c.members {
			answer, err := pb.NewMaintenanceClient(member.ActiveConnection()).Status(ctx, &pb.StatusRequest{})
			check(err)
			views[[2]uint64{answer.Leader, answer.RaftTerm}] = true
			if answer.Leader == answer.Header.MemberId {
				leader, term = i, answer.RaftTerm
			}
		}
		return leader >= 0 && len(views) == 1
	})
	return leader, term
}

// revision returns the current revision of the cluster.
func (c *cluster) revision() int64 {
	answer, err := c.leader.Get(ctx, "/absent")
	check(err)
	return answer.Header.Revision
}

func await(what string, condition func() bool) {
	for start := time.Now(); !condition(); time.Sleep(2 * time.Millisecond) {
		if time.Since(start) > *patience {
			check(fmt.Errorf("waiting for %s: %w", what, context.DeadlineExceeded))
		}
	}
}
