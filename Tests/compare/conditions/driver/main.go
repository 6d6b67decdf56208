// The load generator of real.py, built on etcd's Go client.
//
//	driver WORKLOAD [flags]
//
// A workload checks the responses that it receives, and prints its figures as one JSON object.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// The exit status after an error that an election or a stalled machine can cause.
const exitUnavailable = 3

var (
	endpoints   = flag.String("endpoints", "", "client addresses of all members, separated by commas")
	pids        = flag.String("pids", "", "process IDs of all members, separated by commas")
	tlsFolder   = flag.String("tls", "", "directory with ca.pem, client.pem and client.key")
	target      = flag.String("at", "all", "members that receive the load: all, leader or follower")
	connections = flag.Int("connections", 6, "number of connections")
	clients     = flag.Int("clients", 64, "number of concurrent requests")
	rate        = flag.Float64("rate", 0, "requests per second; 0 is unlimited")
	duration    = flag.Duration("duration", time.Second, "duration of the measurement")
	total       = flag.Int("total", 0, "number of requests, keys or leases, depending on the workload")
	prefix      = flag.String("prefix", "/registry/", "prefix of the data set")
	keyCount    = flag.Int("keys", 1000, "number of keys in the data set")
	kinds       = flag.Int("kinds", 10, "number of resources in the data set, at most 11")
	hasSuffix   = flag.Bool("suffix", false, "end each key with 16 random characters, like the name of a pod")
	valueBytes  = flag.Int("value-bytes", 256, "size of generated values")
	spreadBytes = flag.Int("spread-bytes", 0, "make generated values up to this much longer")
	isText      = flag.Bool("text", false, "generate values that compress to about a fifth, instead of random ones")
	objectsFile = flag.String("objects", "", "file with Kubernetes objects, used instead of generated values")

	ctx     = context.Background()
	figures = map[string]float64{}
)

var workloads = map[string]func(*cluster, *dataSet){
	"fill":          fill,
	"age":           age,
	"pad-log":       padLog,
	"put":           put,
	"get":           get,
	"kubernetes":    kubernetes,
	"list":          list,
	"stream":        stream,
	"list-keys":     listKeys,
	"pages":         pages,
	"cache-misses":  cacheMisses,
	"catch-up":      catchUp,
	"delete-prefix": deletePrefix,
	"compact":       compact,
	"churn":         churn,
	"overwrite":     overwrite,
	"small-puts":    smallPuts,
	"event-delays":  eventDelays,
	"snapshot":      snapshot,
	"expire":        expire,
	"enable-auth":   enableAuth,
	"login":         login,
	"failover":      failover,
}

func main() {
	require(len(os.Args) > 1, "usage: driver WORKLOAD [flags]")
	check(flag.CommandLine.Parse(os.Args[2:]))
	// The generator shares the CPUs with the servers, so it trades memory for fewer collections.
	debug.SetGCPercent(800)
	if os.Args[1] == "relay" {
		relay(flag.Args())
		return
	}
	workload := workloads[os.Args[1]]
	require(workload != nil, "unknown workload %q", os.Args[1])
	members := connect()
	workload(members, newDataSet())
	_, term := members.awaitLeader()
	figures["elections"] = float64(term - members.term)
	check(json.NewEncoder(os.Stdout).Encode(figures))
}

func isUnavailable(err error) bool {
	var known rpctypes.EtcdError
	if errors.As(err, &known) {
		return known.Code() == codes.Unavailable
	}
	// etcd gives this error no code of its own.
	if status.Convert(err).Message() == "raft proposal dropped" {
		return true
	}
	return status.Code(err) == codes.Unavailable || errors.Is(err, context.DeadlineExceeded)
}

// check ends the program after an error.
func check(err error) {
	if err == nil {
		return
	}
	fmt.Fprintln(os.Stderr, err)
	if isUnavailable(err) {
		os.Exit(exitUnavailable)
	}
	os.Exit(1)
}

// require ends the program after a wrong result.
func require(condition bool, format string, arguments ...any) {
	if !condition {
		check(fmt.Errorf(format, arguments...))
	}
}
