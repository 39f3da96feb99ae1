/**
 * Holders in Python and TypeScript compete for one lock, while they and the servers are paused and
 * killed. Their history must show no two tokens that were valid at the same time.
 */

import { assert, assertEquals } from "@std/assert";
import { join } from "@std/path";
import {
  CAN_SUSPEND,
  eventually,
  type Harness,
  ROOT,
  type RunningProcess,
  skippedIf,
} from "../../../tools/harness/harness.ts";
import { findModernPython, PACKAGE, pythonWithTools } from "../../../tools/harness/python_tools.ts";
import { Servers } from "../../../tools/harness/servers.ts";

const FORMS = ["blocking", "asyncio", "typescript"];
const PYTHON_HOLDER = join(ROOT, "tests/integration/python/lock_holder.py");
const TYPESCRIPT_HOLDER = join(ROOT, "tests/integration/python/lock_holder.ts");

/** `value` is a time at which the token was valid, or the revision of a write that it fenced. */
interface Entry {
  readonly kind: string;
  readonly token: number;
  readonly value: number;
  readonly pid: number;
}

function entriesOf(holder: RunningProcess): Entry[] {
  return holder.lines("stdout").map((line) => {
    const [kind, token, value] = line.split(" ");
    return { kind, token: Number(token), value: Number(value), pid: holder.pid };
  });
}

function violationsIn(history: readonly Entry[]): string[] {
  const tenures = [...Map.groupBy(history, ({ token }) => token)].toSorted(([a], [b]) => a - b);
  const valuesOf = (entries: Entry[], kind: string) =>
    entries.filter((one) => one.kind === kind).map(({ value }) => value);
  return tenures.flatMap(([token, entries], at) => {
    const [nextToken, next] = tenures[at + 1] ?? [Infinity, []];
    const faults = {
      "has two holders": new Set(entries.map(({ pid }) => pid)).size > 1,
      "overlaps the next": Math.max(...valuesOf(entries, "valid")) >
        Math.min(...valuesOf(next, "valid")),
      "wrote after the next": valuesOf(entries, "wrote").some((revision) => revision > nextToken),
    };
    return Object.entries(faults).filter(([, has]) => has).map(([fault]) => `${token} ${fault}`);
  });
}

async function startServers(harness: Harness) {
  const servers = new Servers(harness);
  const running = [await servers.started(1)];
  for (const number of [2, 3]) {
    running.push(await servers.started(number, "--join", servers.addresses[0]));
  }
  await servers.waitForSize(3, 3);
  return { servers, running };
}

Deno.test("the check of a lock's history finds each kind of violation", () => {
  const entry = (kind: string, token: number, value: number, pid = token) => {
    return { kind, token, value, pid };
  };
  const history = [entry("valid", 1, 20), entry("wrote", 1, 6, 9), entry("valid", 5, 10)];
  assertEquals(violationsIn(history).length, 3);
});

skippedIf(!CAN_SUSPEND || findModernPython() === null).test(
  "no valid tokens overlap among holders in both languages, under kills and pauses",
  async (harness) => {
    const [python, { servers, running }] = await Promise.all([
      pythonWithTools(),
      startServers(harness),
    ]);
    const bootstrap = servers.addresses.join(",");
    const path = `PYTHONPATH=${join(PACKAGE, "src")}`;
    const start = (form: string) =>
      form === "typescript"
        ? harness.startCommand(Deno.execPath(), "run", "-A", TYPESCRIPT_HOLDER, bootstrap)
        : harness.startCommand("env", path, python, "-B", PYTHON_HOLDER, form, bootstrap);
    const holders = FORMS.map(start);
    const everyHolder = [...holders];
    const newTokenAmong = (some: readonly RunningProcess[]) => {
      const last = Math.max(0, ...everyHolder.flatMap(entriesOf).map(({ token }) => token));
      return eventually("a new holder", () => some.flatMap(entriesOf).some((e) => e.token > last));
    };
    for (const [at, form] of FORMS.entries()) {
      await newTokenAmong([holders[at]]);
      holders[at].signal("SIGSTOP");
      await newTokenAmong(holders);
      holders[at].signal("SIGCONT");
      await newTokenAmong([holders[at]]);
      await holders[at].kill();
      everyHolder.push(holders[at] = start(form));
      await newTokenAmong(holders);
      // Python's clients begin at the first server, and each fault moves them to the next.
      if (at === 1) running[at].signal("SIGSTOP");
      else await running[at].kill();
      for (const holder of holders) await newTokenAmong([holder]);
      if (at === 1) running[at].signal("SIGCONT");
      else running[at] = await servers.started(at + 1);
    }
    const history = everyHolder.flatMap(entriesOf);
    assertEquals(violationsIn(history), []);
    assert(history.some(({ kind }) => kind === "wrote"));
    const tokens = new Set(history.map(({ token }) => token));
    console.log(`${history.length} entries of ${tokens.size} tokens`);
  },
);
