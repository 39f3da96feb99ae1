/**
 * This test records what callers of `trilog/raft` see in Node.js under faults, and has `trilog check`
 * judge it. `TRILOG_HISTORY_SECONDS` makes it longer. Every kind of fault happens at least once.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import {
  CAN_SUSPEND,
  eventually,
  nowMs,
  skippedIf,
  sleep,
} from "../../../tools/harness/harness.ts";
import { Members, NAMES, NODE } from "./raft_members.ts";

const SECONDS = Number(Deno.env.get("TRILOG_HISTORY_SECONDS") ?? 15);
const CALLERS = 8;
/** The checker's search grows quickly with the appends to one key. */
const APPENDS_PER_KEY = 6;
const pick = (items) => items[Math.floor(Math.random() * items.length)];

class Recorder {
  readonly events = [];
  readonly keys = new Set();
  readonly codes = new Set();
  acknowledged = 0;
  private count = 0;
  private appendCount = 0;
  private acknowledgedKey = "k0";

  constructor(private readonly members: Members) {}

  /** A read goes where a stale member would be wrong. */
  private keyFor(f): string {
    return f === "get"
      ? this.acknowledgedKey
      : `k${Math.floor(this.appendCount++ / APPENDS_PER_KEY)}`;
  }

  /** Each operation is a process of its own, because one with an unknown outcome never ends. */
  async run(name, f, key = this.keyFor(f)): Promise<boolean> {
    const process = this.count += 1;
    const value = f === "append" ? `${process},` : null;
    const id = process % 4 === 0 ? undefined : `${process}`;
    this.keys.add(key);
    this.events.push({ process, type: "invoke", f, key, value });
    let type = "fail";
    let answer;
    for (let tries = f === "append" && id ? 10 : 1; tries > 0 && type !== "ok"; tries -= 1) {
      answer = await this.members.ask(name, { f, key, value, id, timeoutMs: 500 });
      if (answer.code === undefined) type = "ok";
      else {
        this.codes.add(answer.code);
        if (["outcome_unknown", "died"].includes(answer.code)) type = "info";
        name = pick(NAMES);
        await sleep(100);
      }
    }
    this.events.push({ process, type, f, key, value: answer.value ?? value });
    if (type === "ok" && f === "append") {
      this.acknowledged += 1;
      this.acknowledgedKey = key;
    }
    return type === "ok";
  }

  async progress(): Promise<void> {
    const goal = this.acknowledged + 10;
    await eventually("ten more appends", () => this.acknowledged >= goal);
  }
}

function faultsOf(members: Members, recorder: Recorder) {
  const { running, root } = members;
  const restartAfter = (end) => async (name) => {
    await end(running[name], name);
    await recorder.progress();
    members.start(name);
  };
  // Each stop takes a snapshot, which a wiped member later receives.
  const stopEach = async () => {
    for (const name of NAMES) {
      await running[name].endInput();
      assertEquals(await running[name].status(), 0);
      members.start(name);
      await members.whole();
    }
  };
  const pause = async (name) => {
    running[name].signal("SIGSTOP");
    await recorder.progress();
    // A deposed leader finds this read when it wakes, before it has heard of its successor.
    const read = recorder.run(name, "get");
    running[name].signal("SIGCONT");
    await read;
  };
  const killAll = async () => {
    await Promise.all(NAMES.map((name) => running[name].kill()));
    for (const name of NAMES) members.start(name);
  };
  const wipe = restartAfter(async (member, name) => {
    await member.kill();
    Deno.removeSync(join(root, name), { recursive: true });
  });
  return [restartAfter((member) => member.kill()), pause, stopEach, wipe, killAll];
}

const { test } = skippedIf(NODE === null || !CAN_SUSPEND);

test("a history under kills, pauses and wiped disks is linearizable", async (harness) => {
  const members = await Members.install(harness);
  for (const name of NAMES) members.start(name);
  await members.whole();
  const recorder = new Recorder(members);
  let isOver = false;
  const callers = Array.from({ length: CALLERS }, async () => {
    while (!isOver) {
      // A caller does not wait for a paused member, which would soon hold up all of them.
      await Promise.race([recorder.run(pick(NAMES), pick(["append", "get"])), sleep(600)]);
      await sleep(60 * Math.random());
    }
  });
  const [faults, endMs] = [faultsOf(members, recorder), nowMs() + 1_000 * SECONDS];
  let count = 0;
  try {
    for (; count < faults.length || nowMs() < endMs; count += 1) {
      await recorder.progress();
      const leader = await members.whole();
      await (count < faults.length ? faults[count](leader) : pick(faults)(pick(NAMES)));
    }
  } finally {
    isOver = true;
    await Promise.all(callers);
  }
  await members.whole();
  const { events, keys, codes, acknowledged } = recorder;
  await eventually(
    "every answer",
    () => events.length === 2 * events.filter(({ type }) => type === "invoke").length,
  );
  for (const key of keys) {
    await Promise.all(
      NAMES.map((name) => eventually("a read", () => recorder.run(name, "get", key))),
    );
  }
  for (const code of codes) assertMatch(code, /^(died|outcome_unknown|unavailable|shutting_down)$/);
  const check = ["check", "-", "--model", "kv"];
  const history = () => events.map((event) => `${JSON.stringify(event)}\n`).join("");
  console.log(`${count} faults, ${acknowledged} appends: ${await harness.runOk(check, history())}`);

  events.findLast(({ f, value }) => f === "get" && value).value += "0,";
  assert((await harness.run(check, history())).code === 1, "the check notices a wrong read");
});
