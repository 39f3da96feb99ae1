/** These tests check `trilog up`, which runs a whole cluster on one machine. */

import { assert, assertEquals, assertStringIncludes } from "@std/assert";
import {
  assertFails,
  eventually,
  type Harness,
  isRunning,
  onUnix,
  portBlock,
  processes,
  type RunningProcess,
  withHarness,
} from "../../../tools/harness/harness.ts";
import { listProcesses } from "../../../tools/harness/process_table.ts";

interface Up {
  readonly running: RunningProcess;
  readonly bootstrap: string;
  readonly processes: readonly { id: string; address: string; http?: string; pid: number }[];
}

async function up(harness: Harness, data: string, base: number, ...more: string[]): Promise<Up> {
  const flags = ["--data", data, "--base-port", String(base), "--json", ...more];
  const running = harness.start("up", ...flags);
  const { text } = await running.line("stdout", /^\{/, { timeoutMs: 60_000 });
  return { running, ...JSON.parse(text) };
}

/** A file has only five blocks of ports, so two tests that stop their servers cleanly share one. */
const SHARED_BASE = portBlock();

processes.test("up starts a cluster, stops it cleanly, and finds all data after a restart", async (harness) => {
  const data = harness.temporaryDirectory();
  const base = SHARED_BASE;
  const first = await up(harness, data, base);
  assertEquals(first.processes.map(({ id }) => id), ["m1", "m2", "m3", "b1", "b2", "b3"]);
  assertEquals(first.processes[0].address, `127.0.0.1:${base + 1}`);
  assertEquals(first.processes[0].http, `127.0.0.1:${base + 201}`);
  assertEquals(first.processes[3].http, undefined);
  assertEquals(first.processes[3].address, `127.0.0.1:${base + 101}`);
  await harness.runOk(["topic", "create", "t", "--bootstrap", first.bootstrap]);
  await harness.runOk(["produce", "t", "--bootstrap", first.bootstrap], "kept\n");
  assertEquals(await first.running.terminate(), 0);
  for (const { pid } of first.processes) assert(!isRunning(pid), `${pid} has ended`);
  // Every server now has a new address, while the metadata still holds the old addresses.
  const second = await up(harness, data, base + 10);
  const moved = ["--bootstrap", second.bootstrap];
  const addresses = second.processes.map(({ address }) => address);
  await eventually("every server to be known and heard at its new address", async () => {
    const { code, stdout } = await harness.run(["cluster", "status", "--json", ...moved]);
    const { managers, brokers } = JSON.parse(stdout);
    const known = [...managers, ...brokers].map(({ address }) => address);
    return code === 0 && known.join() === addresses.join();
  });
  assertEquals((await harness.run(["consume", "t", ...moved])).stdout, "kept\n");
  assertEquals(await second.running.terminate(), 0);
});

Deno.test("up prints how to start a server that died, or starts it itself", async () => {
  const base = portBlock();
  await withHarness(async (harness) => {
    // Use a long timeout, because a broker is shown as late only until it is dead and a check may
    // take seconds.
    const data = harness.temporaryDirectory();
    const { running, processes, bootstrap } = await up(harness, data, base, "--time-to-dead", "5m");
    const broker = processes.find(({ id }) => id === "b2")!;
    const status = () => harness.run(["cluster", "status", "--bootstrap", bootstrap]);
    await eventually("all to be well", async () => (await status()).code === 0);
    Deno.kill(broker.pid, "SIGKILL");
    const suspected = await eventually("b2 to be late", async () => {
      const { code, stdout } = await status();
      return stdout.startsWith("SUSPECT: 1 of 3 brokers LATE (b2)") ? { code } : null;
    });
    assertEquals(suspected.code, 1);
    const { text } = await running.line("stderr", /^start it again: /);
    const again = harness.startCommand("bash", "-c", text.slice("start it again: ".length));
    await again.line("stderr", /^listening on/);
    for (const { id, pid } of processes) if (id === "m1" || id === "m2") Deno.kill(pid, "SIGKILL");
    const alone = await status();
    assertEquals(alone.code, 3, alone.stdout);
    assert(alone.stdout.startsWith("TROUBLE: NO QUORUM of the 3 managers answers"), alone.stdout);
    assertEquals(await again.terminate(), 0);
    assertEquals(await running.terminate(), 0);
  });
  await withHarness(async (harness) => {
    const data = harness.temporaryDirectory();
    const { running, processes, bootstrap } = await up(
      harness,
      data,
      base,
      "--restart",
      "--managers=1",
      "--brokers=2",
    );
    const broker = processes.find(({ id }) => id === "b2")!;
    Deno.kill(broker.pid, "SIGKILL");
    await running.line("stderr", /^b2 has ended/);
    const { text } = await running.line("stderr", /^b2 is back: process \d+$/);
    const pid = Number(text.split(" ").at(-1));
    assert(pid !== broker.pid && isRunning(pid), text);
    await eventually("b2 to be alive again", async () => {
      const args = ["cluster", "status", "--json", "--bootstrap", bootstrap];
      const { brokers } = JSON.parse((await harness.run(args)).stdout);
      return brokers.find((one: { id: string }) => one.id === "b2")?.alive;
    });
    assertEquals(await running.interrupt(), 0);
  });
});

processes.test("up prints a table and the word ready, and a second up on the same ports names the server and address", async (harness) => {
  const data = harness.temporaryDirectory();
  const base = ["--base-port", String(portBlock()), "--managers=1"];
  const running = harness.start("up", "--data", data, ...base);
  await running.line("stdout", /^ready$/, { timeoutMs: 60_000 });
  const table = running.lines("stdout");
  assert(/^ROLE +ID +ADDRESS +HTTP +PID$/.test(table[0]), table[0]);
  assertEquals(table.filter((line) => line.startsWith("broker")).length, 3);
  const secondData = harness.temporaryDirectory();
  const second = await harness.run(["up", "--data", secondData, ...base]);
  assertEquals([...Deno.readDirSync(`${secondData}/logs`)], [], "no server has started");
  const expectedError = new RegExp(
    "^data and logs: .*\n" +
      "trilog: Cannot start m1: cannot listen on 127\\.0\\.0\\.1:\\d+: " +
      "the address is in use; use --base-port to choose other ports.* \\(address_in_use\\)\n$",
  );
  assert(expectedError.test(second.stderr), second.stderr);
  assertEquals([second.code, second.stdout], [1, ""]);
  assertEquals(await running.terminate(), 0);
});

processes.test("after kill -9 of up, the next up names the leftover servers, and adds any additional managers", async (harness) => {
  const data = harness.temporaryDirectory();
  const base = portBlock();
  const first = await up(harness, data, base, "--brokers=1");
  const again = ["up", "--data", data, "--base-port", String(base), "--brokers=1"];
  assertFails(await harness.run(again), 1, `process ${first.running.pid} has locked it`);
  await first.running.kill();
  const refused = await harness.run(again);
  assertEquals(refused.code, 1);
  for (const { id, pid } of first.processes) {
    assertStringIncludes(refused.stderr, `${id} (process ${pid})`);
  }
  const pids = /stop them with: kill ([\d ]+) \(/.exec(refused.stderr)![1].split(" ").map(Number);
  assertEquals(pids.sort(), first.processes.map(({ pid }) => pid).sort());
  for (const pid of pids) Deno.kill(pid, "SIGTERM");
  await eventually("its servers to end", () => pids.some(isRunning) ? null : true);
  const { running, bootstrap } = await up(harness, data, base, "--managers=4", "--brokers=1");
  const { stdout } = await harness.run(["cluster", "status", "--json", "--bootstrap", bootstrap]);
  const ids = JSON.parse(stdout).managers.map(({ id }: { id: string }) => id);
  assertEquals(ids, ["m1", "m2", "m3", "m4"]);
  await harness.runOk(["cluster", "remove-manager", "m4", "--bootstrap", bootstrap]);
  assertEquals(await running.terminate(), 0);
  // A removed manager stays removed.
  const last = await up(harness, data, base, "--managers=4", "--brokers=1");
  assertEquals(await last.running.terminate(), 0);
});

/** Returns the process whose command line contains `text`, or null if there is none. */
function processWith(text: string): number | null {
  return listProcesses().find(({ words }) => words.includes(text))?.pid ?? null;
}

onUnix.test("up reports which server it is waiting for while that server does not start", async (harness) => {
  const base = portBlock();
  const flags = ["--data", harness.temporaryDirectory(), "--base-port", String(base)];
  const running = harness.start("up", "--managers=1", ...flags);
  const b3 = `--id b3 --listen 127.0.0.1:${base + 103}`;
  const pid = await eventually("b3's process", () => processWith(b3));
  Deno.kill(pid, "SIGSTOP");
  await running.line("stderr", /^waiting: (b3|.* and b3) not (listening|registered) yet$/);
  Deno.kill(pid, "SIGCONT");
  await running.line("stdout", /^ready$/, { timeoutMs: 60_000 });
  assertEquals(await running.terminate(), 0);
});

processes.test("up passes SIGHUP on to servers that use TLS", async (harness) => {
  const [data, tls] = [harness.temporaryDirectory(), harness.temporaryPath("tls")];
  await harness.runOk(["tls", "init", tls, "127.0.0.1"]);
  const files = { ca: "ca.pem", cert: "127.0.0.1.pem", key: "127.0.0.1.key" };
  const flags = Object.entries(files).map(([flag, file]) => `--tls-${flag}=${tls}/${file}`);
  const { running } = await up(harness, data, SHARED_BASE, "--managers=1", "--brokers=1", ...flags);
  running.signal("SIGHUP");
  const hasReloaded = (id: string) =>
    Deno.readTextFileSync(`${data}/logs/${id}.log`).includes("the certificate was reloaded");
  await eventually("both servers reload", () => ["m1", "b1"].every(hasReloaded));
  assertEquals(await running.terminate(), 0);
});
