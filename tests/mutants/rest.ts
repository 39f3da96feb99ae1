/** These mutants affect the HTTP routes for jobs. */

import type { Mutant } from "./mutant.ts";

const LONG_POLL = "tests/queue/http/long_poll_test.ts";
const IDENTIFIED = "tests/queue/http/identified_workers_test.ts";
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
    name: "lost-take-keeps-its-jobs",
    file: "lib/queue/http/work_routes.ts",
    find: "{ worker, sequence: sequence!, held }",
    put: "{ worker, sequence: sequence!, held: undefined }",
    breaks: "The jobs of a lost response stay leased to an HTTP worker that never received them.",
    killers: [IDENTIFIED],
  },
  {
    name: "outcome-makes-identified-worker-leave",
    file: "lib/queue/http/work_requests.ts",
    find: "leased: isIdentified ? null : [],",
    put: "leased: [],",
    breaks: "An outcome starves the worker's poll, and an ended poll releases its running jobs.",
    killers: [IDENTIFIED],
  },
  {
    name: "superseded-request-gets-jobs",
    file: "lib/queue/coordinator/work_groups/dispatch/workers.ts",
    find: "return sequence > 0 && sequence < this.highestSequence;",
    put: "return sequence < 0;",
    breaks: "A poll that its worker has given up receives jobs, which then never run.",
    killers: [IDENTIFIED],
  },
  {
    name: "long-wait-forgets-the-sequence",
    file: "lib/queue/coordinator/work_groups/coordinator.ts",
    find: "this.waitingWorker(key) ?? ",
    put: "",
    breaks: "A poll that has waited for longer than a lease cannot be ended by a later one.",
    killers: [IDENTIFIED],
  },
  {
    name: "earlier-delivery-hides-a-lost-one",
    file: "lib/queue/coordinator/work_groups/coordinator.ts",
    find: "${job.offset}/${job.delivery}`",
    put: "${job.offset}`",
    breaks: "A job of a lost response stays leased if the worker still lists its earlier delivery.",
    killers: [IDENTIFIED],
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
