/**
 * This module silences each server in turn, and collects what the probes report. A program with
 * probes reads a line `TICK SERVER` each second, and then begins one operation of each probe. It
 * prints each `Note` as JSON. An operation may begin in one program and end in another.
 */

import { type RunningProcess, sleep } from "../../harness/harness.ts";
import { type Fault, type Machines, SERVERS } from "./machines.ts";

const WARM_UP_SECONDS = 5;
const HEALTHY_SECONDS = 4;

/** The event is `begin`, `end`, or the text of a failure. */
export type Note = readonly [probe: string, id: string, event: string, wallMs: number];

export interface Phase {
  readonly kind: "warm-up" | "healthy" | "silent" | "back";
  readonly fromMs: number;
  readonly untilMs: number;
}

export interface Trial {
  readonly phases: readonly Phase[];
  readonly notes: readonly Note[];
}

export interface Schedule {
  readonly silentSeconds: number;
  readonly backSeconds: number;
}

export async function runTrial(
  machines: Machines,
  programs: readonly RunningProcess[],
  fault: Fault,
  { silentSeconds, backSeconds }: Schedule,
): Promise<Trial> {
  const phases: Phase[] = [];
  let tick = 0;
  const observe = async (kind: Phase["kind"], server: number, seconds: number) => {
    const fromMs = phases.at(-1)?.untilMs ?? Date.now();
    for (let second = 0; second < seconds; second += 1) {
      tick += 1;
      // The write fails if a program has crashed, whose silence would look like a long wait.
      await Promise.all(programs.map((program) => program.write(`${tick} ${server}\n`)));
      await sleep(1_000);
    }
    phases.push({ kind, fromMs, untilMs: Date.now() });
  };
  await observe("warm-up", 0, WARM_UP_SECONDS);
  await observe("healthy", 0, HEALTHY_SECONDS);
  for (const server of SERVERS) {
    await machines.silence(server, fault);
    await observe("silent", server, silentSeconds);
    await machines.restore(server, fault);
    await observe("back", server, backSeconds);
  }
  const lines = programs.flatMap((program) => program.lines("stdout"));
  const notes = lines.filter((line) => line.startsWith('["')).map((line): Note => JSON.parse(line));
  return { phases, notes: notes.sort((left, right) => left[3] - right[3]) };
}
