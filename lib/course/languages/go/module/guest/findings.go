//go:build wasip1

package guest

// This file reports likely mistakes. None of them fails a run, because a correct server may apply
// no-ops and messages of its own.

import (
	"fmt"
	"reflect"
	"slices"

	"course/labrpc"
)

// submitted holds the commands that this server's Start has received.
var submitted []string

func init() {
	labrpc.Warn = func(text string) { report(warningEffect, text) }
}

func report(kind int, text string) {
	fmt.Println("warning:", text)
	effect{kind: kind, data: []byte(text)}.emit()
}

// checkApplied reports an ApplyMsg that holds a submitted command where the service cannot see it.
func checkApplied(message reflect.Value) {
	command := reflect.ValueOf(fieldOf(message, "Command"))
	if fieldOf(message, "CommandValid") == false && isSubmitted(command) {
		report(stallEffect, "an ApplyMsg with a command is ignored, because it lacks CommandValid: true")
	}
	entry := reflect.Indirect(command)
	if entry.Kind() != reflect.Struct {
		return
	}
	for at := range entry.NumField() {
		if isSubmitted(entry.Field(at)) {
			report(stallEffect, fmt.Sprintf("ApplyMsg.Command is a whole %v, which counts as a no-op: "+
				"apply only its field %s", entry.Type(), entry.Type().Field(at).Name))
		}
	}
}

func isSubmitted(value reflect.Value) bool {
	if value.Kind() == reflect.Interface {
		value = value.Elem()
	}
	return value.Kind() == reflect.String && slices.Contains(submitted, value.String())
}
