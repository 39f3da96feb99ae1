// This program sends the same seeded sequences of requests to Kafka and to trilog, and compares the
// responses field by field. README.md explains how to run it and how to write a scenario.
package main

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
)

// concurrentRuns exceeds the number of cores because scenarios mostly wait.
const concurrentRuns = 4

var (
	kafkaFlag  = flag.String("kafka", "", "the address of Kafka")
	trilogFlag = flag.String("trilog", "", "the address of trilog")
	onlyFlag   = flag.String("only", "", "the scenarios to run, separated by commas; a name may end in *")
	seedFlag   = flag.Uint64("seed", 0, "the first seed; with -only, the only seed unless -runs is given")
	runsFlag   = flag.Int("runs", 0, "the number of seeds for each scenario")
	sampleFlag = flag.Bool("sample", false, "run one seed of each scenario that is not slow")
	traceFlag  = flag.Bool("trace", false, "print every request and its responses")
	listFlag   = flag.Bool("list", false, "print the accepted differences as JSON")
)

func main() {
	flag.Parse()
	if *listFlag {
		printAccepted()
		return
	}
	selected := selectScenarios()
	systems, err := connectSystems(Both[string]{*kafkaFlag, *trilogFlag})
	if err != nil {
		fmt.Println(err)
		os.Exit(2)
	}
	report := newReport(systems)
	runAll(systems, report, selected, false)
	runAll(systems, report, selected, true)
	isFull := *onlyFlag == "" && !*sampleFlag && *runsFlag == 0 && *seedFlag == 0
	if !report.print(isFull) {
		os.Exit(1)
	}
}

func selectScenarios() []Scenario {
	var selected []Scenario
	var names []string
	for _, scenario := range scenarios {
		names = append(names, scenario.Name)
		isNamed := slices.ContainsFunc(strings.Split(*onlyFlag, ","), func(pattern string) bool {
			return matches(pattern, scenario.Name)
		})
		if (*onlyFlag == "" || isNamed) && !(*sampleFlag && scenario.Slow) {
			selected = append(selected, scenario)
		}
	}
	if len(selected) == 0 {
		fmt.Printf("Cannot run %q: the scenarios are %s\n", *onlyFlag, strings.Join(names, ", "))
		os.Exit(2)
	}
	return selected
}

// matches reports whether a name equals a pattern, in which a final * stands for any text.
func matches(pattern, name string) bool {
	prefix, isPrefix := strings.CutSuffix(pattern, "*")
	return pattern == name || isPrefix && strings.HasPrefix(name, prefix)
}

func runsOf(scenario Scenario) int {
	switch {
	case *runsFlag > 0:
		return *runsFlag
	case *sampleFlag || *onlyFlag != "" && *seedFlag > 0:
		return 1
	}
	return max(scenario.Runs, 1)
}

// runAll runs either the scenarios that must run alone or all the others.
func runAll(systems *Systems, report *Report, selected []Scenario, alone bool) {
	slots := make(chan struct{}, concurrentRuns)
	if alone {
		slots = make(chan struct{}, 1)
	}
	var running sync.WaitGroup
	for _, scenario := range selected {
		for index := 0; scenario.Alone == alone && index < runsOf(scenario); index++ {
			slots <- struct{}{}
			running.Go(func() {
				runSeed(systems, report, scenario, max(*seedFlag, 1)+uint64(index))
				<-slots
			})
		}
	}
	running.Wait()
}
