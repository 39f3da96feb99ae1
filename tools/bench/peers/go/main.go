// This program generates load on NATS JetStream, RabbitMQ or etcd and prints the results as JSON.
// ../go_client.ts builds and calls it.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// An operation returns when the system has confirmed it.
type operation func(number int, patience time.Duration) error

type system interface {
	create(queues []string)
	remove(queues []string)
	writer(queues []string, value []byte) operation
	// The index of the leader among the addresses. Later writers avoid that node.
	leader(queue string) int
}

const patience = 60 * time.Second

func main() {
	addresses := flag.String("addresses", "", "of the three nodes")
	count := flag.Int("queues", 1, "queues that are written in turn")
	size := flag.Int("size", 100, "bytes of a value")
	inFlight := flag.Int("in-flight", 1, "operations at a time")
	duration := flag.Duration("duration", time.Second, "of the load")
	victims := flag.String("pids", "[]", "of the three nodes, as JSON")
	flag.Parse()
	nodes := strings.Split(*addresses, ",")
	peer := map[string]func([]string) system{"nats": newNats, "rabbitmq": newRabbit, "etcd": newEtcd}[flag.Arg(0)](nodes)
	queues := make([]string, *count)
	for at := range queues {
		queues[at] = fmt.Sprintf("q%d-%d", *count, at)
	}
	value := bytes.Repeat([]byte("a"), *size)
	figures := map[string]float64{}
	switch flag.Arg(1) {
	case "create":
		peer.create(queues)
	case "remove":
		peer.remove(queues)
	case "write":
		figures = timed(peer.writer(queues, value), *inFlight, *duration)
	case "read":
		figures = timed(peer.(*etcd).reader(), *inFlight, *duration)
	case "kill":
		var pids []int
		must(json.Unmarshal([]byte(*victims), &pids))
		pid := pids[peer.leader(queues[0])]
		figures["gapMs"] = longestGap(peer.writer(queues, value), pid)
	}
	must(json.NewEncoder(os.Stdout).Encode(figures))
}

// Keeps inFlight operations in flight, and times each of them.
func timed(run operation, inFlight int, duration time.Duration) map[string]float64 {
	var next atomic.Int64
	var workers sync.WaitGroup
	times := make([][]float64, inFlight)
	start := time.Now()
	for worker := range times {
		workers.Go(func() {
			for began := time.Now(); began.Sub(start) < duration; began = time.Now() {
				must(run(int(next.Add(1)), patience))
				times[worker] = append(times[worker], millisecondsSince(began))
			}
		})
	}
	workers.Wait()
	seconds := time.Since(start).Seconds()
	all := slices.Concat(times...)
	slices.Sort(all)
	return map[string]float64{
		"operations": float64(len(all)),
		"perSecond":  float64(len(all)) / seconds,
		"p50Ms":      all[len(all)/2],
		"p99Ms":      all[len(all)*99/100],
	}
}

// Writes one at a time, kills a process, and returns the longest time without an acknowledgement.
func longestGap(write operation, pid int) float64 {
	for number := range 100 {
		must(write(number, patience))
	}
	must(syscall.Kill(pid, syscall.SIGKILL))
	longest, last := 0.0, time.Now()
	for confirmed := 0; confirmed < 100; {
		if err := write(confirmed, 100*time.Millisecond); err == nil {
			longest, last = max(longest, millisecondsSince(last)), time.Now()
			confirmed++
		} else if time.Since(last) > patience {
			must(err)
		} else {
			time.Sleep(2 * time.Millisecond)
		}
	}
	return longest
}

// A cluster that has just started refuses work for some seconds.
func eventually(attempt func() error) {
	start := time.Now()
	for err := attempt(); err != nil; err = attempt() {
		if time.Since(start) > patience {
			must(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func millisecondsSince(start time.Time) float64 {
	return time.Since(start).Seconds() * 1000
}

func must(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
