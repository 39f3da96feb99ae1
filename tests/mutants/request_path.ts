/** These mutants affect the shortcuts that make Produce and Fetch requests cheap. */

import type { Mutant } from "./mutant.ts";

export const requestPathMutants: readonly Mutant[] = [
  {
    name: "fetch-skips-barrier",
    file: "lib/gateways/kafka/fetch/fetching.ts",
    find: "await Promise.all(this.barriers.splice(0));",
    put: "",
    breaks: "A new leader serves a Kafka fetch before its read barrier.",
    killers: ["tests/gateways/kafka/fetching_test.ts"],
  },
  {
    name: "response-overtakes",
    file: "lib/gateways/kafka/connection.ts",
    find: "if (ready === undefined || bytes > MAX_SMALL_FRAME_BYTES) break;",
    put: "if (ready === undefined) continue;",
    breaks: "A response is written before that of an earlier request.",
    killers: ["tests/gateways/kafka/response_writes_test.ts"],
  },
  {
    name: "referenced-buffer-reused",
    file: "lib/gateways/kafka/wire/wire.ts",
    find: "if (this.parts.length === 0) releaseFrameBytes(this.bytes);",
    put: "releaseFrameBytes(this.bytes);",
    breaks: "A response contains bytes of another response.",
    killers: ["tests/gateways/kafka/response_writes_test.ts"],
  },
];
