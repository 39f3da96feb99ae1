/**
 * This test sends generated values along every path between TypeScript, Python and the HTTP API.
 * No queue has an option about values, and each value arrives equal or is refused.
 */

import { assert, assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { Prng } from "../../../lib/base/prng.ts";
import { Client } from "../../../lib/client/mod.ts";
import { eventually, skippedIf } from "../../../tools/harness/harness.ts";
import { sweepSize } from "../../runner/sweeps.ts";
import { comparable, generatedJson } from "../../support/json_values.ts";
import { outputOf } from "../../../tools/harness/programs.ts";
import { startServer } from "../../../tools/harness/one_server.ts";
import { findModernPython, PACKAGE, pythonWithTools } from "../../../tools/harness/python_tools.ts";
import * as parties from "../values/parties.ts";

const { PARTIES, LOSSY_MARK } = parties;
/** Each 27 consecutive seeds cover every combination of a sender, a worker and a child's worker. */
const SEEDS = sweepSize({ sample: 3 * 27, full: 50 * 27 });
const SURROGATE = "\ud800";
const PATHS = [
  "input",
  "step",
  "cursor",
  "signal",
  "child",
  "outcome",
  "sent",
  "schedule",
  "result",
];
const LIBRARY_PATHS = ["event", "restart", "progress", "store"];

function caseOf(seed: number): parties.Case {
  const random = new Prng(seed);
  const [sender, worker, child] = [1, 3, 9].map((period) => PARTIES[Math.floor(seed / period) % 3]);
  const hasLoss = sender !== "http" && random.chance(0.3);
  const hasSurrogate = random.chance(0.15);
  const text = generatedJson(random, hasLoss ? [LOSSY_MARK] : hasSurrogate ? [SURROGATE] : []);
  // Progress has at most 1 KiB.
  const usesLibraryPaths = ![sender, worker].includes("http") && text.length < 700;
  return { name: `seed-${seed}`, seed, text, sender, worker, child, usesLibraryPaths };
}

/** Returns the reason that the sender must get, or null if the value must arrive. */
function refusalOf({ text }: parties.Case): RegExp | null {
  return text.includes(LOSSY_MARK) ? /^Cannot (encode the value of the job|add a job with)/ : null;
}

/** The field `json` of the API writes `1.0` as `1`, and JavaScript has its own order of keys. */
function fidelityOf({ sender, worker, child }: parties.Case, path: string) {
  const isOfChild = ["child", "outcome", "sent"].includes(path);
  const keepsOrder = ![sender, worker, isOfChild && child].includes("typescript");
  const inputWriters = path === "signal" ? [] : [sender, isOfChild && worker];
  return { keepsOrder, keepsFloats: keepsOrder && !inputWriters.includes("http") };
}

async function inBatches<T>(cases: parties.Case[], send: (one: parties.Case) => Promise<T>) {
  const outcomes: T[] = [];
  for (let at = 0; at < cases.length; at += 16) {
    outcomes.push(...await Promise.all(cases.slice(at, at + 16).map(send)));
  }
  return outcomes;
}

skippedIf(findModernPython() === null).test(
  "a value arrives equal on every path, or is refused",
  async (harness) => {
    const [python, address] = await Promise.all([pythonWithTools(), startServer(harness)]);
    const client = await Client.connect({ bootstrap: [address] });
    harness.defer(() => client.close());
    for (const name of PARTIES) await parties.queueOf(client, name).counts();
    for (const name of PARTIES) await parties.subscriptionOf(client, name).create();
    const arrived = new Map<string, string>();
    const report = (name, path, text) => void arrived.set(`${name} ${path}`, text);
    const modules = ["src", "tests"].map((folder) => join(PACKAGE, folder)).join(":");
    const command = ["env", `PYTHONPATH=${modules}`, `TRILOG_BOOTSTRAP=${address}`, python, "-m"];
    harness.startCommand(
      ...command,
      "trilog",
      "worker",
      "values_app:python",
      "values_app:subscription",
    );
    const stop = new AbortController();
    const httpWorker = parties.workOverHttp(address, report, stop.signal);
    const workers = [
      ...parties.workInTypeScript(client, report),
      client.queue("reports").process(({ data }) => report(...data)),
    ];

    const cases = Array.from({ length: SEEDS }, (_, seed) => caseOf(seed));
    const bySender = PARTIES.map((party) => cases.filter(({ sender }) => sender === party));
    const file = harness.temporaryPath("cases.json");
    Deno.writeTextFileSync(file, JSON.stringify(bySender[1]));
    const outcomes = (await Promise.all([
      inBatches(bySender[0], (one) => parties.sendInTypeScript(client, one)),
      outputOf([...command, "values_app", file]).then(JSON.parse),
      inBatches(bySender[2], (one) => parties.sendOverHttp(address, one)),
    ])).flat();
    try {
      for (const [at, one] of bySender.flat().entries()) {
        const [{ result, progress, error }, refusal] = [outcomes[at], refusalOf(one)];
        const label = JSON.stringify({ ...one, error });
        assertEquals(error !== undefined, refusal !== null, label);
        if (refusal !== null) {
          assertMatch(error, refusal, label);
          continue;
        }
        report(one.name, "result", result);
        if (one.usesLibraryPaths) report(one.name, "progress", progress);
        for (const path of one.usesLibraryPaths ? [...PATHS, ...LIBRARY_PATHS] : PATHS) {
          const [key, fidelity] = [`${one.name} ${path}`, fidelityOf(one, path)];
          await eventually(key, () => arrived.has(key));
          const [sent, received] = [one.text, arrived.get(key)!];
          assertEquals(comparable(received, fidelity), comparable(sent, fidelity), path + label);
        }
      }
      const refused = cases.filter((one) => refusalOf(one) !== null).length;
      assert(refused > SEEDS / 30 && refused < SEEDS / 4, `${refused} values were refused`);
      const pairs = cases.filter((one) => one.usesLibraryPaths && refusalOf(one) === null)
        .map(({ sender, worker }) => `${sender} ${worker}`);
      assertEquals(new Set(pairs).size, 4, "both libraries send to both on every path");
    } finally {
      stop.abort();
      await Promise.all([httpWorker, ...workers.map((worker) => worker.stop())]);
    }
  },
);
