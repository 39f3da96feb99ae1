/**
 * This module lists the Python tests of the release that fail with the current library. All pass
 * with the release's own. A test may be listed only if it depends on something that is not public,
 * or on the absence of an addition.
 */

export interface PythonDifference {
  readonly file: string;
  /** The functions with their parameters, as pytest names them. Each must fail. */
  readonly tests: readonly string[];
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
    file: "test_outages.py",
    tests: casesOf(
      "test_the_calls_of_a_handler_wait_until_its_attempt_ends",
      ["dead", "silent", "overloaded"],
      [
        "step",
        "step with a message",
        "save",
        "send",
        "sleep",
        "sleep_until",
        "wait_for",
        "children",
      ],
      ["Job", "AsyncJob"],
    ),
    symptom: /Extra items in the left set:\s+'(waive|restart)'/,
    reason: "The test lists all methods of a job, to which `restart` and `waive` were added.",
  },
  {
    file: "test_resources.py",
    tests: ["test_many_threads_share_few_sockets"],
    symptom: /^AttributeError: 'IdleConnections' object has no attribute 'values'/,
    reason: "The test counts the connections in a private pool.",
  },
  {
    file: "test_resources.py",
    tests: ["test_the_result_of_an_ended_job_does_not_queue_behind_other_waits"],
    symptom: /^AttributeError: .*Permits object .* has no attribute 'acquire'/,
    reason: "The test replaces a method of a private class.",
  },
  {
    file: "test_transports.py",
    tests: [
      ...casesOf(
        "test_a_response_is_read_wherever_it_is_cut_and_no_part_of_it_counts_as_whole",
        ["plain", "chunked", "hint", "gzip"],
      ),
      ...casesOf(
        "test_requests_share_a_connection_and_keep_the_path_of_a_proxy",
        ["blocking", "asyncio"],
      ),
    ],
    symptom: /At index 0 diff: HttpResponse\(status=200,/,
    reason: "The test compares a private tuple, which now also names the responding server.",
  },
];
