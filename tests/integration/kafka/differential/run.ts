/**
 * This script sends the same requests to Kafka and to trilog, and compares the responses. README.md
 * describes its flags. A full run that passes writes docs/reference/kafka.md.
 */

import { parseArgs } from "@std/cli/parse-args";
import { withHarness } from "../../../../tools/harness/harness.ts";
import { writeDifferences } from "./docs.ts";
import { compare, hasPrograms, type RunningSystems } from "./program.ts";
import { startKafka } from "./servers.ts";

const USAGE =
  "usage: deno task suite kafka-differential [--only NAME[,...]] [--seed N] [--runs N] " +
  "[--sample] [--trace] [--kafka ADDRESS] [--trilog ADDRESS] | --serve-kafka | --docs";

const flags = parseArgs(Deno.args, {
  string: ["only", "seed", "runs", "kafka", "trilog"],
  boolean: ["sample", "trace", "serve-kafka", "docs"],
  unknown() {
    console.error(USAGE);
    Deno.exit(2);
  },
});

if (!hasPrograms()) Deno.exit(2);
if (flags.docs) {
  await writeDifferences();
} else if (flags["serve-kafka"]) {
  // Kafka needs no trilog binary, so the harness is given another program.
  await withHarness(async (harness) => {
    console.log(`Kafka listens on ${await startKafka(harness)} until Ctrl-C`);
    await new Promise<void>((resolve) => {
      for (const signal of ["SIGINT", "SIGTERM"] as const) Deno.addSignalListener(signal, resolve);
    });
  }, Deno.execPath());
  Deno.exit(0);
} else {
  const words = (["only", "seed", "runs", "sample", "trace"] as const)
    .filter((name) => flags[name]).map((name) => `-${name}=${flags[name]}`);
  const program = flags.trilog === undefined ? undefined : Deno.execPath();
  const running = flags as RunningSystems;
  const passed = await withHarness((harness) => compare(harness, words, running), program);
  if (passed && words.length === 0) await writeDifferences();
  Deno.exitCode = passed ? 0 : 1;
}
