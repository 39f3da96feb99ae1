/** PURE. This module declares the route with which a worker names the servers that are near it. */

import { harmlessBecause } from "../../../base/requests/effects.ts";
import { MAX_NEAR_BROKERS } from "../../../protocol/jobs/proximity.ts";
import { type Declarations, groupField, topicField } from "../schema/declaration.ts";
import { optional, required } from "../schema/object_schema.ts";
import { list, matching } from "../schema/schema.ts";

const word = (max: number) =>
  matching(
    new RegExp(`^[!-~]{1,${max}}$`),
    `1 to ${max} printable ASCII characters without spaces`,
  );

export const PROXIMITY_ROUTES = {
  "POST /topics/{topic}/groups/{group}/near": {
    operation: "reportNearServers",
    effect: harmlessBecause("the worker's next report replaces it"),
    does: "name the servers that are nearest to a worker, so that its queue's leaders move there",
    path: { topic: topicField, group: groupField },
    takes: {
      worker: required(word(100), "The `worker` of its requests to take."),
      worker_name: optional(word(100), "The `worker_name` of those requests."),
      servers: optional(
        list(word(249), MAX_NEAR_BROKERS),
        "The servers that respond about as quickly as the quickest, as in the response header `trilog-server`. The default is none. Repeat them every ten seconds while jobs arrive.",
      ),
    },
    answers: {},
  },
} satisfies Declarations;
