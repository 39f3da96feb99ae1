/**
 * These tests check that the audits of `trilog chaos` reject the results that a broken system would
 * produce.
 */

import { assertEquals, assertRejects, assertThrows } from "@std/assert";
import { Clients, type Request, Terminal } from "../../../lib/verify/chaos/clients.ts";
import { auditMoney, TOTAL_CENTS } from "../../../lib/verify/chaos/bank.ts";

import { requireConclusive, requireLinearizable } from "../../../lib/verify/chaos/run.ts";
import { requireNoCopyToFullDisks } from "../../../lib/verify/chaos/cluster_faults.ts";
import { broker, cluster, partition } from "../../manager/status_fixture.ts";
import { FAULT_NAMES, type FaultName, parseNames } from "../../../lib/verify/chaos/settings.ts";
import { operationsOf } from "../../../lib/verify/check/history.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { checkHistory } from "../../../lib/verify/check/linearizability.ts";
import { HistoryRecorder } from "../../../lib/apps/history/recorder.ts";

function readOfAccounts(accounts: Record<string, string>) {
  const history = new HistoryRecorder({ monotonicMs: () => 0 });
  history.invoke({ process: "auditor", f: "accounts" }).ok(accounts);
  return history.events;
}

Deno.test("the audit detects missing money and negative balances", () => {
  assertEquals(auditMoney(readOfAccounts({ p1: "4000.00", p2: "1000.00" }), TOTAL_CENTS), 1);
  const looted = readOfAccounts({ p1: "1.23" });
  assertThrows(() => auditMoney(looted, TOTAL_CENTS), Error, "a total of 1.23 instead of 5000.00");
  const inDebt = readOfAccounts({ p1: "-1.00", p2: "5001.00" });
  assertThrows(() => auditMoney(inDebt, TOTAL_CENTS), Error, "or a debt");
  assertThrows(() => auditMoney([], TOTAL_CENTS), Error, "no client ever saw all accounts");
});

Deno.test("a run is inconclusive if a fault had no effect or too few operations succeeded", () => {
  const available: readonly FaultName[] = ["kill", "pause"];
  const effectiveFaults = new Map<FaultName, number>([["kill", 1]]);
  const done = (count: number) => Array.from({ length: count }, () => ({ outcome: "ok" as const }));
  const unfelt = () => requireConclusive({ available, effectiveFaults }, done(1_000), 10);
  assertThrows(unfelt, Error, "pause had no effect");
  effectiveFaults.set("pause", 1);
  requireConclusive({ available, effectiveFaults }, done(20), 10);
  const idle = () => requireConclusive({ available, effectiveFaults }, done(19), 10);
  assertThrows(idle, Error, "only 19 operations succeeded, but 20 are needed");
});

Deno.test("a run is inconclusive if the checker could not decide its history", () => {
  const history = new HistoryRecorder({ monotonicMs: () => 0 });
  history.invoke({ process: "a", f: "write", value: 1 }).ok();
  history.invoke({ process: "a", f: "read" }).ok(1);
  const operations = operationsOf(history.events);
  const proof = requireLinearizable(checkHistory(operations, "register"));
  assertEquals(proof, "the history is linearizable: 2 operations on 1 object");
  const undecided = checkHistory(operations, "register", { maxSteps: 0 });
  assertThrows(
    () => requireLinearizable(undecided),
    Error,
    "Cannot count this run: the result of the linearizability check is",
  );
});

Deno.test("the opening deposits and the final reads of a run must be answered", async () => {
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
  await clients.executeUntilAnswered("reader", terminalOf(refusal, { ok: true, value: "1" }), read);
  await clients.executeUntilAnswered(
    "reader",
    terminalOf({ ok: false, code: "no_such_key" }),
    read,
  );
  const answers = history.events.filter(({ type }) => type !== "invoke");
  const outcomes = answers.map(({ type, value }) => [type, value]);
  assertEquals(outcomes, [["fail", null], ["ok", "1"], ["ok", null]]);
  const silent = () => clients.executeUntilAnswered("reader", terminalOf(refusal), read, 0);
  await assertRejects(silent, Error, 'Cannot continue the run: "get k" was not answered');

  // An opening deposit must not be abandoned, because sending it again as a new request could apply
  // it twice.
  const unknown = terminalOf({ ok: false, code: "outcome_unknown", requestId: "r" });
  const repeats = terminalOf({ ok: true, value: "1" });
  const eager = Object.assign(new Prng(1), { chance: () => true });
  await new Clients(history, eager, [repeats]).executeUntilAnswered("reader", unknown, read, 0);
  assertEquals(history.events.at(-1)!.type, "ok");
});

Deno.test("an unknown kind of fault is refused with a suggestion of the closest name", () => {
  assertEquals(parseNames("chaos", ["kill", "kill", "clock"], FAULT_NAMES), ["kill", "clock"]);
  const refused = () => parseNames("chaos", ["kil"], FAULT_NAMES);
  assertThrows(refused, Error, 'Cannot use --chaos "kil": expected kill, pause');
  assertThrows(refused, Error, "did you mean kill?");
});

Deno.test("a repair is refused if it copies a replica to a disk that is nearly full", () => {
  const statusWith = (usedBytes: number, replicas: string[]) =>
    cluster({
      brokers: [broker("b4", { usedBytes, freeBytes: 100 - usedBytes })],
      partitions: [partition({ replicas })],
    });
  const check = (usedBytes: number) => () =>
    requireNoCopyToFullDisks(
      statusWith(usedBytes, ["r-b1", "r-b2", "r-b3"]),
      statusWith(usedBytes, ["r-b1", "r-b2", "r-b4"]),
    );
  check(84)();
  assertThrows(check(90), Error, "it was copied to b4");
});
