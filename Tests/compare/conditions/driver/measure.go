package main

import (
	"flag"
	"fmt"
	"io"
	"math/rand"
	"os"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

var isBackground = flag.Bool("background", false, "kubernetes, put: print a line, and measure until the standard input ends")

// An operation sends one request. `client` numbers the goroutine, and `sequence` the request.
type operation func(client, sequence int)

const warmUpMax = 3 * time.Second

// latencies are sorted.
type latencies []time.Duration

func (l latencies) report(name string) {
	figures[name+"_p50_ms"] = milliseconds(l[len(l)/2])
	figures[name+"_p99_ms"] = milliseconds(l[len(l)*99/100])
	figures[name+"_max_ms"] = milliseconds(l[len(l)-1])
}

func milliseconds(d time.Duration) float64 {
	return d.Seconds() * 1000
}

// drive runs operations on `clients` goroutines while `proceed` is true for their sequence numbers.
func drive(clients int, perSecond float64, proceed func(sequence int) bool, send operation) latencies {
	var next atomic.Int64
	var group sync.WaitGroup
	start, recorded := time.Now(), make([]latencies, clients)
	for client := range recorded {
		group.Add(1)
		go func(client int) {
			defer group.Done()
			for {
				sequence := int(next.Add(1) - 1)
				if perSecond > 0 && proceed(sequence) {
					time.Sleep(time.Duration(float64(sequence)/perSecond*1e9) - time.Since(start))
				}
				if !proceed(sequence) {
					return
				}
				sent := time.Now()
				send(client, sequence)
				recorded[client] = append(recorded[client], time.Since(sent))
			}
		}(client)
	}
	group.Wait()
	return merge(recorded)
}

func merge(parts []latencies) latencies {
	var all latencies
	for _, part := range parts {
		all = append(all, part...)
	}
	sort.Slice(all, func(a, b int) bool { return all[a] < all[b] })
	return all
}

// repeat runs `count` operations.
func repeat(count, clients int, send operation) latencies {
	return drive(clients, 0, func(sequence int) bool { return sequence < count }, send)
}

// sustain runs operations for a time, and at least one.
func sustain(span time.Duration, clients int, perSecond float64, send operation) latencies {
	end := time.Now().Add(span)
	return drive(clients, perSecond, func(sequence int) bool { return sequence == 0 || time.Now().Before(end) }, send)
}

// background runs operations, and at least one, until the returned function is called.
func background(clients int, perSecond float64, send operation) (stop func() latencies) {
	var stopped atomic.Bool
	result := make(chan latencies)
	go func() {
		result <- drive(clients, perSecond, func(sequence int) bool { return sequence == 0 || !stopped.Load() }, send)
	}()
	return func() latencies {
		stopped.Store(true)
		return <-result
	}
}

// measure runs operations as -duration or -background, -clients and -rate say.
func measure(send operation) latencies {
	if !*isBackground {
		return sustain(*duration, *clients, *rate, send)
	}
	stop := background(*clients, *rate, send)
	fmt.Println("running")
	_, err := io.Copy(io.Discard, os.Stdin)
	check(err)
	return stop()
}

// warmUp runs operations for a tenth of the duration of the measurement, but at most for warmUpMax.
func warmUp(send operation) latencies {
	span := *duration / 10
	if span > warmUpMax {
		span = warmUpMax
	}
	return sustain(span, *clients, *rate, send)
}

// generators returns a source of random numbers for each client. They differ between runs.
func generators() (sources []*rand.Rand) {
	for client := 0; client < *clients; client++ {
		sources = append(sources, rand.New(rand.NewSource(time.Now().UnixNano()+int64(client))))
	}
	return sources
}

// A meter holds the clocks at the start of a measurement.
type meter struct {
	start           time.Time
	servers, driver time.Duration
}

func startMeter() meter {
	m := meter{start: time.Now(), driver: cpuTime(os.Getpid())}
	for _, text := range strings.Split(*pids, ",") {
		pid, err := strconv.Atoi(text)
		check(err)
		m.servers += cpuTime(pid)
	}
	return m
}

func (m meter) report(requests int) {
	now := startMeter()
	elapsed := now.start.Sub(m.start)
	figures["elapsed_ms"] = milliseconds(elapsed)
	figures["rate"] = float64(requests) / elapsed.Seconds()
	figures["server_cpu_us"] = (now.servers - m.servers).Seconds() * 1e6 / float64(requests)
	figures["driver_cpu_us"] = (now.driver - m.driver).Seconds() * 1e6 / float64(requests)
}

func cpuTime(pid int) time.Duration {
	var value unix.Timespec
	// The clock ID that clock_getcpuclockid(3) returns on Linux.
	check(unix.ClockGettime(int32(^pid<<3|2), &value))
	return time.Duration(value.Nano())
}
