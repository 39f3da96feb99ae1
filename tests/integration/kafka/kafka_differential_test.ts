/**
 * This test runs a sample of `deno task suite kafka-differential`, which compares trilog's responses with
 * those of a real Kafka.
 */

import { assert } from "@std/assert";
import { skippedIf } from "../../../tools/harness/harness.ts";
import { compare, hasPrograms } from "./differential/program.ts";

skippedIf(!hasPrograms()).test(
  "trilog answers a sample of requests as Kafka does",
  async (harness) => {
    assert(await compare(harness, ["-sample"]), "The report above lists the differences.");
  },
);
