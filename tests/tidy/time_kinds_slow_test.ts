/** This test checks that the source does not mix the kinds of time, and that a mixture is refused. */

import { assertEquals } from "@std/assert";
import { temporaryFile } from "../support/surroundings.ts";

const LIB = import.meta.dirname!.replace(/tests\/tidy$/, "lib");

const PRELUDE = `
import type { Clock } from "${LIB}/base/time/clock.ts";
import type { DateMs, LogMs } from "${LIB}/base/time/time_kinds.ts";
import type { Replica } from "${LIB}/consensus/multiraft/replica.ts";
declare const clock: Clock, replica: Replica, dateMs: DateMs, dueAtMs: LogMs;
const { time } = replica;
const laterMs = Math.floor(replica.logTimeMs() + 1_000);`.split("\n");

/** Each statement, and the problems that it must cause. */
const EXAMPLES: Record<string, string[]> = {
  "dateMs < replica.logTimeMs();": ["mixes date with log"],
  "dueAtMs - dateMs;": ["mixes log with date"],
  "laterMs >= time.nowMs();": ["mixes log with cluster"],
  "Math.min(time.nowMs(), time.settledMs());": ["mixes cluster with settled"],
  "clock.wallMs() - clock.monotonicMs();": ["mixes wall with monotonic"],
  "time.stateOf(dueAtMs);": ["uses log as date", "does not compile"],
  "time.stateOf(laterMs);": ["uses log as date"],
  "export const storedMs: LogMs = dateMs;": ["does not compile"],
  "time.toLogTime(dateMs, replica.logTimeMs()) < dueAtMs;": [],
  "dateMs < time.nowMs() + (laterMs - dueAtMs);": [],
  "time.stateOf(clock.wallMs() + 1_000);": [],
};

Deno.test("kinds of time: the source mixes none, and a date cannot be compared with log time", async () => {
  const path = temporaryFile("example.ts");
  Deno.writeTextFileSync(path, [...PRELUDE, ...Object.keys(EXAMPLES)].join("\n"));
  const args = ["run", "--quiet", "-A", "--no-lock", `${import.meta.dirname}/time_kinds.ts`, path];
  const { stdout } = await new Deno.Command(Deno.execPath(), { args, stderr: "inherit" }).output();
  const expected = Object.values(EXAMPLES).flatMap((problems, at) =>
    problems.map((problem) => `${Deno.realPathSync(path)}:${PRELUDE.length + at + 1} ${problem}`)
  );
  assertEquals(new TextDecoder().decode(stdout).trim().split("\n").sort(), expected.sort());
});
