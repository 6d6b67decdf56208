// An application with etcd's client. It puts a new key up to four times a second, and prints each
// acknowledged key with the seconds since its start.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"strings"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/pkg/transport"
	"google.golang.org/grpc"
)

func main() {
	endpoints := flag.String("endpoints", "", "comma-separated URLs")
	secret := flag.String("secret", "", "directory with ca.crt, tls.crt and tls.key")
	user := flag.String("user", "", "NAME:PASSWORD")
	prefix := flag.String("prefix", "", "prefix of the keys")
	flag.Parse()

	config := clientv3.Config{
		Endpoints:            strings.Split(*endpoints, ","),
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 5 * time.Second,
		// The default of two minutes would dominate the pause after an outage.
		DialOptions: []grpc.DialOption{grpc.WithBackoffMaxDelay(time.Second)},
	}
	config.Username, config.Password, _ = strings.Cut(*user, ":")
	var err error
	if *secret != "" {
		files := transport.TLSInfo{
			TrustedCAFile: *secret + "/ca.crt", CertFile: *secret + "/tls.crt", KeyFile: *secret + "/tls.key",
		}
		if config.TLS, err = files.ClientConfig(); err != nil {
			log.Fatal(err)
		}
	}
	client, err := clientv3.New(config)
	if err != nil {
		log.Fatal(err)
	}

	start := time.Now()
	for number := 0; ; number++ {
		key := fmt.Sprint(*prefix, number)
		call, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		if _, err := client.Put(call, key, key); err == nil {
			fmt.Printf("acknowledged %s %.3f\n", key, time.Since(start).Seconds())
		}
		cancel()
		time.Sleep(250 * time.Millisecond)
	}
}
