/** These mutants break Python's worker and clients. */

import type { Mutant } from "./mutant.ts";

const SOURCE = "python/src/trilog";
const pytest = { killers: ["tests/clients/python_test.ts"], filter: "passes pytest" };

export const pythonMutants: readonly Mutant[] = [
  {
    name: "python-job-runs-on-after-its-release",
    file: `${SOURCE}/_supervisor/ledger.py`,
    find: 'not (route == "release" and may_be_running)',
    put: "True",
    breaks: "A stopping Python worker gives a job back while its handler still runs.",
    ...pytest,
  },
  {
    name: "python-programs-outlive-their-worker",
    file: `${SOURCE}/_supervisor/child.py`,
    find: "        self._kill()\n        self.process.link.read()",
    put: "        self.process.link.read()",
    breaks: "The program of a Python handler continues a job that has gone back.",
    ...pytest,
  },
  {
    name: "python-hard-timeout-misses-threads",
    file: `${SOURCE}/_worker/dispatcher.py`,
    find: "list(calls.copy()) if is_aborted else []",
    put: "[]",
    breaks: "The hard timeout overlooks a call that an async handler has left in a thread.",
    ...pytest,
  },
  {
    name: "python-exception-in-stop-is-charged",
    file: `${SOURCE}/_verdicts.py`,
    find: "if attempt.reporter.is_stopping():",
    put: "if False:",
    breaks: "A signal that ends the program of a Python handler costs its job an attempt.",
    ...pytest,
  },
  {
    name: "python-group-hides-its-members",
    file: `${SOURCE}/_verdicts.py`,
    find: '== "BaseExceptionGroup"',
    put: '== ""',
    breaks: "A TaskGroup hides PermanentError, Retry and Release.",
    ...pytest,
  },
  {
    name: "python-failed-job-keeps-memory",
    file: `${SOURCE}/_worker/dispatcher.py`,
    find: "attempt.failure = attempt.view = None",
    put: "attempt.view = None",
    breaks: "A failed Python job keeps its variables until a full collection.",
    ...pytest,
  },
  {
    name: "python-each-wait-holds-a-socket",
    file: `${SOURCE}/_handle.py`,
    find: "waiting_since=since",
    put: "waiting_since=None",
    breaks: "Waits for results take the connections of a Python client's other requests.",
    ...pytest,
  },
  {
    name: "python-silent-server-keeps-socket",
    file: `${SOURCE}/_async_transport.py`,
    find: "payload.discard_unsent()",
    put: "pass",
    breaks: "A large request to a silent server keeps its socket for ever.",
    ...pytest,
  },
  {
    name: "python-balancer-ends-worker",
    file: `${SOURCE}/_requests.py`,
    find: "if status in _TOO_LARGE_STATUSES:",
    put: "if status < 500:",
    breaks: "A load balancer's 404 ends a Python worker, or makes a finished job dead.",
    ...pytest,
  },
  {
    name: "python-follows-another-cluster",
    file: `${SOURCE}/_cluster.py`,
    find: "self.id = self.id or id",
    put: "pass",
    breaks: "Python's clients continue against a cluster that has replaced theirs.",
    ...pytest,
  },
  {
    name: "python-log-stays-disabled",
    file: `${SOURCE}/_logs.py`,
    find: ".disabled = False",
    put: ".name",
    breaks: "An ordinary dictConfig silences the log of a Python worker.",
    ...pytest,
  },
  {
    name: "http-serves-client-of-another-cluster",
    file: "lib/queue/http/cluster_header.ts",
    find: "expected === undefined || expected === clusterId",
    put: "true",
    breaks: "An HTTP client of a lost cluster changes the cluster that has replaced it.",
    killers: ["tests/queue/http/cluster_header_test.ts"],
  },
];
