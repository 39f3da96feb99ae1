package labrpc

// This file defines the format of messages. A message always arrives as encoding/gob would deliver
// it. It travels as JSON wherever that gives the same result, because the grader can read JSON to
// explain a failure, and because gob is slow to set up for a single message.

import (
	"bytes"
	"encoding"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"sync"
	"unicode/utf8"
)

const (
	methodPrefix = `{"rpc":"`
	// gobMark precedes a message in gob, and cannot be the first byte of JSON.
	gobMark = 0
)

// encodeRequest inserts the method as the first field of the arguments.
func encodeRequest(method string, args any) ([]byte, error) {
	body, err := encode(args)
	if err != nil {
		return nil, err
	}
	return append([]byte(methodPrefix+method+`",`), bytes.TrimPrefix(body, []byte("{"))...), nil
}

func splitRequest(request []byte) (method string, body []byte) {
	name, body, _ := bytes.Cut(request[len(methodPrefix):], []byte(`",`))
	if body[0] != gobMark {
		body = append([]byte("{"), body...)
	}
	return string(name), body
}

func encode(message any) ([]byte, error) {
	if value := reflect.Indirect(reflect.ValueOf(message)); value.Kind() == reflect.Struct && fitsJSON(value) {
		return json.Marshal(message)
	}
	buffer := bytes.NewBuffer([]byte{gobMark})
	err := gob.NewEncoder(buffer).Encode(message)
	return buffer.Bytes(), err
}

func decode(data []byte, message any) error {
	if data[0] == gobMark {
		return gob.NewDecoder(bytes.NewReader(data[1:])).Decode(message)
	}
	target := reflect.ValueOf(message)
	if target.Kind() != reflect.Pointer || target.IsNil() {
		return &json.InvalidUnmarshalError{Type: reflect.TypeOf(message)}
	}
	received := reflect.New(target.Type().Elem())
	if err := json.Unmarshal(data, received.Interface()); err != nil {
		return err
	}
	merge(target.Elem(), received.Elem())
	return nil
}

// merge copies what gob would have transmitted, which excludes zero values and empty slices.
func merge(target, received reflect.Value) {
	switch received.Kind() {
	case reflect.Struct:
		for _, field := range layoutOf(received.Type()).exported {
			merge(target.Field(field), received.Field(field))
		}
	case reflect.Pointer:
		if received.IsNil() {
			return
		}
		if target.IsNil() {
			target.Set(reflect.New(target.Type().Elem()))
		}
		merge(target.Elem(), received.Elem())
	case reflect.Slice:
		if received.Len() > 0 {
			target.Set(received)
		}
	default:
		if !received.IsZero() {
			target.Set(received)
		}
	}
}

// fitsJSON reports whether JSON and merge reproduce what gob does with a value.
func fitsJSON(value reflect.Value) bool {
	switch value.Kind() {
	case reflect.String:
		return utf8.ValidString(value.String())
	case reflect.Interface:
		text, isText := value.Interface().(string)
		return value.IsNil() || isText && utf8.ValidString(text)
	case reflect.Pointer:
		return value.IsNil() || value.Elem().Kind() == reflect.Struct && fitsJSON(value.Elem())
	case reflect.Slice:
		return elementsFitJSON(value)
	case reflect.Struct:
		layout := layoutOf(value.Type())
		for _, field := range layout.exported {
			if !fitsJSON(value.Field(field)) {
				return false
			}
		}
		return layout.isPlain
	case reflect.Float32, reflect.Float64:
		return math.Abs(value.Float()) <= math.MaxFloat64
	default:
		return value.Kind() == reflect.Bool || value.CanInt() || value.CanUint()
	}
}

func elementsFitJSON(slice reflect.Value) bool {
	element := slice.Type().Elem()
	if element.Kind() == reflect.Uint8 {
		return true
	}
	for at := range slice.Len() {
		if !fitsJSON(slice.Index(at)) {
			return false
		}
	}
	return !hasOwnEncoding(element)
}

type layout struct {
	exported []int
	// isPlain is false if a tag, an embedded field or a method could change the struct's JSON.
	isPlain bool
}

var layouts sync.Map

// Warn reports a likely mistake in the type of a message. The grader replaces it.
var Warn = func(text string) { fmt.Println("warning:", text) }

func layoutOf(structure reflect.Type) *layout {
	if known, ok := layouts.Load(structure); ok {
		return known.(*layout)
	}
	result := &layout{isPlain: !hasOwnEncoding(structure)}
	for at := range structure.NumField() {
		field := structure.Field(at)
		if field.IsExported() {
			result.exported = append(result.exported, at)
		} else if structure.PkgPath() != "time" {
			Warn(fmt.Sprintf("%v.%s is not sent, because its name begins with a lowercase letter", structure, field.Name))
		}
		if field.Anonymous || field.Tag != "" || field.IsExported() && hasOwnEncoding(field.Type) {
			result.isPlain = false
		}
	}
	// gob refuses a struct whose fields are all unexported, and its error names that mistake.
	result.isPlain = result.isPlain && len(result.exported) > 0
	layouts.Store(structure, result)
	return result
}

func hasOwnEncoding(kind reflect.Type) bool {
	switch reflect.New(kind).Interface().(type) {
	case json.Marshaler, json.Unmarshaler, gob.GobEncoder, encoding.TextMarshaler, encoding.BinaryMarshaler:
		return true
	}
	return false
}
