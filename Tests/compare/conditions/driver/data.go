package main

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand"
	"os"
	"strconv"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/mvcc/mvccpb"
)

// In alphabetical order, so that keys sort by their index.
var resources = []string{"configmaps", "daemonsets", "deployments", "endpoints", "events",
	"jobs", "minions", "pods", "replicasets", "services"}

const (
	indexDigits     = 9
	pageKeys        = 500
	randomPoolBytes = 16 << 20
)

// A dataSet derives each value from the key's index and version, so that any response can be checked.
type dataSet struct {
	objects [][]byte
	random  []byte
}

func newDataSet() *dataSet {
	d := &dataSet{}
	if *objectsFile == "" {
		d.random = make([]byte, randomPoolBytes+*valueBytes)
		rand.New(rand.NewSource(1)).Read(d.random)
		return d
	}
	// Each object follows its length, a big-endian uint32.
	rest, err := os.ReadFile(*objectsFile)
	check(err)
	for len(rest) > 0 {
		end := 4 + binary.BigEndian.Uint32(rest)
		d.objects, rest = append(d.objects, rest[4:end]), rest[end:]
	}
	return d
}

func (d *dataSet) keysPerResource() int {
	return (*keyCount + len(resources) - 1) / len(resources)
}

func (d *dataSet) resourcePrefix(resource int) string {
	return *prefix + resources[resource] + "/"
}

func (d *dataSet) key(index int) string {
	return fmt.Sprintf("%sobject-%0*d", d.resourcePrefix(index/d.keysPerResource()), indexDigits, index)
}

// value returns the value of a key. Only Kubernetes objects depend on the version.
func (d *dataSet) value(index int, version int64) []byte {
	if d.objects != nil {
		return d.objects[(index+int(version)*7919)%len(d.objects)]
	}
	start := index * 2654435761 % randomPoolBytes
	return d.random[start : start+*valueBytes]
}

// verify checks the value of a pair, and returns the index of its key.
func (d *dataSet) verify(pair *mvccpb.KeyValue) int {
	index, err := strconv.Atoi(string(pair.Key[len(pair.Key)-indexDigits:]))
	check(err)
	require(bytes.Equal(pair.Value, d.value(index, pair.Version)), "wrong value of %s", pair.Key)
	return index
}

// verifyUpdate checks an event of a watch with prev_kv.
func (d *dataSet) verifyUpdate(event *clientv3.Event) {
	require(event.PrevKv != nil && event.PrevKv.Version == event.Kv.Version-1 &&
		d.verify(event.PrevKv) == d.verify(event.Kv), "wrong prev_kv of %s", event.Kv.Key)
}

// get reads and checks one key.
func (d *dataSet) get(client *clientv3.Client, index int, options ...clientv3.OpOption) *mvccpb.KeyValue {
	answer, err := client.Get(ctx, d.key(index), options...)
	check(err)
	require(len(answer.Kvs) == 1 && d.verify(answer.Kvs[0]) == index, "wrong response for key %d", index)
	return answer.Kvs[0]
}

// list reads and checks up to `limit` keys of the indexes first..<end, in pages at one revision.
func (d *dataSet) list(client *clientv3.Client, first, end, limit int) (pairs []*mvccpb.KeyValue) {
	from, to, revision := d.key(first), d.key(end-1)+"\x00", int64(0)
	for next := first; next < end && next < first+limit; {
		page, err := client.Get(ctx, from,
			clientv3.WithRange(to), clientv3.WithLimit(pageKeys), clientv3.WithRev(revision))
		check(err)
		require(int(page.Count) == end-next && len(page.Kvs) == lesser(pageKeys, end-next) &&
			page.More == (end-next > pageKeys),
			"the page at key %d has %d keys and the count %d", next, len(page.Kvs), page.Count)
		for _, pair := range page.Kvs {
			require(d.verify(pair) == next, "%s is listed instead of key %d", pair.Key, next)
			next++
		}
		if revision == 0 {
			revision = page.Header.Revision
		}
		from, pairs = d.key(next-1)+"\x00", append(pairs, page.Kvs...)
	}
	return pairs
}

func lesser(a, b int) int {
	if a < b {
		return a
	}
	return b
}
