package main

import (
	"encoding/binary"
	"flag"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

var tracePath = flag.String("trace", "", "kubernetes: file for the end and latency of each request, as by martlet-bench update")

// traced returns an operation that also records its times if -trace is set, and a function that writes them.
func traced(send operation) (_ operation, save func()) {
	if *tracePath == "" {
		return send, func() {}
	}
	var clock unix.Timespec
	check(unix.ClockGettime(unix.CLOCK_MONOTONIC, &clock))
	origin, uptime := time.Now(), time.Duration(clock.Nano())
	words := make([][]uint32, *clients)
	record := func(client, sequence int) {
		start := time.Since(origin)
		send(client, sequence)
		end := time.Since(origin)
		words[client] = append(words[client], uint32((uptime + end).Milliseconds()), uint32((end - start).Microseconds()))
	}
	return record, func() {
		file, err := os.Create(*tracePath)
		check(err)
		for _, part := range words {
			check(binary.Write(file, binary.LittleEndian, part))
		}
		check(file.Close())
	}
}
