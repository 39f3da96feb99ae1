/**
 * This module lists the Python tests of the release that fail with this build. A test may be listed
 * only if it depends on something that is not public, or on the absence of an addition.
 */

import type { Age } from "./release.ts";

export interface PythonDifference {
  readonly file: string;
  /** The library with which the tests fail. The default is the new one. */
  readonly library?: Age;
  /** The functions with their parameters, as pytest names them. Each must fail. */
  readonly tests: readonly string[] | "all";
  /** The message with which each fails. */
  readonly symptom: RegExp;
  readonly reason: string;
}

/** Returns the names of a function's tests for every combination of these parameters. */
function casesOf(name: string, ...parameters: readonly string[][]): string[] {
  return parameters
    .reduce((ids, values) => ids.flatMap((id) => values.map((value) => `${id}-${value}`)))
    .map((id) => `${name}[${id}]`);
}

/**
 * This test calls every method of a client during an outage, so it would wait for ever in the new
 * method `lock`. Its current version covers the released methods too.
 */
export const ENDLESS_TEST = "tests/test_outages.py::test_every_call_ends_in_time";

export const PYTHON_DIFFERENCES: readonly PythonDifference[] = [
  {
    file: "test_declarations.py",
    library: "old",
    tests: casesOf(
      "test_a_type_is_what_the_server_declares",
      ["JobDict-Job", "TimelineDict-GetJobTimelineResponse"],
    ),
    symptom: /Extra items in the right set:\s+'(awaits|value_id|omitted_bytes)'/,
    reason: "The test compares the library's types with the responses, which have gained fields.",
  },
  {
    file: "test_hooks.py",
    tests: ["test_hooks_hear_of_timeouts_and_of_what_the_cluster_refuses"],
    symptom: /the condition has not come true/,
    reason: "The test expects a job to die of 600 KB of steps, which large values now allow.",
  },
  {
    file: "test_outages.py",
    tests: ["test_every_class_that_sends_requests_is_covered"],
    symptom: /Extra items in the left set/,
    reason: "The test lists all classes with methods, to which those of the store were added.",
  },
  {
    file: "test_lifetimes.py",
    tests: casesOf("test_a_value_and_a_state_have_up_to_256_kib", ["blocking", "asyncio"]),
    symptom: /DID NOT RAISE/,
    reason: "The test expects a job to die of a step above 256 KiB, which large values now allow.",
  },
  {
    file: "test_testing.py",
    tests: ["test_children_have_the_limits_of_a_server"],
    symptom: /'done' == 'dead'/,
    reason: "The test expects a parent to die of 512 KiB of steps, which large values now allow.",
  },
  {
    file: "test_cut_off.py",
    tests: casesOf(
      "test_only_the_option_aborts_a_job_a_lease_after_its_last_renewal",
      ["case0", "case1", "case2"],
    ),
    symptom: /\[\] == \[call\('lost'/,
    reason: "The test replaces a method of a private class.",
  },
  {
    file: "test_pooling.py",
    tests: ["test_a_refusal_is_still_read_after_the_error_of_macos"],
    symptom: /^TypeError: _send\(\) takes 3 positional arguments/,
    reason: "The test replaces a private function, which has gained a parameter.",
  },
  {
    file: "test_silence.py",
    tests: "all",
    symptom: /'trilog\._transport'.* has no attribute 'CONNECT_TIMEOUT'/,
    reason: "The fixture of all tests replaces a private constant, which has moved.",
  },
];
