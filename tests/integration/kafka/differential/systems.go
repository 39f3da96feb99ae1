// This file waits until both systems are ready, and records the API versions that they offer.

package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const startTimeout = 3 * time.Minute

type versionRange struct{ low, high int16 }

// Systems describes the two servers.
type Systems struct {
	addresses Both[string]
	offered   Both[map[int16]versionRange]
	// openKafka is the address of Kafka that needs no login, if the other addresses need one.
	openKafka string
}

func connectSystems(addresses Both[string]) (*Systems, error) {
	systems := &Systems{addresses: addresses}
	var failures Both[error]
	onBothSides(func(side Side) { failures[side] = systems.awaitReady(side) })
	if err := errors.Join(failures[:]...); err != nil {
		return nil, err
	}
	// Kafka lists the removed versions of Produce for the sake of old librdkafka, but refuses them.
	produce := kmsg.Produce.Int16()
	systems.offered[Kafka][produce] = versionRange{3, systems.offered[Kafka][produce].high}
	return systems, nil
}

// awaitReady waits until the coordinators are loaded. Kafka creates their topics on first use.
func (s *Systems) awaitReady(side Side) error {
	link := &connection{address: s.addresses[side]}
	defer link.close()
	requests := []kmsg.Request{
		&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "ready"},
		&kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: "ready", CoordinatorType: 1},
		&kmsg.OffsetFetchRequest{Version: 5, Group: "ready"},
		&kmsg.ListTransactionsRequest{},
	}
	if side == Kafka {
		shareKey := []string{"ready:AAAAAAAAAAAAAAAAAAAAAg:0"}
		requests = append(requests, &kmsg.FindCoordinatorRequest{Version: 6, CoordinatorKeys: shareKey, CoordinatorType: 2})
	}
	deadline := time.Now().Add(startTimeout)
	var response kmsg.Response
	for _, request := range append(requests, &kmsg.ApiVersionsRequest{}) {
		for outcome := ""; ; time.Sleep(200 * time.Millisecond) {
			if response, outcome = link.roundTrip(request); outcome == Answered && len(ErrorCodes(response)) == 0 {
				break
			}
			if time.Now().After(deadline) {
				return fmt.Errorf("Cannot use %s at %s: %s, %s", side, link.address, outcome, render(response))
			}
		}
	}
	s.offered[side] = map[int16]versionRange{}
	for _, api := range response.(*kmsg.ApiVersionsResponse).ApiKeys {
		s.offered[side][api.ApiKey] = versionRange{api.MinVersion, api.MaxVersion}
	}
	return nil
}

// common returns the versions of an API that both systems offer. The range may be empty.
func (s *Systems) common(key int16) versionRange {
	kafka, inKafka := s.offered[Kafka][key]
	trilog, inTrilog := s.offered[Trilog][key]
	if !inKafka || !inTrilog {
		return versionRange{0, -1}
	}
	return versionRange{max(kafka.low, trilog.low), min(kafka.high, trilog.high)}
}
