package main

import (
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

var delay = flag.Duration("delay", 0, "relay: delay in each direction")

const (
	chunkBytesMax     = 64 << 10
	chunksInFlightMax = 4096
)

type chunk struct {
	bytes []byte
	due   time.Time
}

// relay forwards TCP connections with a delay until stdin ends. Each route is LISTEN=TARGET.
func relay(routes []string) {
	for _, route := range routes {
		address, destination, _ := strings.Cut(route, "=")
		listener, err := net.Listen("tcp", address)
		check(err)
		go func() {
			for {
				near, err := listener.Accept()
				check(err)
				far, err := net.Dial("tcp", destination)
				if err != nil {
					near.Close()
					continue
				}
				go forward(near, far)
				go forward(far, near)
			}
		}()
	}
	fmt.Println("listening")
	io.Copy(io.Discard, os.Stdin)
}

func forward(from, to net.Conn) {
	chunks := make(chan chunk, chunksInFlightMax)
	go func() {
		defer close(chunks)
		buffer := make([]byte, chunkBytesMax)
		for {
			count, err := from.Read(buffer)
			if err != nil {
				return
			}
			chunks <- chunk{append([]byte(nil), buffer[:count]...), time.Now().Add(*delay)}
		}
	}()
	for next := range chunks {
		// time.Sleep can be a millisecond late.
		for wait := time.Until(next.due); wait > 0; wait = time.Until(next.due) {
			span := unix.NsecToTimespec(int64(wait))
			unix.Nanosleep(&span, nil)
		}
		if _, err := to.Write(next.bytes); err != nil {
			from.Close()
		}
	}
	to.Close()
}
