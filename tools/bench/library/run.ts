/**
 * This benchmark (`deno task bench library`) proposes commands of 100 B on the leader of three
 * processes that sync their writes, alternately with `trilog/raft` in Node.js and with hashicorp/raft.
 * It needs Go, and takes two minutes. `--rounds N` changes that.
 */

import { parseArgs } from "@std/cli/parse-args";
import { join } from "@std/path";
import { eventually, freeAddress, type Harness, ROOT, withHarness } from "../../harness/harness.ts";
import { outputOf } from "../../harness/programs.ts";
import { ENTRY_POINTS, exportsOf, FORMATS } from "../../package/entry_points.ts";
import { writeJson } from "../../package/files.ts";
import { makeModule } from "../../package_client.ts";
import { comparedCells, formatInteger, measureInterleaved, refuse, report } from "../figures.ts";
import { hasGo } from "../peers/go_client.ts";
import { askerOf } from "../peers/node_program.ts";

const IN_FLIGHT = [1, 64, 1_000];
const ROUND_MS = 2_000;
const FOLDER = join(ROOT, "dist/peers/library");

/** Each builder returns the command that runs one member. */
async function buildOurs(): Promise<string[]> {
  const raft = ENTRY_POINTS.find(({ name }) => name === "raft")!;
  await makeModule(FOLDER, raft, FORMATS.find(({ name }) => name === "esm")!);
  writeJson(join(FOLDER, "package.json"), {
    name: "trilog",
    type: "module",
    exports: exportsOf("."),
  });
  Deno.copyFileSync(join(import.meta.dirname!, "member.mjs"), join(FOLDER, "member.mjs"));
  return ["node", join(FOLDER, "member.mjs")];
}

async function buildTheirs(): Promise<string[]> {
  const [cwd, program] = [import.meta.dirname!, FOLDER].map((at) => join(at, "hashicorp"));
  await outputOf(["go", "build", "-buildvcs=false", "-o", program, "."], { cwd });
  return [program];
}

/** Returns a function that measures one round on whichever member leads. */
function startCluster(harness: Harness, command: readonly string[]) {
  const addresses = [freeAddress(), freeAddress(), freeAddress()];
  const members = addresses.map((_, at) =>
    askerOf(harness.startCommand(...command, harness.temporaryDirectory(), `${at}`, ...addresses))
  );
  return (inFlight: number): Promise<number> =>
    eventually("a round on the leader", async () => {
      const rates = await Promise.all(members.map((ask) => ask(inFlight, ROUND_MS)));
      return rates.find((rate) => rate !== null);
    });
}

if (import.meta.main) {
  const rounds = Number(parseArgs(Deno.args).rounds ?? 8);
  if (!Number.isInteger(rounds) || rounds < 1) refuse("--rounds must be a whole number from 1");
  if (!hasGo()) refuse("hashicorp/raft needs Go. Install it");
  Deno.mkdirSync(FOLDER, { recursive: true });
  const commands = [await buildOurs(), await buildTheirs()];
  await withHarness(async (harness) => {
    const clusters = commands.map((command) => startCluster(harness, command));
    const rows: string[][] = [];
    // A single caller comes last, because its few commands would not warm up the compiler.
    for (const inFlight of IN_FLIGHT.toReversed()) {
      const rates = await measureInterleaved(1 + rounds, clusters, (measure) => measure(inFlight));
      rows.unshift([formatInteger(inFlight), ...comparedCells(rates.map(([, ...warm]) => warm))]);
    }
    await report(null, ["in flight", "trilog/raft", "hashicorp/raft", "ratio (quartiles)"], rows);
  }, "node");
}
