// This file compares two responses field by field.

package main

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Difference is a field whose values differ after normalisation.
type Difference struct {
	*Exchange
	API string
	// Field is the path of kmsg's field names, such as "Topics.Partitions.ErrorCode".
	Field string
	// Values holds the values, without pointers. It is nil for a null, and for an element of a list
	// that one system lacks.
	Values Both[any]
	// Parents holds the structs that contain the field.
	Parents Both[any]
}

// Is reports whether the values print as these do, so that the types of numbers do not matter.
func (d Difference) Is(kafka, trilog any) bool {
	return fmt.Sprint(d.Values[Kafka]) == fmt.Sprint(kafka) && fmt.Sprint(d.Values[Trilog]) == fmt.Sprint(trilog)
}

// keyFields identify the elements of a list, whose order is not compared. A list of structs without
// such a field is compared in order.
var keyFields = []string{
	"Topic", "TopicID", "Partition", "Name", "Group", "GroupID", "MemberID", "InstanceID", "Key",
	"ApiKey", "ResourceType", "ResourceName", "TransactionalID", "User", "Principal", "Source",
	"ProducerID",
}

type comparison struct {
	run      *Run
	exchange *Exchange
	api      string
	found    []Difference
}

type values = Both[reflect.Value]

func compareExchange(run *Run, e *Exchange) []Difference {
	c := &comparison{run: run, exchange: e, api: kmsg.NameForKey(e.Requests[Kafka].Key())}
	if e.Outcomes[Kafka] != e.Outcomes[Trilog] {
		c.differ("(outcome)", valuesOf(e.Outcomes[Kafka], e.Outcomes[Trilog]), values{})
	} else {
		c.compare("", valuesOf(e.Responses[Kafka], e.Responses[Trilog]), values{})
	}
	return c.found
}

func valuesOf(kafka, trilog any) values {
	return values{reflect.ValueOf(kafka), reflect.ValueOf(trilog)}
}

func plain(pair values) (result Both[any]) {
	for side, value := range pair {
		if value = reflect.Indirect(value); value.IsValid() {
			result[side] = value.Interface()
		}
	}
	return result
}

func (c *comparison) differ(path string, pair, parents values) {
	c.found = append(c.found, Difference{c.exchange, c.api, path, plain(pair), plain(parents)})
}

func (c *comparison) compare(path string, pair, parents values) {
	pair = values{reflect.Indirect(pair[Kafka]), reflect.Indirect(pair[Trilog])}
	name := path[strings.LastIndex(path, ".")+1:]
	if isEqual, isDecided := c.equivalent(name, plain(pair)); isDecided {
		if !isEqual {
			c.differ(path, pair, parents)
		}
		return
	}
	if !pair[Kafka].IsValid() || !pair[Trilog].IsValid() {
		if pair[Kafka].IsValid() != pair[Trilog].IsValid() {
			c.differ(path, pair, parents)
		}
		return
	}
	switch kafka := pair[Kafka].Interface().(type) {
	case []byte:
		trilog := pair[Trilog].Bytes()
		if (name == "RecordBatches" || name == "Records") && len(kafka)+len(trilog) > 0 {
			c.compare(path, valuesOf(DecodeBatches(kafka), DecodeBatches(trilog)), parents)
		} else if !bytes.Equal(kafka, trilog) || (kafka == nil) != (trilog == nil) {
			c.differ(path, pair, parents)
		}
	default:
		if _, isTags := kafka.(kmsg.Tags); !isTags && pair[Kafka].Kind() == reflect.Struct {
			c.compareStructs(path, pair)
		} else if pair[Kafka].Kind() == reflect.Slice {
			c.compareLists(path, pair, parents)
		} else if !reflect.DeepEqual(kafka, pair[Trilog].Interface()) {
			c.differ(path, pair, parents)
		}
	}
}

// compareStructs reports only the error code if that differs, because the other fields follow from it.
func (c *comparison) compareStructs(path string, pair values) {
	field := func(name string) {
		fields := values{pair[Kafka].FieldByName(name), pair[Trilog].FieldByName(name)}
		c.compare(strings.TrimPrefix(path+"."+name, "."), fields, pair)
	}
	if code := pair[Kafka].FieldByName("ErrorCode"); code.IsValid() && !code.Equal(pair[Trilog].FieldByName("ErrorCode")) {
		field("ErrorCode")
		return
	}
	for index := range pair[Kafka].NumField() {
		field(pair[Kafka].Type().Field(index).Name)
	}
}

// compareLists pairs the elements by their keys, and reports each element that has no partner.
func (c *comparison) compareLists(path string, pair, parents values) {
	name := path[strings.LastIndex(path, ".")+1:]
	var keys Both[[]string]
	for side, list := range pair {
		for index := range list.Len() {
			keys[side] = append(keys[side], c.keyOf(Side(side), name, list.Index(index)))
		}
	}
	const paired = "\x00"
	for index, key := range keys[Kafka] {
		elements := values{pair[Kafka].Index(index)}
		if partner := slices.Index(keys[Trilog], key); partner >= 0 {
			keys[Trilog][partner], elements[Trilog] = paired, pair[Trilog].Index(partner)
			c.compare(path, elements, parents)
		} else {
			c.differ(path, elements, parents)
		}
	}
	for index, key := range keys[Trilog] {
		if key != paired {
			c.differ(path, values{Trilog: pair[Trilog].Index(index)}, parents)
		}
	}
}

func (c *comparison) keyOf(side Side, name string, element reflect.Value) string {
	if element.Kind() != reflect.Struct {
		return c.run.ids.keyOf(side, name, element.Interface())
	}
	// A new topic may have an id in only one of the systems, which must not prevent the pairing.
	if created, isCreated := element.Interface().(kmsg.CreateTopicsResponseTopic); isCreated {
		return created.Topic
	}
	key := ""
	for _, name := range keyFields {
		field := reflect.Indirect(element.FieldByName(name))
		if field.IsValid() && field.Kind() != reflect.Slice && element.Type() != reflect.TypeFor[kmsg.Header]() {
			key += c.run.ids.keyOf(side, name, field.Interface()) + "/"
		}
	}
	return key
}

// ErrorCodes returns all error codes in a response, except zeros.
func ErrorCodes(response kmsg.Response) []int16 {
	var codes []int16
	var visit func(reflect.Value)
	visit = func(value reflect.Value) {
		switch value = reflect.Indirect(value); value.Kind() {
		case reflect.Slice:
			for index := 0; value.Type().Elem().Kind() == reflect.Struct && index < value.Len(); index++ {
				visit(value.Index(index))
			}
		case reflect.Struct:
			for field, inner := range value.Fields() {
				if !strings.HasSuffix(field.Name, "ErrorCode") {
					visit(inner)
				} else if inner.Int() != 0 {
					codes = append(codes, int16(inner.Int()))
				}
			}
		}
	}
	visit(reflect.ValueOf(response))
	return codes
}
