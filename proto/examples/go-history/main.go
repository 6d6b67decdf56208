// Writes a key with etcd's client, and asks Martlet's History service when and by whom it was written.
//
// usage: go run . HOST:PORT [CA CERTIFICATE KEY]
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"

	"example/martlet/martletpb"
)

func main() {
	if len(os.Args) != 2 && len(os.Args) != 5 {
		log.Fatal("usage: go run . HOST:PORT [CA CERTIFICATE KEY]")
	}
	config := clientv3.Config{Endpoints: []string{os.Args[1]}}
	if len(os.Args) == 5 {
		files := transport.TLSInfo{TrustedCAFile: os.Args[2], CertFile: os.Args[3], KeyFile: os.Args[4]}
		config.TLS = must(files.ClientConfig())
	}
	client := must(clientv3.New(config))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()

	put := must(client.Put(ctx, "app/greeting", "hello"))

	// The stub shares the client's connection, with its endpoints and credentials.
	history := martletpb.NewHistoryClient(client.ActiveConnection())
	described := must(history.DescribeChanges(ctx, &martletpb.DescribeChangesRequest{
		Changes: []*martletpb.KeyChange{{Key: []byte("app/greeting"), Revision: put.Header.Revision}},
	}))
	origin := described.Origins[0]
	fmt.Printf("member %x: revision %d was written at %s by %q\n", described.Header.MemberId,
		put.Header.Revision, time.UnixMilli(origin.Time).Format(time.RFC3339), origin.Author)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
