// This file paces the producers during a round, and checks that each of its messages arrives.

package main

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A message begins with the id of its round, its number, and the time at which it was due.
const idAt, numberAt, plannedAt = 0, 4, 8

var (
	littleEndian = binary.LittleEndian
	lastRoundID  uint32
	running      atomic.Pointer[round]
)

type round struct {
	id     uint32
	start  time.Time
	leadIn time.Duration

	sync.Mutex
	hasArrived []bool
	arrived    int
	// The delays of the messages that were due after the lead-in.
	delays []time.Duration
}

func (r *round) newMessage(planned time.Duration) []byte {
	r.Lock()
	number := len(r.hasArrived)
	r.hasArrived = append(r.hasArrived, false)
	r.Unlock()
	message := make([]byte, messageBytes)
	littleEndian.PutUint32(message[idAt:], r.id)
	littleEndian.PutUint32(message[numberAt:], uint32(number))
	littleEndian.PutUint64(message[plannedAt:], uint64(planned))
	return message
}

// recordArrival counts the first arrival of a message. Its delay starts when the message was due,
// so a producer that is held up cannot hide a stall.
func recordArrival(message []byte, now time.Time) {
	r := running.Load()
	if r == nil || littleEndian.Uint32(message[idAt:]) != r.id {
		return
	}
	number := littleEndian.Uint32(message[numberAt:])
	planned := time.Duration(littleEndian.Uint64(message[plannedAt:]))
	r.Lock()
	defer r.Unlock()
	if r.hasArrived[number] {
		return
	}
	r.hasArrived[number] = true
	r.arrived++
	if planned >= r.leadIn {
		r.delays = append(r.delays, now.Sub(r.start)-planned)
	}
}

func (r *round) requireAllArrived() error {
	r.Lock()
	defer r.Unlock()
	if r.arrived < len(r.hasArrived) {
		return fmt.Errorf("only %d of %d have arrived", r.arrived, len(r.hasArrived))
	}
	return nil
}

// drive runs the producer with this index until the end of the round.
func (r *round) drive(send producer, index int, end time.Duration) {
	if *rate == 0 {
		for now := time.Since(r.start); now < end; now = time.Since(r.start) {
			send(r, now)
		}
		return
	}
	gap := time.Second / time.Duration(*rate)
	for planned := gap * time.Duration(index); planned < end; planned += gap * time.Duration(*producers) {
		time.Sleep(planned - time.Since(r.start))
		send(r, planned)
	}
}

// runRound returns the figures of one round. An operation is a message or a transaction.
func runRound(senders []producer, leadIn, measured time.Duration) map[string]float64 {
	lastRoundID++
	r := &round{id: lastRoundID, start: time.Now(), leadIn: leadIn}
	running.Store(r)
	var sending sync.WaitGroup
	for index, send := range senders {
		sending.Go(func() { r.drive(send, index, leadIn+measured) })
	}
	sending.Wait()
	elapsed := time.Since(r.start)
	waitUntil("receive all messages", r.requireAllArrived)
	if len(r.delays) == 0 {
		check("measure the round", fmt.Errorf("nothing was sent within %v", measured))
	}
	slices.Sort(r.delays)
	percentileMs := func(percent int) float64 { return r.delays[len(r.delays)*percent/100].Seconds() * 1000 }
	messagesEach := float64(max(1, *transaction))
	return map[string]float64{
		"operations": float64(r.arrived) / messagesEach,
		"perSecond":  float64(len(r.delays)) / messagesEach / (elapsed - leadIn).Seconds(),
		"p50Ms":      percentileMs(50),
		"p99Ms":      percentileMs(99),
	}
}
