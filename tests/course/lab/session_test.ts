/**
 * These tests check that a run stays deterministic when it is observed, paused, acted on and
 * replayed.
 */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { ACTIONS } from "../../../lib/course/lab/engine/actions.ts";
import { explainNode } from "../../../lib/course/lab/engine/explain.ts";
import {
  DEFAULT_PLAN,
  LAB_SYSTEMS,
  type RunPlan,
} from "../../../lib/course/lab/engine/run_plan.ts";
import { Session } from "../../../lib/course/lab/engine/session.ts";
import { nodeViews } from "../../../lib/course/lab/engine/view.ts";
import { simulate } from "../../../lib/verify/sim/simulate.ts";

async function playTo(session: Session, atMs: number): Promise<void> {
  while (!await session.advance(atMs));
}

function clientLinesOf({ observer }: Session): string[] {
  return observer.events.map(({ text }) => text);
}

function leaderOf({ target }: Session): string {
  return target.cluster.nodes.find((node) => node.replica(0)?.isLeader)!.name;
}

Deno.test("an observed run that is paused many times has the same trace as in the simulator", async () => {
  const faults = ["crash", "partition"] as const;
  const options = { system: "atm", kinds: faults } as const;
  const expected = await simulate(3, { options });
  const plan: RunPlan = { ...DEFAULT_PLAN, world: "sim", system: "atm", seed: 3, faults };
  const session = new Session(plan);
  for (let atMs = 0; session.ending === null; atMs += 37) {
    await session.step();
    await playTo(session, atMs);
  }
  assertEquals(session.ending, { failure: null, group: null });
  assertEquals(session.traceHash, expected.traceHash);
});

Deno.test("the same actions at the same times give the same run, whether it is played or stepped", async () => {
  const first = new Session(DEFAULT_PLAN);
  await playTo(first, 3_000);
  await first.act("send x");
  for (let step = 0; step < 40; step += 1) await first.step();
  await first.stepMessage();
  await first.act(`crash ${leaderOf(first)}`);
  await playTo(first, 8_000);
  await first.act("send y");
  await playTo(first, 9_000);
  const again = new Session({ ...DEFAULT_PLAN, actions: first.performedActions });
  await playTo(again, 9_000);
  assertEquals(again.traceHash, first.traceHash);
  assertEquals(clientLinesOf(again), clientLinesOf(first));
  assert(
    clientLinesOf(again).some((text) => /^y: word/.test(text)),
    clientLinesOf(again).join("\n"),
  );
});

Deno.test("every system accepts a command and responds to it", async () => {
  const commands = {
    log: ["x", "x: word 1"],
    atm: ["deposit alice 5", "deposit alice 5: alice 5.00"],
    kv: ["set color blue", "set color blue: ok"],
    queue: ["hello", "hello: stored at offset 0"],
  } as const;
  for (const system of LAB_SYSTEMS) {
    const session = new Session({ ...DEFAULT_PLAN, system, nodes: 3 });
    await playTo(session, 3_000);
    const [command, answer] = commands[system];
    await session.act(`send ${command}`);
    await playTo(session, 5_000);
    assert(clientLinesOf(session).includes(answer), clientLinesOf(session).join("\n"));
    const [node] = nodeViews(session, 0, 10);
    assert(node.cells.every(({ text }) => text !== ""), JSON.stringify(node.cells));
  }
});

Deno.test("every action can be performed, and the cluster responds after it is undone", async () => {
  const undo: Readonly<Record<string, string>> = {
    crash: "start",
    power: "start",
    pause: "resume",
    cut: "mend",
    mute: "unmute",
    isolate: "rejoin",
    slow: "quick",
    fill: "free",
    freeze: "thaw",
  };
  const session = new Session(DEFAULT_PLAN);
  await playTo(session, 3_000);
  for (const [name, { usage }] of Object.entries(ACTIONS)) {
    const action = usage.replace("COMMAND", "x").replace(/^members .*/, "members n1 n2 n3 n4 n5");
    await session.act(action);
    await playTo(session, session.nowMs + 1_500);
    if (undo[name] !== undefined) await session.act(action.replace(name, undo[name]));
    assertEquals(session.ending, null, action);
  }
  await playTo(session, session.nowMs + 5_000);
  await session.act("send last");
  await playTo(session, session.nowMs + 5_000);
  assert(
    clientLinesOf(session).some((text) => /^last: word/.test(text)),
    clientLinesOf(session).join("\n"),
  );
});

Deno.test("a wiped node is shown as a new member with an empty disk", async () => {
  const session = new Session(DEFAULT_PLAN);
  await playTo(session, 4_000);
  await session.act("wipe n5");
  await playTo(session, 4_400);
  const node = () => nodeViews(session, 0, 10)[4];
  assertStringIncludes(explainNode(node())[0].text, "n5 has an empty disk");
  assert(
    clientLinesOf(session).includes("members: n1, n2, n3, n4, the new n5"),
    clientLinesOf(session).join(),
  );
  await playTo(session, 8_000);
  assertEquals([node().state, node().isMember, node().faults], ["running", true, []]);
});

Deno.test("an invalid action is refused, and the run continues", async () => {
  const session = new Session(DEFAULT_PLAN);
  for (const text of ["explode n1", "crash", "crash n9", "cut n1"]) {
    await assertRejects(() => session.act(text), Error, `Cannot run the action ${text}: `);
  }
  await playTo(session, 3_000);
  assertEquals(session.ending, null);
});
