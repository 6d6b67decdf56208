package main

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

var metricsURL = flag.String("metrics", "", "churn: URL of the member's metrics")

const (
	idleInterval = 25 * time.Millisecond
	idleWaitMax  = 10 * time.Second
)

// A process is the ID of a member's process.
type process int

// counters are numbers by their names.
type counters map[string]float64

// parseCounters reads the lines that consist of a name and a number.
func parseCounters(text []byte, err error) counters {
	check(err)
	found := counters{}
	for _, line := range strings.Split(string(text), "\n") {
		name, number, _ := strings.Cut(line, " ")
		if value, err := strconv.ParseFloat(number, 64); err == nil {
			found[strings.TrimSuffix(name, ":")] = value
		}
	}
	return found
}

// addGrowth adds the differences from earlier values to the figures.
func (c counters) addGrowth(prefix string, before counters) {
	for name, value := range c {
		figures[prefix+name] += value - before[name]
	}
}

func metrics() counters {
	response, err := http.Get(*metricsURL)
	check(err)
	defer response.Body.Close()
	require(response.StatusCode == http.StatusOK, "%s: %s", *metricsURL, response.Status)
	return parseCounters(io.ReadAll(response.Body))
}

// costs returns the totals since the process started.
func (p process) costs() counters {
	transfers := parseCounters(os.ReadFile(fmt.Sprintf("/proc/%d/io", p)))
	// write_bytes would include the clean parts of large pages. Neither server writes through a map.
	return counters{"cpu_us": cpuTime(int(p)).Seconds() * 1e6, "written_bytes": transfers["wchar"],
		"read_bytes": transfers["rchar"], "disk_read_bytes": transfers["read_bytes"]}
}

// awaitIdle waits until the process uses less than a tenth of a core and does not wait for the disk.
func (p process) awaitIdle() {
	for start := time.Now(); time.Since(start) < idleWaitMax; {
		before := cpuTime(int(p))
		time.Sleep(idleInterval)
		if !p.hasActiveThread() && cpuTime(int(p))-before < idleInterval/10 {
			return
		}
	}
}

func (p process) hasActiveThread() bool {
	paths, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", p))
	check(err)
	for _, path := range paths {
		// The thread may have ended.
		state, _ := os.ReadFile(path)
		if bytes.Contains(state, []byte(") R ")) || bytes.Contains(state, []byte(") D ")) {
			return true
		}
	}
	return false
}
