/** That the audits of `trilog chaos` refuse what a broken system would show. */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Clients, type Request, Terminal } from "../../../lib/tools/chaos/asking.ts";
import { auditMoney, TOTAL_CENTS } from "../../../lib/tools/chaos/bank.ts";

import { demandEnough, demandOrder } from "../../../lib/tools/chaos/run.ts";
import { FAULT_NAMES, type FaultName, namesOf } from "../../../lib/tools/chaos/settings.ts";
import { operationsOf } from "../../../lib/tools/check/history.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { checkHistory } from "../../../lib/tools/check/linearizability.ts";
import { HistoryRecorder } from "../../../lib/tools/check/recorder.ts";

function lookAt(accounts: Record<string, string>) {
  const history = new HistoryRecorder({ monotonicMs: () => 0 });
  history.invoke({ process: "auditor", f: "accounts" }).ok(accounts);
  return history.events;
}

Deno.test("money that is missing, or a debt, is found", () => {
  assertEquals(auditMoney(lookAt({ p1: "4000.00", p2: "1000.00" }), TOTAL_CENTS), 1);
  const looted = lookAt({ p1: "1.23" });
  assertThrows(() => auditMoney(looted, TOTAL_CENTS), Error, "1.23 in all instead of 5000.00");
  const inDebt = lookAt({ p1: "-1.00", p2: "5001.00" });
  assertThrows(() => auditMoney(inDebt, TOTAL_CENTS), Error, "or a debt");
  assertThrows(() => auditMoney([], TOTAL_CENTS), Error, "no client ever saw all accounts");
});

Deno.test("a run in which a fault was never felt, or hardly anything succeeded, does not count", () => {
  const available: readonly FaultName[] = ["kill", "pause"];
  const fired = new Map<FaultName, number>([["kill", 1]]);
  const done = (count: number) => Array.from({ length: count }, () => ({ outcome: "ok" as const }));
  const unfelt = () => demandEnough({ available, fired }, done(1_000), 10);
  assertThrows(unfelt, Error, "pause had no effect");
  fired.set("pause", 1);
  demandEnough({ available, fired }, done(20), 10);
  const idle = () => demandEnough({ available, fired }, done(19), 10);
  assertThrows(idle, Error, "only 19 operations succeeded, not 20");
});

Deno.test("a run whose history was not decided is not counted as kept", () => {
  const history = new HistoryRecorder({ monotonicMs: () => 0 });
  history.invoke({ process: "a", f: "write", value: 1 }).ok();
  history.invoke({ process: "a", f: "read" }).ok(1);
  const operations = operationsOf(history.events);
  const proof = demandOrder(checkHistory(operations, "register"));
  assertEquals(proof, "the history is linearizable: 2 operations on 1 object");
  const undecided = checkHistory(operations, "register", { maxSteps: 0 });
  assertThrows(() => demandOrder(undecided), Error, "Cannot count this run: whether its history");
});

Deno.test("the openings and the last reads of a run have to be answered", async () => {
  const history = new HistoryRecorder({ monotonicMs: () => 0 });
  const refusal = { ok: false, code: "unavailable", message: "there is no leader" };
  const terminalOf = (...answers: object[]) => {
    const line = () => {
      const answer = answers.length > 1 ? answers.shift() : answers[0];
      return Promise.resolve({ code: null, quit: false, show: () => JSON.stringify(answer) });
    };
    return new Terminal({ line });
  };
  const clients = new Clients(history, new Prng(1), []);
  const read: Request = {
    line: "get k",
    f: "read",
    key: "k",
    value: null,
    answer: ({ value }) => value,
    refusals: { no_such_key: (open) => open.ok(null) },
  };
  await clients.demand("reader", terminalOf(refusal, { ok: true, value: "1" }), read);
  await clients.demand("reader", terminalOf({ ok: false, code: "no_such_key" }), read);
  const answers = history.events.filter(({ type }) => type !== "invoke");
  const outcomes = answers.map(({ type, value }) => [type, value]);
  assertEquals(outcomes, [["fail", null], ["ok", "1"], ["ok", null]]);
  const silent = () => clients.demand("reader", terminalOf(refusal), read, 0);
  await assertRejects(silent, Error, 'Cannot go on: "get k" was not answered');

  // An opening deposit that was left unknown and asked for anew could count twice.
  const unknown = terminalOf({ ok: false, code: "outcome_unknown", requestId: "r" });
  const repeats = terminalOf({ ok: true, value: "1" });
  const eager = Object.assign(new Prng(1), { chance: () => true });
  await new Clients(history, eager, [repeats]).demand("reader", unknown, read, 0);
  assertEquals(history.events.at(-1)!.type, "ok");
});

Deno.test("a kind of fault that does not exist is refused with the nearest one", () => {
  assertEquals(namesOf("chaos", ["kill", "kill", "clock"], FAULT_NAMES), ["kill", "clock"]);
  const refused = () => namesOf("chaos", ["kil"], FAULT_NAMES);
  assertThrows(refused, Error, 'Cannot use --chaos "kil": expected kill, pause');
  assertThrows(refused, Error, "did you mean kill?");
});
