//go:build wasip1

// Package guest runs one submitted server as a WebAssembly module. The host, which is
// ../../instance.ts, delivers one event with each call of step.
package guest

import (
	"os"
	"runtime"
	"runtime/debug"
	"unsafe"
)

// The kinds of events and effects have the order of EVENTS and EFFECTS in instance.ts.
const (
	makeEvent = iota
	tickEvent
	requestEvent
	responseEvent
	lossEvent
	startEvent
	snapshotEvent
)

const (
	requestEffect = iota
	responseEffect
	saveEffect
	commandEffect
	snapshotEffect
	startedEffect
	stateEffect
	warningEffect
	stallEffect
)

const (
	// A small stack makes Go report an endless recursion, with its lines, before the host's own
	// stack overflows.
	maxStackBytes = 512 << 10
	maxTraceBytes = 256 << 10
)

type event struct {
	kind, number, servers int
	data, snapshot        []byte
}

type effect struct {
	kind, number, peer, term int
	isLeader                 bool
	data, snapshot           []byte
}

//go:wasmimport trilog read_event
func readEvent(data, snapshot unsafe.Pointer)

//go:wasmimport trilog write_effect
func writeEffect(kind, number, peer, term float64, isLeader bool, data, snapshot string)

//go:wasmimport trilog write_stacks
func writeStacks(stacks string)

func (e effect) emit() {
	writeEffect(float64(e.kind), float64(e.number), float64(e.peer), float64(e.term), e.isLeader,
		textOf(e.data), textOf(e.snapshot))
}

func textOf(data []byte) string { return unsafe.String(unsafe.SliceData(data), len(data)) }

func init() {
	debug.SetMaxStack(maxStackBytes)
	debug.SetGCPercent(200)
}

//go:wasmexport step
func step(kind, number, servers, dataLength, snapshotLength int32) {
	e := event{kind: int(kind), number: int(number), servers: int(servers)}
	if dataLength+snapshotLength > 0 {
		e.data, e.snapshot = make([]byte, dataLength), make([]byte, snapshotLength)
		readEvent(unsafe.Pointer(unsafe.SliceData(e.data)), unsafe.Pointer(unsafe.SliceData(e.snapshot)))
	}
	deliver(e)
	waitUntilIdle()
	if askForState() {
		waitUntilIdle()
	}
}

var idleSignal [1]byte

// waitUntilIdle returns when all other goroutines are blocked, because only then does the host make
// the standard input readable.
func waitUntilIdle() {
	if _, err := os.Stdin.Read(idleSignal[:]); err != nil {
		panic(err)
	}
}

var traceBuffer []byte

//go:wasmexport report_stacks
func reportStacks() {
	if traceBuffer == nil {
		traceBuffer = make([]byte, maxTraceBytes)
	}
	writeStacks(textOf(traceBuffer[:runtime.Stack(traceBuffer, true)]))
}
