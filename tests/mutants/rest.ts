/** These mutants affect the HTTP routes for jobs. */

import type { Mutant } from "./mutant.ts";

const IDENTIFIED = "tests/gateways/http/identified_workers_test.ts";
const SENDING = "tests/gateways/http/sending_test.ts";

export const restMutants: readonly Mutant[] = [
  {
    name: "lost-take-keeps-its-jobs",
    file: "lib/gateways/http/routes/work_routes.ts",
    find: "{ worker, sequence: sequence!, held }",
    put: "{ worker, sequence: sequence!, held: undefined }",
    breaks: "The jobs of a lost response stay leased to an HTTP worker that never received them.",
    killers: [IDENTIFIED],
  },
  {
    name: "request-id-ignores-content",
    file: "lib/gateways/http/routes/message_routes.ts",
    find: "request_id, contentOf(given))",
    put: "request_id)",
    breaks: "A message is dropped because another program has used the same request id.",
    killers: [SENDING],
  },
  {
    name: "failed-batch-succeeds",
    file: "lib/gateways/http/routes/batches.ts",
    find: "errors.length === 0",
    put: "errors.length < items.length",
    breaks: "A client that checks only the status believes that all its messages are stored.",
    killers: [SENDING],
  },
  {
    name: "job-routes-act-as-server",
    file: "lib/gateways/http/routes/caller_client.ts",
    find: "await partitions.partitionRequest(",
    put: "await queue.partitionRequest(",
    breaks: "Any user reads and cancels the jobs of any group.",
    killers: ["tests/protocol/access/permissions_test.ts"],
  },
];
