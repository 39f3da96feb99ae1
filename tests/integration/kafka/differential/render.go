// This file prints requests and responses for the report.

package main

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	maxShownBytes = 24
	maxLineLength = 3000
)

func renderExchange(e *Exchange) string {
	lines := fmt.Sprintf("request: %s %s", kmsg.NameForKey(e.Requests[Trilog].Key()), render(e.Requests[Trilog]))
	for side, response := range e.Responses {
		shown := e.Outcomes[side]
		if shown == Answered {
			shown = render(response)
		}
		lines += fmt.Sprintf("\n%-8s %s", Side(side).String()+":", shown)
	}
	return lines
}

// render prints a value on one line. It omits fields that are zero or empty.
func render(value any) string {
	text := renderValue("", reflect.ValueOf(value))
	if len(text) > maxLineLength {
		return text[:maxLineLength] + "…"
	}
	return text
}

func renderValue(name string, value reflect.Value) string {
	if value = reflect.Indirect(value); !value.IsValid() {
		return "none"
	}
	switch typed := value.Interface().(type) {
	case string:
		return fmt.Sprintf("%q", typed)
	case [16]byte:
		return fmt.Sprintf("%x", typed)
	case kmsg.Tags:
		return fmt.Sprint(typed)
	case []byte:
		if typed == nil {
			return "null"
		} else if name == "Records" || name == "RecordBatches" {
			return renderValue("", reflect.ValueOf(DecodeBatches(typed)))
		} else if len(typed) > maxShownBytes {
			return fmt.Sprintf("(%d bytes)", len(typed))
		}
		return fmt.Sprintf("%q", typed)
	}
	var parts []string
	switch value.Kind() {
	case reflect.Slice:
		for index := range min(value.Len(), maxLineLength/2) {
			parts = append(parts, renderValue("", value.Index(index)))
		}
		return "[" + strings.Join(parts, " ") + "]"
	case reflect.Struct:
		for field, inner := range value.Fields() {
			if !inner.IsZero() {
				parts = append(parts, field.Name+":"+renderValue(field.Name, inner))
			}
		}
		return "{" + strings.Join(parts, " ") + "}"
	}
	return fmt.Sprint(value.Interface())
}
