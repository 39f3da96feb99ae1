/** These mutants affect the HTTP routes for jobs. */

import type { Mutant } from "./mutant.ts";

const LONG_POLL = "tests/queue/http/long_poll_test.ts";
const SENDING = "tests/queue/http/sending_test.ts";
const ROUTES = "tests/queue/http/job_routes_test.ts";

export const restMutants: readonly Mutant[] = [
  {
    name: "abandoned-poll-keeps-waiting",
    file: "lib/queue/http/long_poll.ts",
    find: 'signal.addEventListener("abort", leave);',
    put: "",
    breaks: "A long poll whose client has disconnected remains a worker of its group.",
    killers: [LONG_POLL],
  },
  {
    name: "abandoned-poll-keeps-jobs",
    file: "lib/queue/http/long_poll.ts",
    find: "jobs = response.jobs;",
    put: "jobs = response.jobs; if (jobs.length > 0) return response;",
    breaks: "A job that is on its way to a disconnected client waits for its lease to expire.",
    killers: [LONG_POLL],
  },
  {
    name: "shared-port-breaks-keep-alive",
    file: "lib/queue/http/system_server.ts",
    find: "{ get: () => !server.closing }",
    put: "{ get: () => false }",
    breaks: "The second request on a connection to a server's shared port gets no response.",
    killers: ["tests/queue/http/shared_port_test.ts"],
  },
  {
    name: "request-id-ignores-content",
    file: "lib/queue/http/message_routes.ts",
    find: "request_id, contentOf(given))",
    put: "request_id)",
    breaks: "A message is dropped because another program has used the same request id.",
    killers: [SENDING],
  },
  {
    name: "batch-continues-after-failure",
    file: "lib/queue/client/enqueue_batch.ts",
    find: "if (sent instanceof Error) error = sent;",
    put: "",
    breaks: "A message overtakes an earlier one of its batch that has to be sent again.",
    killers: ["tests/queue/job_ids/enqueue_batch_test.ts"],
  },
  {
    name: "failed-batch-succeeds",
    file: "lib/queue/http/batches.ts",
    find: "errors.length === 0",
    put: "errors.length < items.length",
    breaks: "A client that checks only the status believes that all its messages are stored.",
    killers: [SENDING],
  },
  {
    name: "null-id-selects-all-jobs",
    file: "lib/queue/http/parameters.ts",
    find: "(isLenient && value === null)",
    put: "value === null",
    breaks: "A request to cancel one job whose id is null cancels every job in a state.",
    killers: [ROUTES],
  },
  {
    name: "job-routes-act-as-server",
    file: "lib/queue/http/caller_client.ts",
    find: "await partitions.partitionRequest(",
    put: "await queue.partitionRequest(",
    breaks: "Any user reads and cancels the jobs of any group.",
    killers: ["tests/queue/access/permissions_test.ts"],
  },
  {
    name: "http-step-has-few-values",
    file: "lib/queue/http/api.ts",
    find: '"POST /topics/{topic}/groups/{group}/step": BATCH,',
    put: "",
    breaks: "An HTTP worker cannot store a step whose value is a long list.",
    killers: ["tests/queue/http/library_routes_test.ts"],
  },
  {
    name: "http-prefetch-costs-an-attempt",
    file: "lib/queue/http/work_routes.ts",
    find: "new LongPoll(queue, exchange, immediate,",
    put: "new LongPoll(queue, exchange, null,",
    breaks: "The crash of an HTTP worker costs an attempt of each job that it had not started.",
    killers: ["tests/queue/http/library_routes_test.ts"],
  },
];
