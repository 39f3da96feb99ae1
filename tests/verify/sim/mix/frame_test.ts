/** These tests check the parts of the mix that judge no feature: shrinking, reports and requests. */

import { assert, assertEquals, assertMatch, assertStringIncludes } from "@std/assert";
import { concatBytes, utf8, viewOf } from "../../../../lib/base/encoding/bytes.ts";
import { pack } from "../../../../lib/base/encoding/msgpack.ts";
import { servers } from "../../../../lib/verify/sim/mix/cluster_plan.ts";
import { Coverage } from "../../../../lib/verify/sim/mix/coverage.ts";
import { requestNames } from "../../../../lib/verify/sim/mix/faults/requests.ts";
import { drawPlan } from "../../../../lib/verify/sim/mix/generator.ts";
import type { Plan } from "../../../../lib/verify/sim/mix/plan.ts";
import { parsePlan, planJson } from "../../../../lib/verify/sim/mix/plan_text.ts";
import { shrinkPlan } from "../../../../lib/verify/sim/mix/shrink.ts";
import { temporaryFile } from "../../../support/surroundings.ts";
import { runCommandLine } from "../../../terminal/fake_terminal.ts";

const commands = { sim: () => import("../../../../cmd/sim.ts") };
const sim = (...words: string[]) => runCommandLine(commands, "sim", ...words);

function smallPlan(events: Plan["events"]): Plan {
  const selection = { workloads: () => ["store"], shape: () => servers(1), kinds: [], loadMs: 500 };
  return { ...drawPlan(1, selection), events };
}

Deno.test("mix: shrinking keeps exactly the events that break the same promise", async () => {
  const kinds = ["crash", "pause", "crash", "restart", "crash", "pause", "crash"];
  const plan = smallPlan(kinds.map((kind, atMs) => ({ kind, atMs })));
  const run = ({ events }: Plan) => {
    const has = (atMs: number) => events.some((event) => event.atMs === atMs);
    const detail = has(2) && has(5) ? `Work ends: ${events.length}` : "Another promise: 1";
    return Promise.resolve({ outcome: "invariant", detail });
  };
  const shrunk = await shrinkPlan(plan, await run(plan), run);
  assertEquals(shrunk.plan.events, [{ kind: "crash", atMs: 2 }, { kind: "pause", atMs: 5 }]);
  assertEquals([shrunk.plan.workloads, shrunk.result.detail], [[], "Work ends: 2"]);
});

Deno.test("mix: a failure prints its command, its plan in words and its promise", async () => {
  // The managers refuse this topic, so every run of the plan fails while it is set up.
  const drawn = smallPlan([{ kind: "sleep", atMs: 100, forMs: 60_000 }]);
  const plan = { ...drawn, topics: [{ name: "huge", partitions: 1_000_000 }] };
  const [given, saved] = [temporaryFile("plan.json"), temporaryFile("shrunk.json")];
  Deno.writeTextFileSync(given, planJson(plan));
  const { status, stdout } = await sim("--plan", given, "--save-plan", saved);
  assertEquals(status, 12);
  assertStringIncludes(stdout, `repeat this run with: trilog sim --plan ${given}\n`);
  assertStringIncludes(stdout, "  The topic huge has 1,000,000 partitions.\n");
  assertMatch(stdout, /^first broken promise: .*partitions/m);
  assertEquals(parsePlan(Deno.readTextFileSync(saved), saved).events, []);
});

Deno.test("mix: several runs end with the pairs that they have and have not reached", async () => {
  const words = ["--system", "mix", "--seed", "1", "--runs", "2", "--faults", "crash"];
  const { status, stdout } = await sim(...words, "--with", "store,one_server,crash");
  assertEquals(status, 0);
  assertMatch(stdout, /^runs with .* store .*\n/m);
  assertMatch(stdout, /^ {2}store: power, /m);
  assertMatch(stdout, /^2 of 2 seeds passed/m);
});

Deno.test("mix: flags that do not fit together are refused before any run", async () => {
  const refusals = {
    "--seed is required": [],
    "there is no feature sqz": ["--seed", "1", "--system", "mix", "--with", "sqz"],
    "the system atm has no plans": ["--seed", "1", "--with", "sqs"],
    "a plan is one run": ["--plan", "plan.json", "--runs", "2"],
  };
  for (const [reason, words] of Object.entries(refusals)) {
    const { status, stdout, stderr } = await sim(...words);
    assertEquals([status, stdout], [2, ""]);
    assertStringIncludes(stderr, reason);
  }
});

Deno.test("mix: a pair counts only if the action met the feature in one run", () => {
  const coverage = new Coverage();
  coverage.add({ features: ["sqs"], actions: ["crash"], marks: ["disk_full"], excuses: {} });
  coverage.add({ features: ["store"], actions: ["power"], marks: [], excuses: {} });
  const gaps = coverage.gaps();
  assert(gaps.get("sqs")!.includes("power") && !gaps.get("sqs")!.includes("crash"));
  assert(!coverage.unreachedMarks.includes("disk_full"));
});

Deno.test("mix: requests are recognised in every protocol, and other frames are not", () => {
  const framed = (payload: Uint8Array) => {
    const length = new Uint8Array(4);
    viewOf(length).setUint32(0, payload.length);
    return concatBytes([length, payload]);
  };
  const long = "groups.a_method_with_a_long_name_of_40_b";
  const frames = [[1, 7, "broker.produce", 1, null], [5, 1, 2, 3], [1, 70_000, long, 1, null]];
  assertEquals(requestNames(concatBytes(frames.map((frame) => framed(pack(frame))))), [
    "broker.produce",
    long,
  ]);
  assertEquals(requestNames(framed(Uint8Array.of(0, 26, 0, 3, 0, 0, 0, 1))), ["EndTxn"]);
  assertEquals(requestNames(utf8("POST /topics/a/groups/b/take?max=1 HTTP/1.1\r\n")), [
    "POST take",
  ]);
  const sqs = "POST / HTTP/1.1\r\nx-amz-target: AmazonSQS.PurgeQueue\r\n";
  assertEquals(requestNames(utf8(sqs)), ["PurgeQueue"]);
});
