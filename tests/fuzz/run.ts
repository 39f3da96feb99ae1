/**
 * This script implements `deno task nightly fuzz`, which feeds many inputs to every decoder of socket or
 * file data.
 */

import { parseArgs } from "@std/cli/parse-args";
import { fuzz } from "./fuzz.ts";
import { targets } from "./targets.ts";

const { inputs, seed } = parseArgs(Deno.args, {
  string: ["inputs", "seed"],
  default: { inputs: "1000000", seed: "1" },
});
const findings = await fuzz(targets, Number(inputs), Number(seed));
for (const { target, input, fault } of findings) {
  console.log(`${target}: ${fault}\n  input (MessagePack): ${input}`);
}
console.log(
  `${targets.length} decoders, ${inputs} inputs, seed ${seed}: ${findings.length} faults`,
);
Deno.exit(findings.length === 0 ? 0 : 1);
