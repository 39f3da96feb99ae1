// This file decides which values are equivalent although they are not equal: ids, epochs, times,
// ports and the wording of error messages.

package main

import (
	"fmt"
	"strings"
	"time"
)

var startedMs = time.Now().UnixMilli()

// idKind returns the kind of id that a field holds, or "" if it holds no id.
func idKind(name string, value any) string {
	_, isText := value.(string)
	switch name {
	case "TopicID", "ProducerID", "ClusterID", "MemberID":
		return name
	case "Leader", "LeaderID", "NodeID", "ControllerID", "Replicas", "ISR":
		if isText {
			return "MemberID"
		}
		return "NodeID"
	}
	return ""
}

// isAbsent reports whether an id is one of the values that stand for no id.
func isAbsent(id any) bool {
	return id == nil || id == "" || id == [16]byte{} || id == int64(-1) || id == int32(-1)
}

type kindAndID struct {
	kind string
	id   any
}

// idPairs pairs each id of one system with one id of the other, when they first occur together.
type idPairs struct{ partners Both[map[kindAndID]any] }

func newIDPairs() *idPairs { return &idPairs{Both[map[kindAndID]any]{{}, {}}} }

func (p *idPairs) pair(kind string, ids Both[any]) bool {
	if isAbsent(ids[Kafka]) || isAbsent(ids[Trilog]) {
		return ids[Kafka] == ids[Trilog]
	}
	kafka, trilog := kindAndID{kind, ids[Kafka]}, kindAndID{kind, ids[Trilog]}
	if p.partners[Kafka][kafka] == nil && p.partners[Trilog][trilog] == nil {
		p.partners[Kafka][kafka], p.partners[Trilog][trilog] = ids[Trilog], ids[Kafka]
	}
	return p.partners[Kafka][kafka] == ids[Trilog]
}

// keyOf returns a text that is equal for equivalent values of a key field.
func (p *idPairs) keyOf(side Side, name string, value any) string {
	if kind := idKind(name, value); kind != "" && !isAbsent(value) {
		partner := p.partners[side][kindAndID{kind, value}]
		if partner == nil {
			return "new"
		} else if side == Trilog {
			value = partner
		}
	}
	return fmt.Sprint(value)
}

// equivalent compares the values of a field that needs normalisation. isDecided is false for other
// fields.
func (c *comparison) equivalent(name string, pair Both[any]) (isEqual, isDecided bool) {
	if strings.HasSuffix(name, "ErrorMessage") {
		return true, true
	}
	both := func(holds func(Side, int64) bool) bool {
		kafka, isNumber := numberOf(pair[Kafka])
		trilog, _ := numberOf(pair[Trilog])
		return isNumber && holds(Kafka, kafka) && holds(Trilog, trilog)
	}
	switch name {
	case "LeaderEpoch", "CoordinatorEpoch":
		// These epochs are Raft terms in trilog, so only their presence is compared.
		isEqual = !c.exchange.isExact && both(func(_ Side, epoch int64) bool { return epoch >= 0 })
	case "Generation", "MemberEpoch", "GroupEpoch", "AssignmentEpoch", "Epoch":
		// trilog's groups share a counter for generations.
		isEqual = both(func(_ Side, epoch int64) bool { return epoch > 0 })
	case "SessionID":
		// The id 0 means that the response belongs to no session.
		isAnyAbsent := pair[Kafka] == int32(0) || pair[Trilog] == int32(0)
		return pair[Kafka] == pair[Trilog] || !isAnyAbsent && c.run.ids.pair(name, pair), true
	case "Port":
		isEqual = both(func(side Side, port int64) bool {
			return strings.HasSuffix(c.run.systems.addresses[side], fmt.Sprint(":", port))
		})
	default:
		_, isNumber := numberOf(pair[Kafka])
		_, isText := pair[Kafka].(string)
		_, isUUID := pair[Kafka].([16]byte)
		if kind := idKind(name, pair[Kafka]); kind != "" && (isNumber || isText || isUUID) {
			return c.run.ids.pair(kind, pair), true
		}
		// Two times that the servers' clocks gave during this invocation are equivalent.
		isEqual = (strings.HasSuffix(name, "Timestamp") || name == "LogAppendTime") &&
			both(func(_ Side, ms int64) bool { return startedMs <= ms && ms <= time.Now().UnixMilli()+1000 })
	}
	return isEqual, isEqual
}

func numberOf(value any) (int64, bool) {
	switch number := value.(type) {
	case int64:
		return number, true
	case int32:
		return int64(number), true
	case uint16:
		return int64(number), true
	}
	return 0, false
}
