/** In these tasks a reader writes programs, which the check runs against a new server. */

import { assert, assertEquals } from "@std/assert";
import { eventually, sleep } from "../../../tools/harness/waiting.ts";
import type { Desk, Task } from "./desk.ts";

const JS_LOG = `import { appendFileSync, readFileSync } from "node:fs";
const log = (line) => appendFileSync("calls.txt", line + "\\n");
`;
const PYTHON_LOG = `def _log(line):
    with open("calls.txt", "a") as file:
        file.write(line + "\\n")
`;

function program(text: string, file: string, source: string, check: Task["check"]): Task {
  return {
    text: `${text} ${file} exists, and must not be changed. Your programs will be run against ` +
      "a new, empty trilog on this machine, at its default address, and without any other set-up.",
    prepare: (desk) => desk.write(file, (file.endsWith(".py") ? PYTHON_LOG : JS_LOG) + source),
    async check(desk) {
      await desk.kill();
      desk.write("calls.txt", "");
      await desk.startServer();
      await check(desk);
    },
  };
}

/** Waits for some calls, and then for any that should not follow. */
async function assertCalls(desk: Desk, expected: string[], quietMs = 4_000): Promise<void> {
  await eventually("the calls", () => desk.calls().length >= expected.length, 90_000);
  await sleep(quietMs);
  assertEquals(desk.calls().toSorted(), expected.toSorted());
}

const mail = program(
  "Send mail in the background, with Node.js. `node add.mjs ADDRESS` hands an address over and " +
    "exits, also while nothing is sending. `node worker.mjs` keeps running, and calls " +
    "`await send(address)` for each. After a failure, it tries again within five seconds, and " +
    'gives up after four tries in all. An error whose `code` is "invalid" is never tried again.',
  "provider.mjs",
  `export async function send(address) {
  const isFirst = !readFileSync("calls.txt", { encoding: "utf8", flag: "a+" }).includes(address);
  log(address);
  if (address.startsWith("invalid")) throw Object.assign(new Error("No mailbox"), { code: "invalid" });
  if (address.startsWith("down") || (address.startsWith("flaky") && isFirst)) throw new Error("Busy");
}\n`,
  async (desk) => {
    for (const name of ["good", "invalid", "flaky", "down"]) await desk.run(`node add.mjs ${name}`);
    await desk.start("worker", "node worker.mjs");
    await assertCalls(desk, ["good", "invalid", "flaky", "flaky", ...Array(4).fill("down")], 8_000);
  },
);

const nightly = program(
  "Run a report every night at two, Berlin time, with Python. `python3 worker.py` keeps running, " +
    'and calls `make_report()` at that time. Use the name "reports" for whatever needs a name. ' +
    "Two copies of the program may run, and each night must still have one report.",
  "report.py",
  `def make_report():\n    _log("report")\n`,
  async (desk) => {
    for (const name of ["a", "b"]) await desk.start(name, "python3 worker.py");
    await eventually("a schedule", () => desk.json("trilog schedule list reports"));
    await sleep(3_000);
    const { name, zone, nextAtMs } = await desk.json("trilog schedule list reports");
    const time = Temporal.Instant.fromEpochMilliseconds(nextAtMs).toZonedDateTimeISO(zone);
    assertEquals([zone, time.hour, time.minute], ["Europe/Berlin", 2, 0]);
    await desk.run(`trilog schedule run reports '${name}'`);
    await assertCalls(desk, ["report"]);
  },
);

const throttle = program(
  "Call a partner's API in the background, with Node.js. `node add.mjs COUNT` hands the numbers 1 " +
    "to COUNT over and exits. `node worker.mjs` keeps running, and calls `await call(number)` for " +
    "each. The partner allows five calls a second, however many copies of the worker run.",
  "partner.mjs",
  `export async function call(number) {\n  log(number + " " + Date.now());\n}\n`,
  async (desk) => {
    for (const name of ["a", "b", "c"]) await desk.start(name, "node worker.mjs");
    await desk.run("node add.mjs 40");
    await eventually("40 calls", () => desk.calls().length >= 40);
    const calls = desk.calls().map((line) => line.split(" ").map(Number));
    assertEquals([calls.length, new Set(calls.map(([number]) => number)).size], [40, 40]);
    const spanMs = calls.at(-1)![1] - calls[0][1];
    assert(spanMs > 6_000, `40 calls took ${spanMs} ms`);
  },
);

const webhook = program(
  "Handle a shop's webhooks, with Python. `python3 hook.py ORDER` hands an order's number over and " +
    "exits. `python3 worker.py` keeps running, and calls `fulfil(order)` eight seconds later. The " +
    "shop may report an order several times, even minutes after it was fulfilled, but it must be " +
    "fulfilled once. The programs share no files.",
  "shop.py",
  `def fulfil(order):\n    _log(str(order))\n`,
  async (desk) => {
    await desk.start("worker", "python3 worker.py");
    await sleep(3_000);
    await desk.run("python3 hook.py 17");
    await sleep(2_000);
    assertEquals(desk.calls(), []);
    await desk.run("python3 hook.py 17; python3 hook.py 18");
    await assertCalls(desk, ["17", "18"], 1_000);
    await desk.run("python3 hook.py 17");
    await assertCalls(desk, ["17", "18"], 12_000);
  },
);

const checkout = program(
  "Process orders in the background, with Node.js. `node add.mjs ORDER` hands an order over and " +
    "exits. `node worker.mjs` keeps running, and awaits `charge(order)`, `reserve(order)` and " +
    "`ship(order)` in turn. If it is killed and started again, it must not repeat a call that had " +
    'finished earlier. If `reserve` throws an error whose `code` is "sold_out", it awaits ' +
    "`refund(order)` instead of shipping, and does not reserve again.",
  "store.mjs",
  `export const charge = async (order) => log("charge " + order);
export const refund = async (order) => log("refund " + order);
export async function reserve(order) {
  log("reserve " + order);
  if (order.startsWith("rare")) throw Object.assign(new Error("Sold out"), { code: "sold_out" });
}
export async function ship(order) {
  await new Promise((resolve) => setTimeout(resolve, 5_000));
  log("ship " + order);
}\n`,
  async (desk) => {
    await desk.run("node add.mjs book");
    await desk.start("first", "node worker.mjs");
    await eventually("a reservation", () => desk.calls().includes("reserve book"));
    await sleep(1_500);
    await desk.kill("worker.mjs");
    await desk.start("second", "node worker.mjs");
    await desk.run("node add.mjs rare");
    const both = ["charge", "reserve"].flatMap((call) => [`${call} book`, `${call} rare`]);
    await assertCalls(desk, [...both, "ship book", "refund rare"]);
  },
);

const approval = program(
  "Get expenses approved, with Python. `python3 submit.py NAME` hands an expense over and exits, " +
    "and `python3 approve.py NAME` approves it and exits. `python3 worker.py` keeps running. It " +
    "calls `ask(name)` once, and then `pay(name)` when the expense is approved, or `reject(name)` " +
    "if nobody has approved it within 20 seconds. The worker may be down when the approval comes. " +
    "The programs share no files.",
  "office.py",
  ["ask", "pay", "reject"].map((call) => `def ${call}(name):\n    _log("${call} " + name)\n`)
    .join(""),
  async (desk) => {
    await desk.start("first", "python3 worker.py");
    await desk.run("python3 submit.py taxi; python3 submit.py yacht");
    await assertCalls(desk, ["ask taxi", "ask yacht"], 1_500);
    await desk.kill("worker.py");
    await desk.run("python3 approve.py taxi");
    await desk.start("second", "python3 worker.py");
    await assertCalls(desk, ["ask taxi", "ask yacht", "pay taxi", "reject yacht"]);
  },
);

const feed = program(
  "Feed several services with one series of changes, with Node.js. `node publish.mjs TEXT...` " +
    "stores each argument as a change and exits. `node service.mjs NAME` keeps running, and calls " +
    "`await apply(name, text)` for every change in order, from the very first, even if the service " +
    "is new. After Ctrl-C and a restart, it continues where it was. The programs share no files.",
  "changes.mjs",
  `export const apply = async (name, text) => log(name + " " + text);\n`,
  async (desk) => {
    await desk.run("node publish.mjs a b c");
    await desk.start("first", "node service.mjs search");
    await assertCalls(desk, ["search a", "search b", "search c"], 1_000);
    for (const pid of await desk.processes("service.mjs")) Deno.kill(pid, "SIGINT");
    await eventually("a stop", async () => (await desk.processes("service.mjs")).length === 0);
    await desk.run("node publish.mjs d e");
    for (const name of ["search", "audit"]) await desk.start(name, `node service.mjs ${name}`);
    const of = (name: string) => [..."abcde"].map((text) => `${name} ${text}`);
    await assertCalls(desk, [...of("search"), ...of("audit")]);
    for (const name of ["search", "audit"]) {
      assertEquals(desk.calls().filter((line) => line.startsWith(name)), of(name));
    }
  },
);

export const PROGRAM_TASKS = { mail, nightly, throttle, webhook, checkout, approval, feed };
