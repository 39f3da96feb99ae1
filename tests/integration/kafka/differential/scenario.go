// This file defines scenarios, and the state of one run of a scenario with one seed.

package main

import (
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Side is one of the two systems.
type Side int

const (
	Kafka Side = iota
	Trilog
)

func (s Side) String() string { return [...]string{"Kafka", "trilog"}[s] }

// Both holds a value for each system, and is indexed by Side.
type Both[T any] [2]T

// Scenario draws a sequence of requests from a seed.
type Scenario struct {
	Name string
	// Runs is the number of seeds in a full run.
	Runs int
	// Slow excludes the scenario from the sample.
	Slow bool
	// Alone makes the scenario run after the others, while nothing else runs.
	Alone bool
	Run   func(*Run)
}

var scenarios []Scenario

// Register adds a scenario. Files call it from init.
func Register(scenario Scenario) { scenarios = append(scenarios, scenario) }

// processName keeps names unique on a server that is used for several invocations.
var processName = strconv.FormatInt(time.Now().UnixMilli()%(36*36*36*36*36), 36)

// Run is one run of a scenario. It is also the source of all random choices.
type Run struct {
	*rand.Rand
	systems  *Systems
	report   *Report
	scenario Scenario
	seed     uint64
	prefix   string
	ids      *idPairs
	decks    map[[3]int16][]int16
	cleanups []func()
	// timeout is set if the run has ended because a system did not answer in time.
	timeout    *timeout
	isRepeated bool
}

// timeout describes a request that a system did not answer in time.
type timeout struct {
	side    Side
	details string
}

// runSeed runs a scenario with one seed. It repeats the run once after a timeout, which an overloaded
// machine can cause. In the second run, a timeout of trilog is compared like any other response.
func runSeed(systems *Systems, report *Report, scenario Scenario, seed uint64) {
	run := newRun(systems, report, scenario, seed)
	if run.execute(); run.timeout == nil {
		return
	}
	fmt.Printf("%s did not answer in time, so %s runs again with seed %d\n", run.timeout.side, scenario.Name, seed)
	run = newRun(systems, report, scenario, seed)
	run.prefix, run.isRepeated = "again-"+run.prefix, true
	if run.execute(); run.timeout != nil {
		report.fail(run, scenario.Name+": Kafka did not answer in time, so trilog was not compared", run.timeout.details)
	}
}

func newRun(systems *Systems, report *Report, scenario Scenario, seed uint64) *Run {
	hash := fnv.New64a()
	hash.Write([]byte(scenario.Name))
	return &Run{
		Rand:    rand.New(rand.NewPCG(seed, hash.Sum64())),
		systems: systems, report: report, scenario: scenario, seed: seed,
		prefix: fmt.Sprintf("%s-%s-%d-", processName, scenario.Name, seed),
		ids:    newIDPairs(),
		decks:  map[[3]int16][]int16{},
	}
}

func (r *Run) execute() {
	started := time.Now()
	r.guarded(func() { r.scenario.Run(r) })
	for _, cleanup := range slices.Backward(r.cleanups) {
		r.guarded(cleanup)
	}
	r.report.addTime(r.scenario.Name, time.Since(started))
}

// guarded reports a panic as a failure. A scenario panics if a response lacks a part that it needs.
func (r *Run) guarded(work func()) {
	defer func() {
		cause := recover()
		if late, isTimeout := cause.(*timeout); isTimeout {
			r.timeout = late
		} else if cause != nil {
			r.report.fail(r, fmt.Sprintf("%s stopped: %v", r.scenario.Name, cause), string(debug.Stack()))
		}
	}()
	work()
}

// Failf reports a failed check that is not a comparison of two responses. The run continues.
func (r *Run) Failf(format string, values ...any) {
	r.report.fail(r, r.scenario.Name+": "+format, fmt.Sprintf(format, values...))
}

// Cleanup registers a function for the end of the run.
func (r *Run) Cleanup(cleanup func()) { r.cleanups = append(r.cleanups, cleanup) }

// Name returns a name for a topic, a group or a transactional id that no other run uses.
func (r *Run) Name(suffix string) string { return r.prefix + suffix }

// Owns reports whether Name returned this name.
func (r *Run) Owns(name string) bool { return matches(r.prefix+"*", name) }

// Chance returns true with the probability 1/n.
func (r *Run) Chance(n int) bool { return r.IntN(n) == 0 }

// Pick draws one of the choices.
func Pick[T any](r *Run, choices ...T) T { return choices[r.IntN(len(choices))] }

// DrawVersion draws a version between low and high that both systems offer. It draws every such
// version once before it repeats one.
func (r *Run) DrawVersion(key kmsg.Key, low, high int16) int16 {
	common := r.systems.common(key.Int16())
	deck := [3]int16{key.Int16(), max(low, common.low), min(high, common.high)}
	if len(r.decks[deck]) == 0 {
		if deck[1] > deck[2] {
			panic(fmt.Sprintf("the systems share no version of %s from %d to %d", key.Name(), low, high))
		}
		for _, index := range r.Perm(int(deck[2]-deck[1]) + 1) {
			r.decks[deck] = append(r.decks[deck], deck[1]+int16(index))
		}
	}
	version := r.decks[deck][0]
	r.decks[deck] = r.decks[deck][1:]
	return version
}

// onBothSides calls a function for both systems concurrently, and waits for both calls.
func onBothSides(work func(Side)) {
	var running sync.WaitGroup
	running.Go(func() { work(Kafka) })
	running.Go(func() { work(Trilog) })
	running.Wait()
}
