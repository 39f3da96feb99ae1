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

const CLIENTS = ["Client", "AsyncClient"];

/** Returns the names of a function's tests for every combination of these parameters. */
function casesOf(name: string, ...parameters: readonly string[][]): string[] {
  return parameters
    .reduce((ids, values) => ids.flatMap((id) => values.map((value) => `${id}-${value}`)))
    .map((id) => `${name}[${id}]`);
}

const BYPASSED_MOCK = "The test imitates a server by replacing methods of urllib3 and aiohttp, " +
  "which the library does not use, so the request meets a closed port instead.";

export const PYTHON_DIFFERENCES: readonly PythonDifference[] = [
  {
    file: "test_applications.py",
    tests: ["test_the_polls_of_the_supervisor_are_not_traced"],
    symptom: /^assert \(True, False\) == \(False, True\)/,
    reason: "The test replaces a private method to see whether the instrumentation of aiohttp is " +
      "suppressed. The library does not use aiohttp, so there is nothing to suppress.",
  },
  {
    file: "test_outages.py",
    tests: casesOf(
      "test_every_call_ends_in_time",
      ["dead", "silent", "overloaded"],
      ["False", "True"],
      ["options0", "options1"],
      CLIENTS,
    ),
    // The wording depends on the version of Python.
    symptom: /^TypeError: (object |')(Async)?Queue(' object)? can't be (used in 'await'|awaited)/,
    reason: "The test expects a request from every method of a client that it does not know. " +
      "The added method `workflow` only returns a queue.",
  },
  {
    file: "test_outages.py",
    tests: casesOf(
      "test_the_timeout_of_a_call_replaces_that_of_its_client",
      ["silent-True"],
      ["0.2", "20", "200"],
      CLIENTS,
    ),
    symptom: /^AssertionError: assert 'unavailable' == 'outcome_unknown'/,
    reason: BYPASSED_MOCK,
  },
  {
    file: "test_outages.py",
    tests: [
      "test_the_requests_of_a_call_share_its_timeout[silent]",
      "test_the_outbox_keeps_its_rows_and_its_relay_ends_in_time[silent]",
    ],
    symptom: /Cannot get a response from the cluster.*127\.0\.0\.1:1: .*Connection refused/,
    reason: BYPASSED_MOCK,
  },
  {
    file: "test_resources.py",
    tests: ["test_many_threads_share_few_sockets"],
    symptom: /^AttributeError: '_Pool' object has no attribute 'manager'/,
    reason: "The test counts the connections in a private pool of urllib3.",
  },
  {
    file: "test_resources.py",
    tests: ["test_a_large_request_to_a_silent_server_fails_and_keeps_no_socket"],
    symptom: /^AttributeError: .* has no attribute '_MIN_BYTES_PER_SECOND'/,
    reason: "The test replaces a private constant, which is in another module.",
  },
];
