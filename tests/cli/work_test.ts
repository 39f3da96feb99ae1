/** These tests run `trilog work` on virtual time, with simulated commands. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { command } from "../../cmd/work.ts";
import { utf8 } from "../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../lib/base/errors.ts";
import type { CommandExit, CommandLauncher, LaunchRequest } from "../../lib/cli/work/launcher.ts";
import { runWork, type WorkFlags } from "../../lib/cli/work/work.ts";
import type { Client } from "../../lib/client/client.ts";
import type { WorkOptions } from "../../lib/client/workers/work_options.ts";
import { parseCommand } from "../../lib/terminal/parse.ts";
import { exitStatus } from "../../lib/terminal/program.ts";
import { HandlerWorld } from "../coordinator/jobs/handler_world.ts";
import { FakeTerminal } from "../terminal/fake_terminal.ts";

/** What a simulated command does. */
interface Behaviour {
  readonly takesMs?: number;
  readonly status?: number;
  readonly errors?: string;
  readonly output?: Uint8Array;
}

function startWork(
  world: HandlerWorld,
  flags: string,
  behave: (run: LaunchRequest) => Behaviour,
  environment = {},
) {
  const state = { starts: 0, kills: 0, trouble: null as string | null, isOver: false };
  const launcher: CommandLauncher = {
    start(request) {
      const { takesMs = 1, status = 0, errors = "", output } = behave(request);
      const { promise: exited, resolve } = Promise.withResolvers<CommandExit>();
      state.starts += 1;
      world.clock.after(takesMs, () => resolve({ status, signal: null, output }));
      const kill = () => {
        state.kills += 1;
        resolve({ status: 137, signal: "SIGKILL" });
      };
      return { exited, kill, errorOutput: () => errors };
    },
  };
  const client = {
    clock: world.clock,
    work: (_: string, options: WorkOptions) => world.worker(options),
    get trouble() {
      return state.trouble;
    },
  } as unknown as Client;
  const words = `jobs --group g ${flags} -- program`.split(/ +/);
  const terminal = new FakeTerminal({ environment });
  const stopping = new AbortController();
  const invocation = {
    flags: parseCommand(command, words, () => undefined).flags as WorkFlags,
    args: { topic: "jobs" },
    words: ["program"],
    json: false,
    terminal,
    signal: stopping.signal,
  };
  const ended = runWork(invocation, { client, launcher }).finally(() => state.isOver = true);
  return { state, terminal, ended, stopping };
}

Deno.test("--idle counts from the end of the last job, however short the jobs are", async () => {
  const world = new HandlerWorld(1);
  const { state, terminal, ended } = startWork(world, "--idle 1s", () => ({}));
  for (let at = 0; at < 20; at += 1) {
    await world.run(500);
    world.produce(0);
  }
  await world.run(900);
  assertEquals(state.isOver, false);
  assertEquals([await world.settle(ended, 1_000), terminal.stderr], [0, "21 jobs done\n"]);
});

Deno.test("--idle ends neither a long job nor a worker that cannot reach its coordinator", async () => {
  const world = new HandlerWorld(2);
  const { state, ended } = startWork(world, "--idle 1s", () => ({ takesMs: 5_000 }));
  await world.until("both jobs are done", () => state.starts === 2 && world.table().first === 2);
  state.trouble = "no broker answers";
  await world.run(10_000);
  world.produce(0);
  state.trouble = null;
  await world.settle(ended);
  assertEquals(world.table().first, 3);
});

Deno.test("a failed command reports its status and the end of its standard error", async () => {
  const world = new HandlerWorld(3);
  const errors = `${"€".repeat(5_000)}\nTraceback\nValueError: no address\n`;
  const behaviours = [{ status: 1, errors }, { status: 9 }, { status: 75, errors }];
  const flags = "--max 3 --reject-status 9";
  await world.settle(
    startWork(world, flags, ({ variables }) => behaviours[+variables.TRILOG_OFFSET]).ended,
  );
  assertEquals(world.results.map(({ outcome, error }) => [outcome, error?.message]), [
    ["retry", "The command ended with status 1: ValueError: no address"],
    ["reject", "The command ended with status 9"],
    ["release", undefined],
  ]);
  const stack = world.results[0].error!.stack!;
  assert(stack.endsWith("€\nTraceback\nValueError: no address") && utf8(stack).length < 2_048);
});

Deno.test("a timeout kills the command, and fails every job of its batch once", async () => {
  const world = new HandlerWorld(3);
  world.overrides = { timeoutMs: 2_000 };
  const hangs = () => ({ takesMs: 50_000, errors: "connecting" });
  const { state, terminal, ended } = startWork(world, "--batch 3 --max 3", hangs);
  await world.settle(ended, 3_000);
  const message = "Cannot finish the job: it ran longer than its timeout of 2s: connecting";
  const reported = world.results.map(({ outcome, error }) => [outcome, error?.message]);
  assertEquals([state.kills, reported], [1, Array(3).fill(["retry", message])]);
  assertStringIncludes(terminal.stderr, "job jobs/0/0 and 2 more: attempt 1 was killed: it ran");
});

Deno.test("a command is killed when all jobs of its batch are cancelled, and not before", async () => {
  const world = new HandlerWorld(2);
  const { state, ended } = startWork(
    world,
    "--batch 2 --max 2 --lease 1s",
    () => ({ takesMs: 50_000 }),
  );
  await world.run(200);
  for (const offset of [0, 1]) {
    await world.cancel(offset);
    await world.run(1_000);
    assertEquals(state.kills, offset);
  }
  assertEquals(await world.settle(ended, 1_000), 0);
});

Deno.test("a worker holds only the jobs whose commands it runs", async () => {
  const world = new HandlerWorld(200);
  const { ended, state } = startWork(world, "--parallel 2 --batch 3 --max 200", () => ({}));
  await world.settle(ended);
  const fetches = world.requests.filter(({ maxJobs }) => maxJobs > 0);
  assert(fetches.every(({ maxJobs, immediate }) => maxJobs <= 6 && immediate === null));
  assert(world.results.every(({ outcome }) => outcome === "done") && state.starts < 100);
  assertEquals(world.table().first, 200);
});

Deno.test("a command that cannot start costs its job no attempt", async () => {
  const world = new HandlerWorld(1);
  const { ended } = startWork(world, "", () => {
    throw new TrilogError("invalid_argument", "Cannot start program: there is no such program");
  });
  await assertRejects(() => world.settle(ended), TrilogError, "no such program");
  assertEquals((await world.settle(world.worker().next()))?.attempt, 1);
});

Deno.test("after the grace period, commands are killed and their jobs lose no attempt", async () => {
  const pod = { KUBERNETES_SERVICE_HOST: "127.0.0.1" };
  const cases = [["--grace 3s", {}, 3_000], ["", pod, 25_000], [
    "--grace 1m",
    pod,
    60_000,
  ]] as const;
  for (const [flag, environment, graceMs] of cases) {
    const world = new HandlerWorld(2);
    const flags = `--retries 0 --batch 2 ${flag}`.trim();
    const { state, terminal, ended, stopping } = startWork(
      world,
      flags,
      () => ({ takesMs: 500_000 }),
      environment,
    );
    await world.run(500);
    stopping.abort();
    await world.run(graceMs - 100);
    assertEquals(state.kills, 0);
    assertEquals([await world.settle(ended, 500), state.kills], [130, 1]);
    const { ready, failedAttempts } = await world.counts();
    assertEquals([ready, failedAttempts], [2, 0]);
    assertStringIncludes(terminal.stderr, "0 jobs done, 2 released");
  }
});

Deno.test("outside Kubernetes, a stopped worker waits for its commands however long they take", async () => {
  const world = new HandlerWorld(1);
  const { terminal, ended, stopping } = startWork(
    world,
    "--retries 0",
    () => ({ takesMs: 40_000 }),
  );
  await world.run(500);
  stopping.abort();
  assertEquals([await world.settle(ended), terminal.stderr], [130, "1 job done\n"]);
});

Deno.test("only an ordinary failure at SIGINT or SIGTERM costs no attempt", async () => {
  const { interrupted, terminated, hungUp } = exitStatus;
  // A command ends 1,000 ms after its start, and the worker gets its signal at the given time.
  const cases = [
    [1, terminated, 500, "release"],
    [1, interrupted, 500, "release"],
    [255, terminated, 1_050, "release"],
    [143, terminated, 1_800, "release"],
    [1, terminated, 1_500, "retry"],
    [1, hungUp, 500, "retry"],
    [9, terminated, 500, "reject"],
    [143, terminated, 5_000, "retry"],
  ] as const;
  for (const [status, signal, atMs, expected] of cases) {
    const world = new HandlerWorld(1);
    const { ended, stopping } = startWork(world, "--max 1 --reject-status 9", () => {
      world.clock.after(atMs, () => stopping.abort(signal));
      return { takesMs: 1_000, status };
    });
    await world.settle(ended);
    assertEquals(world.results.map(({ outcome }) => outcome), [expected], `${status} at ${atMs}`);
  }
});

Deno.test("output that cannot be stored makes a job dead only with --result", async () => {
  for (const [flag, expected] of [["", "done"], ["--result text", "reject"]]) {
    for (const output of [Uint8Array.of(0xff), new Uint8Array(2 ** 21).fill(97)]) {
      const world = new HandlerWorld(1);
      world.overrides = { keepsResults: true };
      const { ended, terminal } = startWork(world, `--max 1 ${flag}`, () => ({ output }));
      await world.settle(ended);
      const [{ outcome, completion }] = world.results;
      assertEquals([outcome, completion?.value ?? null], [expected, null]);
      assertStringIncludes(terminal.stderr, "Cannot store the command's output");
    }
  }
});

Deno.test("a worker claims to know steps only to a coordinator that refuses it otherwise", async () => {
  for (const isUpgraded of [true, false]) {
    const world = new HandlerWorld(2);
    const send = world.access.partitionRequest;
    world.access.partitionRequest = (topic, partition, method, request, options) =>
      isUpgraded || request.knowsSteps || request.maxJobs === 0
        ? send(topic, partition, method, request, options)
        : Promise.reject(
          new TrilogError("invalid_argument", "Cannot work as group g: it has steps"),
        );
    await world.settle(startWork(world, "--max 2", () => ({})).ended);
    const fetches = world.requests.filter(({ maxJobs }) => maxJobs > 0);
    assertEquals(new Set(fetches.map(({ knowsSteps }) => knowsSteps)), new Set([!isUpgraded]));
    assertEquals(world.table().first, 2);
  }
});
