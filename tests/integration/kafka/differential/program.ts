/** This module builds and runs the Go program in this folder, which compares the two systems. */

import { join } from "@std/path";
import type { Harness } from "../../../../tools/harness/harness.ts";
import { findProgram, outputOf } from "../../../../tools/harness/programs.ts";
import { startKafka, startSecuredTrilog, startTrilog } from "./servers.ts";

const PROGRAM = join(import.meta.dirname!, "../../../../dist/kafka-differential");

/** A difference from Kafka that is deliberate, as the docs list it. */
export interface AcceptedDifference {
  readonly api: string;
  readonly field: string;
  readonly when: string;
  readonly reason: string;
}

/** The addresses of systems that are already running. Any other system is started. */
export interface RunningSystems {
  readonly kafka?: string | undefined;
  readonly trilog?: string | undefined;
}

/** Finds a Go that is recent enough for this module. */
function findGo(): string | null {
  return findProgram("Go 1.27", ["go"], ["-C", import.meta.dirname!, "list", "-m"]);
}

/** Returns whether Java, Maven and Go are installed, and prints the name of each that is not. */
export function hasPrograms(): boolean {
  return [findProgram("java"), findProgram("mvn"), findGo()].every((path) => path !== null);
}

let built: Promise<unknown> | null = null;

function build(): Promise<unknown> {
  const words = [findGo()!, "build", "-buildvcs=false", "-o", PROGRAM, "."];
  return built ??= outputOf(words, { cwd: import.meta.dirname! });
}

/** Runs the comparison with these flags, prints its report, and returns whether it passed. */
export async function compare(
  harness: Harness,
  flags: readonly string[],
  running: RunningSystems = {},
): Promise<boolean> {
  const [kafka, trilog, secured] = await Promise.all([
    running.kafka ?? startKafka(harness),
    running.trilog ?? startTrilog(harness),
    running.trilog === undefined ? startSecuredTrilog(harness) : "",
    build(),
  ]);
  const args = [`-kafka=${kafka}`, `-trilog=${trilog}`, `-secured-trilog=${secured}`, ...flags];
  const { success } = await new Deno.Command(PROGRAM, { args, stdin: "null" }).spawn().status;
  return success;
}

/** Returns the accepted differences of all scenarios. It needs no server. */
export async function acceptedDifferences(): Promise<AcceptedDifference[]> {
  await build();
  return JSON.parse(await outputOf([PROGRAM, "-list"]));
}
