/**
 * These tests check the course material: the starter files, the assignments and the page for a
 * failure.
 */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { basename, join } from "@std/path";
import { recordedEvents, recordedNodes } from "../../lib/course/lab/engine/recording.ts";
import { assignments } from "../../lib/course/scenarios/assignments.ts";
import {
  type Implementation,
  implementationIn,
  referenceImplementation,
} from "../../lib/course/scenarios/implementation.ts";
import { scenarios } from "./scenarios.ts";
import { play, record } from "../../lib/course/scenarios/world.ts";
import { runDeno } from "../../tools/harness/programs.ts";

const COURSE = join(import.meta.dirname!, "../../docs/course");

Deno.test("every scenario belongs to one assignment, and the course lists all assignments", async () => {
  const { rules: _, ...required } = assignments;
  const assigned = Object.values(required).flat().map(({ name }) => name);
  assertEquals(assigned.sort(), scenarios.map(({ name }) => name).sort());
  const text = await Deno.readTextFile(join(COURSE, "README.md"));
  for (const [name, { length }] of Object.entries(assignments)) {
    const row = new RegExp(`^\\| \`${name}\` .*\\| ${length} +\\|$`, "m");
    assert(row.test(text), `docs/course/README.md has no row of ${name} with ${length} scenarios`);
  }
});

Deno.test("the starter files load, and report which methods are missing", async () => {
  const raft = await implementationIn(join(COURSE, "raft.ts"));
  const [first] = assignments.election;
  await assertRejects(() => play(first, 1, false, raft), Error, "getState is not written yet");
  const kv = await implementationIn(join(COURSE, "kv.ts"));
  assertEquals(kv.make, referenceImplementation.make);
  const [basic] = assignments["key-value"];
  await assertRejects(() => play(basic, 1, false, kv), Error, "serve is not written yet");
});

Deno.test("a failure is recorded as it happened, and a run that passes is not", async () => {
  const forgetful: Implementation = {
    ...referenceImplementation,
    make: (peers, me, persister, apply, options) => {
      const blank = Object.create(persister, {
        readState: { value: () => new Uint8Array(0) },
        readSnapshot: { value: () => new Uint8Array(0) },
      });
      return referenceImplementation.make(peers, me, blank, apply, options);
    },
  };
  const scenario = scenarios.find(({ name }) => name === "persistence 1")!;
  const { message } = await assertRejects(() => play(scenario, 1, false, forgetful));
  const recording = await record(scenario, 1, forgetful);
  assertEquals(`${recording!.title}: ${recording!.failure}`, message);
  assertEquals(recordedNodes(recording!, recording!.endMs, 10).length, 3);
  const events = recordedEvents(recording!, recording!.endMs).map(({ text }) => text);
  assertEquals(events.filter((text) => / leads term 1$/.test(text)).length, 2, events.join("\n"));
  assert(recording!.calls.length > 0);
  assertEquals(await record(scenario, 1, referenceImplementation), null);
});

Deno.test("invalid arguments run nothing and fail, and seeds with the same failure are reported once", async () => {
  const script = ["run", "-A", "--no-check", join(import.meta.dirname!, "run.ts")];
  const run = (...words: string[]) => runDeno([...script, ...words]);
  const starter = ["--raft", join(COURSE, "raft.ts"), "--only", "initial election"];
  const careless = await Deno.makeTempFile({ prefix: "raft-", suffix: ".ts" });
  const getState = "getState: () => ({ term: 0, isLeader: false })";
  await Deno.writeTextFile(
    careless,
    `export const make = () => {
      (async () => await null!.votes)();
      return { ${getState}, kill() {} };
    };`,
  );
  const [none, wrong, starting, rejecting] = await Promise.all([
    run("--only", "no such scenario"),
    run("--seeds", "many"),
    run(...starter, "--real", "--seeds", "3"),
    run("--raft", careless, "--only", "initial election", "--seed", "1"),
  ]);
  await Deno.remove(careless);
  assertStringIncludes(rejecting.stderr, "a promise was rejected: Cannot read properties of null");
  assertStringIncludes(rejecting.stderr, `at ${basename(careless)}:2\n`);
  assertEquals([none.code, wrong.code, starting.code], [2, 2, 1]);
  assertEquals(starting.stderr.match(/^FAILED .*/gm), [
    "FAILED  initial election, seed 1: getState is not written yet",
  ]);
});
