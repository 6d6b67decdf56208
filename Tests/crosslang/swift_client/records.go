// Writes a record as Go programs usually do, or checks the changed record on its standard input.
package main

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"reflect"
	"time"
)

type record[Time any] struct {
	UserID  int64             `json:"user_id"`
	Hash    uint64            `json:"hash"`
	Ratios  []float64         `json:"ratios"`
	Timeout time.Duration     `json:"timeout"`
	Body    []byte            `json:"body"`
	Labels  map[string]string `json:"labels"`
	Tags    []string          `json:"tags"`
	Count   int               `json:"count"`
	SeenAt  []Time            `json:"seen_at"`
}

func run[Time any](times []Time, later Time) {
	expected := record[Time]{math.MinInt64 + 1, math.MaxUint64, []float64{0.1, 3, 1e21, 1e-7}, time.Hour, []byte{0, 255},
		map[string]string{"snake_key": "<é>", "camelKey": ""}, nil, 1, times}
	if len(os.Args) == 2 {
		json.NewEncoder(os.Stdout).Encode(expected)
		return
	}
	expected.Count, expected.SeenAt = 2, append(times, later)
	if instants, ok := any(expected.SeenAt).([]time.Time); ok {
		for index := range instants {
			instants[index] = instants[index].Round(time.Microsecond).UTC()
		}
	}
	var read record[Time]
	decoder := json.NewDecoder(os.Stdin)
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&read); err != nil || !reflect.DeepEqual(read, expected) {
		fmt.Println(err, read, expected)
		os.Exit(1)
	}
}

func main() {
	first := time.Date(2027, 1, 2, 12, 15, 30, 123456789, time.FixedZone("", 5*3600+1800))
	later := first.Add(90*time.Second + 250*time.Millisecond)
	switch os.Args[1] {
	case "iso8601":
		run([]time.Time{first, {}, time.Unix(0, 0), time.Unix(1e9, 5e8)}, later)
	case "unixSeconds":
		run([]int64{first.Unix(), 0, time.Time{}.Unix()}, later.Unix())
	case "unixMilliseconds":
		run([]int64{first.UnixMilli(), 0, -1}, later.UnixMilli())
	}
}
