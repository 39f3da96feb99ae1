// This file collects the results of all runs and prints them.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// failure is the first of all failures with the same title, and their number.
type failure struct {
	title, details string
	count          int
}

// Report is shared by all runs.
type Report struct {
	sync.Mutex
	systems  *Systems
	sent     map[[2]int16]int
	occurred map[*Accepted]int
	failures []*failure
	times    map[string]time.Duration
}

func newReport(systems *Systems) *Report {
	return &Report{systems: systems, sent: map[[2]int16]int{}, occurred: map[*Accepted]int{}, times: map[string]time.Duration{}}
}

func (r *Report) locked(work func()) {
	r.Lock()
	defer r.Unlock()
	work()
}

func (r *Report) addTime(scenario string, spent time.Duration) {
	r.locked(func() { r.times[scenario] += spent })
}

func (r *Report) add(run *Run, e *Exchange, differences []Difference) {
	r.locked(func() { r.sent[[2]int16{e.Requests[Kafka].Key(), e.Version}]++ })
	if *traceFlag {
		fmt.Printf("%s\n%s\n", e.Note, renderExchange(e))
	}
	for _, d := range differences {
		if entry := acceptanceOf(d); entry != nil {
			r.locked(func() { r.occurred[entry]++ })
			continue
		}
		title := fmt.Sprintf("%s %s", d.API, d.Field)
		if d.Note != "" {
			title += " (" + d.Note + ")"
		}
		shown := fmt.Sprintf("Kafka %s, trilog %s", render(d.Values[Kafka]), render(d.Values[Trilog]))
		if strings.HasSuffix(d.Field, "ErrorCode") {
			title += ": " + shown
		}
		r.fail(run, title, shown+"\n"+renderExchange(e))
	}
}

func (r *Report) fail(run *Run, title, details string) {
	r.Lock()
	defer r.Unlock()
	index := slices.IndexFunc(r.failures, func(f *failure) bool { return f.title == title })
	if index >= 0 {
		r.failures[index].count++
		return
	}
	repeat := fmt.Sprintf("repeat: deno task suite kafka-differential --only %s --seed %d", run.scenario.Name, run.seed)
	r.failures = append(r.failures, &failure{title, details + "\n" + repeat, 1})
}

// print prints the report and returns whether the test passed. A full run must also have met every
// accepted difference and sent every version.
func (r *Report) print(isFull bool) bool {
	total, unsent := r.printRequests()
	fmt.Println("\nSeconds by scenario:")
	for _, name := range slices.Sorted(maps.Keys(r.times)) {
		fmt.Printf("  %s %.1f\n", name, r.times[name].Seconds())
	}
	var gaps []string
	fmt.Println("\nAccepted differences:")
	for _, entry := range accepted {
		if r.occurred[entry] > 0 {
			fmt.Printf("  %5d  %s %s: %s\n", r.occurred[entry], entry.API, entry.Field, entry.When)
		} else if isFull {
			gaps = append(gaps, fmt.Sprintf("an accepted difference never occurred: %s %s: %s", entry.API, entry.Field, entry.When))
		}
	}
	if isFull && len(unsent) > 0 {
		gaps = append(gaps, "offered versions were never sent: "+strings.Join(unsent, ", "))
	}
	for _, f := range r.failures {
		fmt.Printf("\nFAILED %d× %s\n  %s\n", f.count, f.title, strings.ReplaceAll(f.details, "\n", "\n  "))
	}
	for _, gap := range gaps {
		fmt.Println("\nFAILED:", gap)
	}
	failures := len(r.failures) + len(gaps)
	fmt.Printf("\n%d requests compared, %d accepted differences, %d failures\n", total, len(r.occurred), failures)
	return failures == 0
}

// printRequests prints the number of requests by API and version. It returns their total, and the
// versions that both systems offer but that were never sent.
func (r *Report) printRequests() (total int, unsent []string) {
	fmt.Println("Requests by API and version (\"-\" marks a version that Kafka does not offer):")
	for _, key := range slices.Sorted(maps.Keys(r.systems.offered[Trilog])) {
		offered, common := r.systems.offered[Trilog][key], r.systems.common(key)
		sum, counts := 0, ""
		for version := offered.low; version <= offered.high; version++ {
			count := r.sent[[2]int16{key, version}]
			sum += count
			if count == 0 && (version < common.low || version > common.high) {
				counts += fmt.Sprintf(" v%d:-", version)
				continue
			}
			counts += fmt.Sprintf(" v%d:%d", version, count)
			if count == 0 {
				unsent = append(unsent, fmt.Sprintf("%s v%d", kmsg.NameForKey(key), version))
			}
		}
		if total += sum; sum > 0 {
			fmt.Printf("  %-28s %6d %s\n", kmsg.NameForKey(key), sum, counts)
		}
	}
	return total, unsent
}
