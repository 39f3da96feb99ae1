// Package raft is the skeleton of your Raft implementation. Fill it in, then run the first scenarios
// with `trilog grade . --assignment election`. The assignments are described in trilog's
// docs/course/README.md, which also has the rules for Go.
//
// Write ordinary Go, with goroutines, mutexes, channels, time and math/rand. The grader simulates
// the clock and the random numbers, so a seed that fails once fails every time. Simulated time
// passes only while all goroutines wait, so every loop must sleep or block.
package raft

import (
	"sync"
	"sync/atomic"

	"course/labrpc"
)

// ApplyMsg delivers either a committed command or a snapshot from the leader to the service.
// Deliver each command exactly once and in order, beginning with index 1. After a restart, the
// service reads the stored snapshot itself, and expects the commands that follow it.
type ApplyMsg struct {
	CommandValid bool
	Command      any
	CommandIndex int

	SnapshotValid bool
	Snapshot      []byte
	SnapshotTerm  int
	SnapshotIndex int
}

// Raft is one server. Other servers can call each exported method that takes two pointers, to its
// arguments and to its reply: peers[i].Call("Raft.RequestVote", &args, &reply).
type Raft struct {
	mu        sync.Mutex
	peers     []*labrpc.ClientEnd
	me        int
	persister *Persister
	applyCh   chan<- ApplyMsg
	killed    atomic.Bool
}

// Make creates server number me out of len(peers), and returns without waiting. The persister holds
// what the server saved before its last crash.
func Make(peers []*labrpc.ClientEnd, me int, persister *Persister, applyCh chan ApplyMsg) *Raft {
	rf := &Raft{peers: peers, me: me, persister: persister, applyCh: applyCh}
	// Read the persisted state and start your goroutines here.
	return rf
}

// GetState returns the current term, and whether this server believes that it is the leader.
func (rf *Raft) GetState() (term int, isLeader bool) {
	panic("GetState is not written yet")
}

// Start proposes a command, and returns without waiting for the commit. The index is the one that
// the command will have if it is committed.
func (rf *Raft) Start(command any) (index, term int, isLeader bool) {
	panic("Start is not written yet")
}

// Snapshot stores the service's state up to and including index. The log up to that index may be
// discarded.
func (rf *Raft) Snapshot(index int, snapshot []byte) {
	panic("Snapshot is not written yet")
}

// Kill tells the goroutines of this server to end.
func (rf *Raft) Kill() {
	rf.killed.Store(true)
}
