// This program is one member of hashicorp/raft with Bolt. It takes the same arguments and lines as
// ../member.mjs.
package main

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	bolt "github.com/hashicorp/raft-boltdb/v2"
)

// A counter sums the lengths of its commands. A copy of it is its snapshot.
type counter struct{ total int64 }

func (c *counter) Apply(entry *raft.Log) any {
	c.total += int64(len(entry.Data))
	return c.total
}

func (c *counter) ApplyBatch(entries []*raft.Log) []any {
	results := make([]any, len(entries))
	for at, entry := range entries {
		results[at] = c.Apply(entry)
	}
	return results
}

func (c *counter) Snapshot() (raft.FSMSnapshot, error) { return *c, nil }

func (c *counter) Restore(from io.ReadCloser) error {
	return binary.Read(from, binary.BigEndian, &c.total)
}

func (c counter) Persist(to raft.SnapshotSink) error {
	check(binary.Write(to, binary.BigEndian, c.total))
	return to.Close()
}

func (counter) Release() {}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func start(directory, own string, addresses []string) *raft.Raft {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(own)
	config.LogLevel = "error"
	// These settings give the largest batches that the library allows.
	config.BatchApplyCh = true
	config.MaxAppendEntries = 1024
	config.LeaderLeaseTimeout = config.HeartbeatTimeout
	store := must(bolt.NewBoltStore(filepath.Join(directory, "raft.db")))
	cache := must(raft.NewLogCache(4096, store))
	snapshots := must(raft.NewFileSnapshotStore(directory, 2, os.Stderr))
	transport := must(raft.NewTCPTransport(own, nil, 3, 10*time.Second, os.Stderr))
	var members raft.Configuration
	for _, address := range addresses {
		server := raft.Server{ID: raft.ServerID(address), Address: raft.ServerAddress(address)}
		members.Servers = append(members.Servers, server)
	}
	check(raft.BootstrapCluster(config, cache, store, snapshots, transport, members))
	return must(raft.NewRaft(config, &counter{}, cache, store, snapshots, transport))
}

func measure(node *raft.Raft, inFlight int, duration time.Duration) float64 {
	command := bytes.Repeat([]byte("x"), 100)
	var count atomic.Int64
	var callers sync.WaitGroup
	began := time.Now()
	for range inFlight {
		callers.Go(func() {
			for time.Since(began) < duration {
				check(node.Apply(command, 0).Error())
				count.Add(1)
			}
		})
	}
	callers.Wait()
	return float64(count.Load()) / time.Since(began).Seconds()
}

func main() {
	addresses := os.Args[3:]
	node := start(os.Args[1], addresses[must(strconv.Atoi(os.Args[2]))], addresses)
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var inFlight, durationMs int
		must(fmt.Sscan(lines.Text(), &inFlight, &durationMs))
		if node.State() == raft.Leader {
			fmt.Println(measure(node, inFlight, time.Duration(durationMs)*time.Millisecond))
		} else {
			fmt.Println("null")
		}
	}
}
