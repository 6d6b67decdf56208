package main

import pb "go.etcd.io/etcd/etcdserver/etcdserverpb"

const password = "benchmark"

// enableAuth creates root, which is also the common name of the client certificate.
func enableAuth(c *cluster, _ *dataSet) {
	_, err := c.leader.UserAdd(ctx, "root", password)
	check(err)
	_, err = c.leader.RoleAdd(ctx, "root")
	check(err)
	_, err = c.leader.UserGrantRole(ctx, "root", "root")
	check(err)
	_, err = c.leader.AuthEnable(ctx)
	check(err)
}

// login authenticates with a password, while a probe reads a key.
func login(c *cluster, d *dataSet) {
	stop := background(4, probesPerSecond/4, func(_, _ int) { d.get(c.leader, 0) })
	m := startMeter()
	times := sustain(*duration, *clients, 0, func(client, _ int) {
		answer, err := pb.NewAuthClient(c.client(client).ActiveConnection()).Authenticate(
			ctx, &pb.AuthenticateRequest{Name: "root", Password: password})
		check(err)
		require(answer.Token != "", "a login returned no token")
	})
	m.report(len(times))
	stop().report("probe")
}
