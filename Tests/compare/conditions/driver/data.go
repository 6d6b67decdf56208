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
	"jobs", "minions", "pods", "replicasets", "services", "statefulsets"}

const (
	indexDigits     = 9
	suffixBytes     = 17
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
		d.random = make([]byte, randomPoolBytes+*valueBytes+*spreadBytes)
		rand.New(rand.NewSource(1)).Read(d.random)
		if *isText {
			turnIntoText(d.random)
		}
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

// turnIntoText overwrites random bytes with lines that consist of one of 32 phrases and a random number.
func turnIntoText(pool []byte) {
	random := rand.New(rand.NewSource(2))
	phrases := make([][]byte, 32)
	for i := range phrases {
		for len(phrases[i]) < 32+i {
			phrases[i] = append(phrases[i], byte('a'+random.Intn(26)))
		}
	}
	for len(pool) > 0 {
		line := fmt.Sprintf("%s: %010x\n", phrases[random.Intn(len(phrases))], random.Int63n(1<<40))
		pool = pool[copy(pool, line):]
	}
}

func (d *dataSet) keysPerResource() int {
	return (*keyCount + *kinds - 1) / *kinds
}

func (d *dataSet) resourcePrefix(resource int) string {
	return *prefix + resources[resource] + "/"
}

func (d *dataSet) key(index int) string {
	key := fmt.Sprintf("%sobject-%0*d", d.resourcePrefix(index/d.keysPerResource()), indexDigits, index)
	if *hasSuffix {
		key += fmt.Sprintf("-%016x", uint64(index)*0x9e3779b97f4a7c15)
	}
	return key
}

// index returns the index of a key.
func (d *dataSet) index(key []byte) int {
	if *hasSuffix {
		key = key[:len(key)-suffixBytes]
	}
	index, err := strconv.Atoi(string(key[len(key)-indexDigits:]))
	check(err)
	return index
}

// value returns the value of a key. Only Kubernetes objects depend on the version.
func (d *dataSet) value(index int, version int64) []byte {
	if d.objects != nil {
		return d.objects[(index+int(version)*7919)%len(d.objects)]
	}
	start := index * 2654435761 % randomPoolBytes
	return d.random[start : start+*valueBytes+start%(*spreadBytes+1)]
}

// verify checks the value of a pair, and returns the index of its key.
func (d *dataSet) verify(pair *mvccpb.KeyValue) int {
	index := d.index(pair.Key)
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
func (d *dataSet) list(client *clientv3.Client, first, end, limit int) {
	d.forEach(client, first, end, limit, func(_ int, pair *mvccpb.KeyValue) { d.verify(pair) })
}

// forEach visits the pairs that `list` reads, and checks only their keys.
func (d *dataSet) forEach(client *clientv3.Client, first, end, limit int, visit func(int, *mvccpb.KeyValue),
	options ...clientv3.OpOption) {
	from, to, revision := d.key(first), d.key(end-1)+"\x00", int64(0)
	for next := first; next < end && next < first+limit; {
		page, err := client.Get(ctx, from, append(options,
			clientv3.WithRange(to), clientv3.WithLimit(pageKeys), clientv3.WithRev(revision))...)
		check(err)
		require(int(page.Count) == end-next && len(page.Kvs) == lesser(pageKeys, end-next) &&
			page.More == (end-next > pageKeys),
			"the page at key %d has %d keys and the count %d", next, len(page.Kvs), page.Count)
		for _, pair := range page.Kvs {
			require(d.index(pair.Key) == next, "%s is listed instead of key %d", pair.Key, next)
			visit(next, pair)
			next++
		}
		if revision == 0 {
			revision = page.Header.Revision
		}
		from = d.key(next-1) + "\x00"
	}
}

func lesser(a, b int) int {
	if a < b {
		return a
	}
	return b
}
