// This file holds the list of accepted differences, to which the files of the scenarios add.

package main

import (
	"cmp"
	"encoding/json"
	"os"
	"slices"
	"strings"
)

// Accepted is a difference that follows from a deliberate design decision.
type Accepted struct {
	// API is kmsg's name of the request, or several names separated by ", ".
	API string `json:"api"`
	// Field is a path as in Difference, or several separated by ", ". A path may end in *.
	Field string `json:"field"`
	// When says in a sentence, for the docs, when and how the responses differ.
	When string `json:"when"`
	// Reason says why trilog differs, and what the client that it concerns did when it was tried.
	Reason string `json:"reason"`
	// Applies is the condition of When. It should be as narrow as possible.
	Applies func(Difference) bool `json:"-"`
}

var accepted []*Accepted

// Accept adds to the accepted differences. Files call it from init.
func Accept(differences ...Accepted) {
	for _, difference := range differences {
		accepted = append(accepted, &difference)
	}
	slices.SortStableFunc(accepted, func(a, b *Accepted) int { return cmp.Compare(a.API, b.API) })
}

// acceptanceOf returns the entry that accepts a difference, or nil.
func acceptanceOf(d Difference) *Accepted {
	lists := func(patterns, name string) bool {
		return slices.ContainsFunc(strings.Split(patterns, ", "), func(pattern string) bool { return matches(pattern, name) })
	}
	for _, entry := range accepted {
		if lists(entry.API, d.API) && lists(entry.Field, d.Field) && entry.Applies(d) {
			return entry
		}
	}
	return nil
}

func printAccepted() {
	json.NewEncoder(os.Stdout).Encode(append([]*Accepted{}, accepted...))
}
