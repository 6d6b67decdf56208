// Exceeds the limits of the user noisy with etcd's client, and prints each error. After a line on its standard input, by when
// the rates must have been raised, it repeats the calls with the same client.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc/status"
)

func must[Result any](result Result, err error) Result {
	if err != nil {
		log.Fatal(err)
	}
	return result
}

func report(call string, err error) {
	rejection := status.Convert(err)
	fmt.Println(call, rejection.Code(), rejection.Message())
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	client := must(clientv3.New(clientv3.Config{
		Endpoints: os.Args[1:], Username: "noisy", Password: "noisy", DialTimeout: time.Minute, Context: ctx}))
	defer client.Close()

	session := must(concurrency.NewSession(client, concurrency.WithTTL(600)))
	lock := concurrency.NewMutex(session, "noisy/lock")
	must(0, lock.Lock(ctx))
	lease := must(client.Grant(ctx, 600)).ID
	_, err := client.Grant(ctx, 600)
	report("grant", err)
	_, err = concurrency.NewSession(client)
	report("session", err)

	large := must(client.Put(ctx, "noisy/large", strings.Repeat("v", 300_000))).Header.Revision
	_, err = client.Put(ctx, "noisy/small", "v")
	report("put", err)
	must(client.Get(ctx, "noisy/large"))
	_, err = client.Get(ctx, "noisy/large")
	report("get", err)

	// These pass although both rates are exceeded.
	must(client.KeepAliveOnce(ctx, session.Lease()))
	must(0, lock.Unlock(ctx))
	must(client.Revoke(ctx, lease))
	events := client.Watch(ctx, "noisy/large", clientv3.WithRev(large))

	must(bufio.NewReader(os.Stdin).ReadString('\n'))
	if response := <-events; len(response.Events) != 1 {
		log.Fatal("the watch has ended: ", response.Err())
	}
	must(client.Put(ctx, "noisy/small", "v", clientv3.WithLease(must(client.Grant(ctx, 600)).ID)))
	must(client.Get(ctx, "noisy/large"))
	must(0, lock.Lock(ctx))
	fmt.Println("done")
}
