// This scenario sends batches that are malformed, or that lie at a topic's size limit.

package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func init() {
	Register(Scenario{Name: "refusals", Runs: 1, Run: refusals})
}

func refusals(r *Run) {
	c, topic := r.NewClient(), r.CreateTopic("t", 1)
	valid := func() []byte { return NewBatch(Record{Value: []byte("a")}, Record{Value: []byte("b")}).Encode() }
	edited := func(at int, value byte) []byte {
		batch := valid()
		batch[at] = value
		return batch
	}
	for _, test := range []struct {
		note    string
		records []byte
	}{
		{"wrong checksum", edited(headerSize+6, 'x')},
		{"no batch", []byte{}},
		{"two batches", append(valid(), valid()...)},
		{"truncated batch", valid()[:headerSize+3]},
		{"wrong count", Seal(edited(headerSize-1, 3))},
		{"control batch", Seal(edited(crcEnd+1, byte(ControlFlag)))},
	} {
		Send[kmsg.Response](c, func(s Side) kmsg.Request { return topic.ProduceRequest(s, 0, test.records) }, Note(test.note))
	}
	for _, limit := range []int{2000, 3 << 20} {
		limited := r.CreateTopic(fmt.Sprint(limit), 1, fmt.Sprint("max.message.bytes=", limit))
		overhead := len(NewBatch(Record{Value: make([]byte, limit-100)}).Encode()) - (limit - 100)
		for _, excess := range []int{0, 1} {
			batch := NewBatch(Record{Value: make([]byte, limit-overhead+excess)})
			limited.Produce(c, 0, batch, Note(fmt.Sprintf("%d bytes above a limit of %d", excess, limit)))
		}
		Send[kmsg.Response](c, func(s Side) kmsg.Request { return limited.FetchRequest(s, 0) })
	}
}
