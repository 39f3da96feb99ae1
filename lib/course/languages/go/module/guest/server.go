//go:build wasip1

package guest

// This file plays the service of the submitted server. It uses reflection because the submission
// declares Make and ApplyMsg, whose exact types differ between courses and years. WebAssembly runs
// one goroutine at a time and never preempts it, so the variables need no lock.

import (
	"reflect"

	"course/labrpc"
)

type raft interface {
	GetState() (int, bool)
	Start(any) (int, int, bool)
}

type persister interface {
	Attach(state, snapshot []byte, write func(state, snapshot []byte))
}

type response struct {
	data []byte
	ok   bool
}

// Make is the submission's function of that name. The generated main package sets it.
var Make any

var (
	server raft
	// made is closed when Make has returned.
	made          = make(chan struct{})
	stateRequests = make(chan struct{})
	openCalls     = map[int]chan response{}
	lastCall      int
)

func deliver(e event) {
	switch e.kind {
	case tickEvent:
	case makeEvent:
		go launch(e)
	case responseEvent, lossEvent:
		openCalls[e.number] <- response{e.data, e.kind == responseEvent}
		delete(openCalls, e.number)
	default:
		go serve(e)
	}
}

func serve(e event) {
	<-made
	switch e.kind {
	case requestEvent:
		effect{kind: responseEffect, number: e.number, data: labrpc.Dispatch(server, e.data)}.emit()
	case startEvent:
		command := string(e.data)
		submitted = append(submitted, command)
		index, term, isLeader := server.Start(command)
		effect{kind: startedEffect, number: index, term: term, isLeader: isLeader}.emit()
	case snapshotEvent:
		compactor, ok := server.(interface{ Snapshot(int, []byte) })
		if !ok {
			panic("the snapshots assignment needs the method Snapshot(index int, snapshot []byte), " +
				"as in 6.824 since 2021")
		}
		compactor.Snapshot(e.number, e.data)
	}
}

// askForState returns false if the previous call of GetState, or Make itself, has not returned.
func askForState() bool {
	select {
	case stateRequests <- struct{}{}:
		return true
	default:
		return false
	}
}

func launch(e event) {
	function := reflect.ValueOf(Make)
	signature := function.Type()
	if !isSupported(signature) {
		panic("the interface of this submission is not supported: expected Make(peers []*labrpc.ClientEnd, " +
			"me int, persister *Persister, applyCh chan ApplyMsg), whose result has the methods " +
			"GetState() (int, bool) and Start(any) (int, int, bool)")
	}
	peers := make([]*labrpc.ClientEnd, e.servers)
	for peer := range peers {
		peers[peer] = connect(peer, reflect.Zero(signature.Out(0)).Interface())
	}
	storage := reflect.New(signature.In(2).Elem())
	storage.Interface().(persister).Attach(e.data, e.snapshot, func(state, snapshot []byte) {
		effect{kind: saveEffect, data: state, snapshot: snapshot}.emit()
	})
	applied := reflect.MakeChan(reflect.ChanOf(reflect.BothDir, signature.In(3).Elem()), 0)
	go receive(applied)
	arguments := []reflect.Value{reflect.ValueOf(peers), reflect.ValueOf(e.number), storage, applied}
	server = function.Call(arguments)[0].Interface().(raft)
	close(made)
	for range stateRequests {
		term, isLeader := server.GetState()
		effect{kind: stateEffect, term: term, isLeader: isLeader}.emit()
	}
}

func isSupported(signature reflect.Type) bool {
	return signature.NumIn() == 4 && signature.NumOut() == 1 &&
		signature.In(0) == reflect.TypeFor[[]*labrpc.ClientEnd]() &&
		signature.In(1) == reflect.TypeFor[int]() &&
		signature.In(2).Implements(reflect.TypeFor[persister]()) &&
		signature.In(3).Kind() == reflect.Chan && signature.In(3).Elem().Kind() == reflect.Struct &&
		signature.Out(0).Implements(reflect.TypeFor[raft]())
}

func connect(peer int, prototype any) *labrpc.ClientEnd {
	return labrpc.NewClientEnd(prototype, func(request []byte) ([]byte, bool) {
		lastCall++
		result := make(chan response, 1)
		openCalls[lastCall] = result
		effect{kind: requestEffect, number: lastCall, peer: peer, data: request}.emit()
		received := <-result
		return received.data, received.ok
	})
}

func receive(applied reflect.Value) {
	for message := range applied.Seq() {
		if fieldOf(message, "SnapshotValid") == true {
			install(message)
			continue
		}
		checkApplied(message)
		if fieldOf(message, "CommandValid") != false && fieldOf(message, "UseSnapshot") != true {
			// The scenarios submit only strings, so any other value is the server's own no-op.
			command, _ := fieldOf(message, "Command").(string)
			index := integerOf(message, "CommandIndex", "Index")
			term := integerOf(message, "CommandTerm", "Term")
			effect{kind: commandEffect, number: index, term: term, data: []byte(command)}.emit()
		}
	}
}

func install(message reflect.Value) {
	<-made
	index, term := integerOf(message, "SnapshotIndex"), integerOf(message, "SnapshotTerm")
	state, _ := fieldOf(message, "Snapshot").([]byte)
	installer, mustAsk := server.(interface{ CondInstallSnapshot(int, int, []byte) bool })
	if !mustAsk || installer.CondInstallSnapshot(term, index, state) {
		effect{kind: snapshotEffect, number: index, term: term, data: state}.emit()
	}
}

// fieldOf returns nil if the message has no such field.
func fieldOf(message reflect.Value, name string) any {
	if field := message.FieldByName(name); field.IsValid() {
		return field.Interface()
	}
	return nil
}

// integerOf returns the first of the named fields that the message has, or 0.
func integerOf(message reflect.Value, names ...string) int {
	for _, name := range names {
		if field := message.FieldByName(name); field.CanInt() {
			return int(field.Int())
		} else if field.CanUint() {
			return int(field.Uint())
		}
	}
	return 0
}
