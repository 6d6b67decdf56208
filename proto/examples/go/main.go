// Lists the members, puts, gets, watches and holds a lease.
//
// usage: go run . HOST:PORT [CA CERTIFICATE KEY]
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	pb "example/etcdpb"
)

func main() {
	if len(os.Args) != 2 && len(os.Args) != 5 {
		log.Fatal("usage: go run . HOST:PORT [CA CERTIFICATE KEY]")
	}
	conn := must(grpc.NewClient(os.Args[1], grpc.WithTransportCredentials(loadCredentials(os.Args[2:]))))
	defer conn.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	for _, member := range must(pb.NewClusterClient(conn).MemberList(ctx, &pb.MemberListRequest{})).Members {
		fmt.Println("member", member.Name, strings.Join(member.ClientURLs, " "))
	}

	kv := pb.NewKVClient(conn)
	must(kv.Put(ctx, &pb.PutRequest{Key: []byte("app/greeting"), Value: []byte("hello")}))
	got := must(kv.Range(ctx, &pb.RangeRequest{Key: []byte("app/greeting")}))
	fmt.Printf("app/greeting = %s\n", got.Kvs[0].Value)

	// Watch the prefix app/ for every change after the read.
	watch := must(pb.NewWatchClient(conn).Watch(ctx))
	create := &pb.WatchCreateRequest{Key: []byte("app/"), RangeEnd: []byte("app0"), StartRevision: got.Header.Revision + 1}
	check(watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}))

	// The key exists until its lease expires or is revoked.
	leases := pb.NewLeaseClient(conn)
	lease := must(leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: 30})).ID
	must(kv.Put(ctx, &pb.PutRequest{Key: []byte("app/web"), Value: []byte("10.0.0.7:80"), Lease: lease}))
	renewals := must(leases.LeaseKeepAlive(ctx))
	for range 2 {
		time.Sleep(100 * time.Millisecond) // A service waits for a third of the TTL, and never stops.
		check(renewals.Send(&pb.LeaseKeepAliveRequest{ID: lease}))
		ttl := must(renewals.Recv()).TTL
		if ttl <= 0 {
			log.Fatal("the lease has expired")
		}
		fmt.Println("lease renewed for", ttl, "s")
	}
	must(leases.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: lease}))

	for seen := 0; seen < 2; {
		response := must(watch.Recv())
		if response.Canceled {
			log.Fatal("watch canceled: ", response.CancelReason)
		}
		for _, event := range response.Events {
			fmt.Printf("%s %s\n", event.Type, event.Kv.Key)
			seen++
		}
	}
}

func loadCredentials(files []string) credentials.TransportCredentials {
	if len(files) == 0 {
		return insecure.NewCredentials()
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(must(os.ReadFile(files[0]))) {
		log.Fatal("no certificate in ", files[0])
	}
	certificate := must(tls.LoadX509KeyPair(files[1], files[2]))
	return credentials.NewTLS(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{certificate}})
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
