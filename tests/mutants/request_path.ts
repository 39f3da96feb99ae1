/** These mutants affect the shortcuts that make Produce and Fetch requests cheap. */

import type { Mutant } from "./mutant.ts";

export const requestPathMutants: readonly Mutant[] = [
  {
    name: "long-wait-without-timeout",
    file: "lib/queue/broker/fetch/fetch_waits.ts",
    find: "      this.isCheckScheduled = false;",
    put: "",
    breaks: "After the first check, a waiting fetch never times out.",
    killers: ["tests/queue/broker/fetch_waits_test.ts"],
  },
  {
    name: "short-wait-delayed",
    file: "lib/queue/broker/fetch/fetch_waits.ts",
    find: "if (timeoutMs <= 2 * CHECK_INTERVAL_MS) return wait.startTimer(this.clock);",
    put: "",
    breaks: "A short wait lasts until the next check.",
    killers: ["tests/queue/broker/fetch_waits_test.ts"],
  },
  {
    name: "early-cancellation-missed",
    file: "lib/queue/broker/fetch/fetch_waits.ts",
    find: "if (signal.aborted) return cancel();",
    put: "",
    breaks: "A fetch that was cancelled before the check waits for its whole timeout.",
    killers: ["tests/queue/broker/fetch_waits_test.ts"],
  },
  {
    name: "ended-wait-gets-timer",
    file: "lib/queue/broker/fetch/fetch_waits.ts",
    find: "this.recent.delete(this);",
    put: "",
    breaks: "Every fetch gets a timer and a listener after it has ended.",
    killers: ["tests/queue/broker/fetch_waits_test.ts"],
  },
  {
    name: "fetch-skips-barrier",
    file: "lib/queue/kafka/fetch/fetching.ts",
    find: "await Promise.all(this.barriers.splice(0));",
    put: "",
    breaks: "A new leader serves a Kafka fetch before its read barrier.",
    killers: ["tests/queue/kafka/fetching_test.ts"],
  },
  {
    name: "response-overtakes",
    file: "lib/queue/kafka/connection.ts",
    find: "if (ready === undefined || bytes > MAX_SMALL_FRAME_BYTES) break;",
    put: "if (ready === undefined) continue;",
    breaks: "A response is written before that of an earlier request.",
    killers: ["tests/queue/kafka/response_writes_test.ts"],
  },
  {
    name: "referenced-buffer-reused",
    file: "lib/queue/kafka/wire/wire.ts",
    find: "if (this.parts.length === 0) releaseFrameBytes(this.bytes);",
    put: "releaseFrameBytes(this.bytes);",
    breaks: "A response contains bytes of another response.",
    killers: ["tests/queue/kafka/response_writes_test.ts"],
  },
  {
    name: "group-cache-ignores-cluster",
    file: "lib/queue/kafka/cluster/topic_ids.ts",
    find: "cached !== undefined && cache.clusterId === clusterId",
    put: "cached !== undefined",
    breaks: "A topic id of another cluster names a partition of this one.",
    killers: ["tests/queue/kafka/topic_ids_test.ts"],
  },
  {
    name: "group-cache-unbounded",
    file: "lib/queue/kafka/cluster/topic_ids.ts",
    find: " || cache.size === MAX_CACHED_GROUPS",
    put: "",
    breaks: "Requests for partitions that do not exist fill the memory.",
    killers: ["tests/queue/kafka/topic_ids_test.ts"],
  },
];
