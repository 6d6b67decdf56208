package main

import (
	"encoding/binary"
	"errors"
	"io"
	"math"

	"go.etcd.io/etcd/clientv3"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
	"go.etcd.io/etcd/mvcc/mvccpb"
	"google.golang.org/grpc"
)

// list reads the first -total keys once.
func list(c *cluster, d *dataSet) {
	m := startMeter()
	d.list(c.leader, 0, *total, *total)
	m.report(1)
}

// listKeys does the same without the values.
func listKeys(c *cluster, d *dataSet) {
	m := startMeter()
	d.forEach(c.leader, 0, *total, *total, func(_ int, pair *mvccpb.KeyValue) {
		require(len(pair.Value) == 0 && pair.Version > 0 && pair.CreateRevision > 0, "wrong fields of %s", pair.Key)
	}, clientv3.WithKeysOnly())
	m.report(1)
}

// A streamResponse is a RangeStreamResponse, which this version of the client lacks. Its only field is a RangeResponse.
type streamResponse struct{ pb.RangeResponse }

func (r *streamResponse) Unmarshal(data []byte) error {
	if len(data) < 2 || data[0] != 1<<3|2 {
		return errors.New("malformed RangeStreamResponse")
	}
	_, lengthBytes := binary.Uvarint(data[1:])
	return r.RangeResponse.Unmarshal(data[1+lengthBytes:])
}

// stream reads the first -total keys with one call of RangeStream.
func stream(c *cluster, d *dataSet) {
	m := startMeter()
	call, err := c.leader.ActiveConnection().NewStream(ctx, &grpc.StreamDesc{ServerStreams: true},
		"/etcdserverpb.KV/RangeStream", grpc.MaxCallRecvMsgSize(math.MaxInt32))
	check(err)
	check(call.SendMsg(&pb.RangeRequest{Key: []byte(d.key(0)), RangeEnd: []byte(d.key(*total-1) + "\x00")}))
	check(call.CloseSend())
	next := 0
	for {
		var response streamResponse
		if err := call.RecvMsg(&response); err == io.EOF {
			break
		} else {
			check(err)
		}
		for _, pair := range response.Kvs {
			require(d.verify(pair) == next, "%s is listed instead of key %d", pair.Key, next)
			next++
		}
	}
	require(next == *total, "the stream ended after %d keys", next)
	m.report(1)
}
