/**
 * These tests check the ATM client's retries, request ids and error reporting against a backend
 * that fails on demand.
 */

import { assert, assertEquals, assertLessOrEqual, assertStringIncludes } from "@std/assert";
import { always, type CallOutcome, FakeBackend } from "../fake_backend.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { bankApp } from "../../../lib/apps/bank/application.ts";
import {
  AtmClient,
  type BankOutcome,
  bankRepl,
  language,
  MIN_TIMEOUT_MS,
} from "../../../lib/apps/bank/client.ts";
import { REQUEST_WINDOW } from "../../../lib/apps/replicated_app/request_memory.ts";
import { serveRepl } from "../../../lib/terminal/repl.ts";
import { accountsAre, balanceIs, Bank, bankLine, transferred } from "./bank.ts";
import { STATUS } from "../../consensus/node/node_status.ts";

class Atm {
  readonly bank = new Bank();
  readonly line = new FakeBackend(bankApp, this.bank);
  readonly clock = this.line.clock;
  readonly client: AtmClient;
  readonly interruption = new AbortController();

  constructor(commandOutcomes: CallOutcome[] = [], queryOutcomes: CallOutcome[] = []) {
    const { line: backend, clock } = this;
    Object.assign(backend, { commandOutcomes, queryOutcomes });
    let made = 0;
    const { signal } = this.interruption;
    this.client = new AtmClient({ backend, clock, signal, unique: () => `u${made += 1}` });
  }

  async type(line: string): Promise<BankOutcome | null> {
    const startMs = this.clock.monotonicMs();
    const outcome = await this.clock.settle(bankLine(this.client, line));
    assertLessOrEqual(this.clock.monotonicMs() - startMs, limits.responseMs);
    return outcome;
  }

  /** Evicts all earlier requests from the bank's request memory. */
  evictAllRequests(): void {
    for (let done = 0; done <= REQUEST_WINDOW; done += 1) this.bank.deposit("bob", 1);
  }
}

async function failureOf(atm: Atm, line: string) {
  const outcome = await atm.type(line);
  assert(outcome !== null && !outcome.ok, line);
  return outcome.failure;
}

/** Returns the response to a command line, or its failure. */
async function responseTo(atm: Atm, line: string) {
  const outcome = await atm.type(line);
  assert(outcome !== null);
  return outcome.ok ? outcome.answer : outcome.failure;
}

function codeOf(outcome: BankOutcome | null): string {
  assert(outcome !== null);
  return outcome.ok ? "ok" : outcome.failure.code;
}

Deno.test("commands and queries reach the bank and return results", async () => {
  const atm = new Atm();
  assertEquals(await responseTo(atm, "deposit alice 100"), balanceIs("alice", 10_000));
  assertEquals(await responseTo(atm, "deposit bob 1"), balanceIs("bob", 100));
  assertEquals(await responseTo(atm, "transfer alice bob 60.50"), transferred(3_950, 6_150));
  assertEquals(await responseTo(atm, "withdraw bob 1.50"), balanceIs("bob", 6_000));
  assertEquals(await responseTo(atm, "balance bob"), balanceIs("bob", 6_000));
  assertEquals(await responseTo(atm, "accounts"), accountsAre(["alice", 3_950], ["bob", 6_000]));
  const history = await atm.type("history bob");
  assert(history !== null && history.ok && history.answer.kind === "history");
  assertEquals(history.answer.entries.length, 3);
  assertEquals(await responseTo(atm, "status"), { kind: "status", status: STATUS });
  assertEquals(await responseTo(atm, "help"), { kind: "help", commands: language.help() });
  assertEquals(await atm.type(" "), null);
});

Deno.test("the bank's refusals are explained in words", async () => {
  const atm = new Atm();
  await atm.type("deposit alice 3");
  await atm.type("deposit full 90000000000000");
  const cases = [
    ["withdraw alice 5", "insufficient_funds", "Cannot withdraw 5.00 from alice: alice has 3.00"],
    ["balance bob", "no_such_account", "Cannot read the balance of bob: there is no account bob"],
    ["history bob", "no_such_account", "there is no account bob"],
    ["transfer bob alice 1", "no_such_account", "there is no account bob"],
    ["transfer alice bob 1", "no_such_account", "there is no account bob"],
    ["deposit full 0.01", "balance_limit", "a balance cannot exceed 90000000000000.00"],
    ["transfer alice full 1", "balance_limit", "full has 90000000000000.00"],
  ];
  for (const [line, code, text] of cases) {
    const failure = await failureOf(atm, line);
    assertEquals([failure.op, failure.code], [line.split(" ")[0], code]);
    assertStringIncludes(failure.message, text);
  }
});

Deno.test("invalid input never reaches the bank", async () => {
  const atm = new Atm();
  for (const line of ["deposit a -5", "deposit a/b 5", "transfer a a 5", "depose a 5", "deposit"]) {
    assert(codeOf(await atm.type(line)) !== "ok");
  }
  assertEquals(atm.line.calls, 0);
});

for (const outcome of [{ before: "not_leader" }, { before: "unavailable" }] as const) {
  Deno.test(`${outcome.before} is retried and the command is executed once`, async () => {
    const atm = new Atm([outcome, outcome, outcome]);
    assertEquals(codeOf(await atm.type("deposit alice 1")), "ok");
    assertEquals(atm.line.commands, ["t0.u1-1", "t0.u1-1", "t0.u1-1", "t0.u1-1"]);
    assertEquals(atm.bank.balance("alice"), 100);
  });
}

const UNKNOWN: CallOutcome[] = [
  { before: "connection_closed" },
  { after: "connection_closed" },
  { before: "deadline_exceeded" },
  { after: "deadline_exceeded" },
  { before: "outcome_unknown" },
  { after: "outcome_unknown" },
  { before: "cancelled" },
];
/** Backends that do not respond within the timeout. */
const HANGING: CallOutcome[] = ["hangs before", "hangs after"];

for (const outcome of UNKNOWN) {
  Deno.test(`an attempt with an unknown outcome (${JSON.stringify(outcome)}) is retried and moves money once`, async () => {
    const atm = new Atm([outcome]);
    assertEquals(await responseTo(atm, "deposit alice 1"), balanceIs("alice", 100));
    assertEquals(atm.line.commands.length, 2);
    assertEquals(atm.bank.balance("alice"), 100);
  });
}

for (const outcome of [...UNKNOWN, ...HANGING]) {
  Deno.test(`${JSON.stringify(outcome)} at every attempt gives outcome_unknown with an id that is safe to retry`, async () => {
    const atm = new Atm(always(outcome));
    const failure = await failureOf(atm, "deposit alice 1");
    assertEquals(failure.code, "outcome_unknown");
    const id = failure.requestId!;
    atm.line.commandOutcomes.length = 0;
    for (let times = 0; times < 3; times += 1) {
      assertEquals(codeOf(await atm.type(`deposit alice 1 --request-id ${id}`)), "ok");
      assertEquals(atm.bank.balance("alice"), 100);
    }
  });

  Deno.test(`unavailable after ${JSON.stringify(outcome)} stays outcome_unknown`, async () => {
    const atm = new Atm([outcome, ...always({ before: "unavailable" })]);
    assertEquals(codeOf(await atm.type("deposit alice 1")), "outcome_unknown");
  });
}

Deno.test("definite failures until the timeout give unavailable, and no money moves", async () => {
  for (const code of ["unavailable", "not_leader", "overloaded", "disk_full"] as const) {
    const atm = new Atm(always({ before: code }));
    const failure = await failureOf(atm, "deposit alice 1");
    assertEquals(failure.code, "unavailable");
    assertEquals(failure.requestId, undefined);
    assertStringIncludes(failure.message, "nothing moved; Cannot do it: told so");
    assertEquals(atm.bank.balance("alice"), null);
  }
});

Deno.test("a definite failure is reported even if the backend used its whole timeout", async () => {
  const atm = new Atm(always({ before: "unavailable", slow: true }));
  assertEquals(codeOf(await atm.type("deposit alice 1")), "unavailable");
  assertEquals(atm.line.commands.length, 1);
});

Deno.test("with a user-supplied id, a definite failure gives outcome_unknown, because an earlier call may have succeeded", async () => {
  const atm = new Atm([{ after: "cancelled" }, ...always({ before: "unavailable" })]);
  assertEquals(codeOf(await atm.type("deposit alice 1 --request-id mine")), "outcome_unknown");
  const again = await failureOf(atm, "deposit alice 1 --request-id mine");
  assertEquals([again.code, again.requestId], ["outcome_unknown", "mine"]);
  atm.line.commandOutcomes.length = 0;
  assertEquals(codeOf(await atm.type("deposit alice 1 --request-id mine")), "ok");
  assertEquals(atm.bank.balance("alice"), 100);
});

Deno.test("a non-retryable failure is reported at once", async () => {
  const certain = new Atm(always({ before: "unauthorized" }));
  assertEquals(codeOf(await certain.type("deposit alice 1")), "unavailable");
  assertEquals(certain.line.commands.length, 1);
  const unknown = new Atm(always({ before: "disk_failed" }));
  assertEquals(codeOf(await unknown.type("deposit alice 1")), "outcome_unknown");
  assertEquals(unknown.line.commands.length, 1);
});

Deno.test("a query is retried, and gives unavailable if no response ever arrives", async () => {
  for (const line of ["balance alice", "accounts", "history alice", "status"]) {
    for (const outcome of [{ before: "not_leader" }, { after: "cancelled" }] as const) {
      const mended = new Atm([], [outcome]);
      await mended.type("deposit alice 1");
      assertEquals(codeOf(await mended.type(line)), "ok");
    }
    const fates = [{ before: "not_leader" }, { after: "cancelled" }, "hangs before"] as const;
    for (const outcome of fates) {
      const broken = new Atm([], always(outcome));
      await broken.type("deposit alice 1");
      assertEquals(codeOf(await broken.type(line)), "unavailable");
    }
  }
});

Deno.test("an id reused for another command is refused, and an expired id gives outcome_unknown", async () => {
  const atm = new Atm();
  await atm.type("deposit alice 1 --request-id x");
  const other = await failureOf(atm, "deposit alice 2 --request-id x");
  assertEquals(other.code, "invalid_argument");
  assertStringIncludes(other.message, "the request id was already used for another command");
  atm.evictAllRequests();
  assertEquals(codeOf(await atm.type("deposit alice 1 --request-id t0.old")), "outcome_unknown");
  assertEquals(atm.bank.balance("alice"), 100);
});

Deno.test("if a replica lags far behind, the request count is read linearizably", async () => {
  const atm = new Atm();
  atm.line.lags = true;
  atm.evictAllRequests();
  assertEquals(codeOf(await atm.type("deposit alice 1")), "ok");
  assertEquals(atm.line.commands, ["t0.u1-1", `t${REQUEST_WINDOW + 1}.u1-2`]);
  assertEquals(atm.bank.balance("alice"), 100);
});

Deno.test("an id that expires after an attempt with an unknown outcome still gives outcome_unknown", async () => {
  const atm = new Atm([{ after: "cancelled" }]);
  atm.line.lags = true;
  const pending = bankLine(atm.client, "deposit alice 1");
  atm.evictAllRequests();
  assertEquals(codeOf(await atm.clock.settle(pending)), "outcome_unknown");
});

Deno.test("a client that has received a response handles failures like a new client", async () => {
  const fates: CallOutcome[] = [
    "ok",
    "hangs before",
    "hangs after",
    { before: "not_leader" },
    { before: "unavailable", slow: true },
    { before: "unauthorized" },
    { after: "connection_closed" },
  ];
  const outcomeOf = async (isNew: boolean, some: CallOutcome[]) => {
    const atm = new Atm([...some]);
    if (!isNew) atm.line.requests = 0;
    const code = codeOf(await atm.type("deposit alice 1"));
    return { code, commands: atm.line.commands, moved: atm.bank.machine.totals().total };
  };
  for (const first of fates) {
    for (const second of fates) {
      const both = [first, second];
      assertEquals(await outcomeOf(false, both), await outcomeOf(true, both), JSON.stringify(both));
    }
  }
});

Deno.test("an id with an outdated request count is replaced by a new one", async () => {
  const atm = new Atm();
  atm.evictAllRequests();
  atm.line.requests = 0;
  assertEquals(codeOf(await atm.type("deposit alice 1")), "ok");
  assertEquals(atm.line.commands, ["t0.u1-1", `t${REQUEST_WINDOW + 1}.u1-2`]);
});

Deno.test("every command gets its own id, which carries the current request count", async () => {
  const atm = new Atm();
  await atm.type("deposit alice 1");
  await atm.type("deposit alice 1");
  await atm.type("withdraw alice 1");
  assertEquals(atm.line.commands, ["t0.u1-1", "t1.u1-2", "t2.u1-3"]);
  assertEquals(atm.line.stale, 1, "later counts come with the answers");
  assertEquals(atm.bank.balance("alice"), 100);
});

Deno.test("accounts are listed over all pages", async () => {
  const atm = new Atm();
  const long = "x".repeat(240);
  for (let at = 0; at < 5_000; at += 1) {
    atm.bank.deposit(`${long}${String(at).padStart(5, "0")}`, 1);
  }
  const outcome = await atm.type("accounts");
  assert(outcome !== null && outcome.ok && outcome.answer.kind === "accounts");
  assertEquals(outcome.answer.items.length, 5_000);
});

Deno.test("no timer is left behind", async () => {
  const queryOutcomes: CallOutcome[] = [{ after: "cancelled" }, "hangs before"];
  const atm = new Atm([{ before: "not_leader" }, "hangs after"], queryOutcomes);
  await atm.type("deposit alice 1");
  await atm.type("balance alice");
  assertEquals(atm.clock.pendingTimers, 0);
});

Deno.test("an interrupted command reports its request id, or that nothing moved", async () => {
  const interrupt = (atm: Atm) => {
    atm.clock.after(100, () => atm.interruption.abort());
    return failureOf(atm, "deposit alice 1");
  };
  for (const isFirstCommand of [true, false]) {
    const atm = new Atm();
    if (!isFirstCommand) await atm.type("deposit alice 1");
    atm.line.commandOutcomes = ["hangs after"];
    const { code, requestId, message } = await interrupt(atm);
    assertEquals([code, typeof requestId], ["outcome_unknown", "string"]);
    assertStringIncludes(message, ": the command was interrupted");
  }
  const unsent = new Atm();
  unsent.interruption.abort();
  assertEquals([(await interrupt(unsent)).code, unsent.line.commands], ["unavailable", []]);
  assertEquals((await interrupt(new Atm(always({ before: "not_leader" })))).code, "unavailable");
});

Deno.test("a comment after a command is refused with the reason", async () => {
  const { message } = await failureOf(new Atm(), "withdraw w 1 # rent");
  assertStringIncludes(message, "a comment needs a line of its own");
});

async function serve(lines: readonly (string | TrilogError)[]): Promise<[boolean, string[]]> {
  const { client, clock } = new Atm();
  const printed: string[] = [];
  const print = (text: string | Uint8Array) => void printed.push(text as string);
  const pipe = { lines: ReadableStream.from(lines), print, layout: "json" } as const;
  return [await clock.settle(serveRepl(bankRepl(client), pipe)), printed];
}

Deno.test("piped input gives one output line per command, in order, and reports whether all succeeded", async () => {
  const [ok, printed] = await serve(["deposit alice 1", "", "balance alice", "withdraw alice 1"]);
  assertEquals(ok, true);
  assertEquals(printed, [
    '{"ok":true,"op":"deposit","account":"alice","balance":"1.00"}',
    '{"ok":true,"op":"balance","account":"alice","balance":"1.00"}',
    '{"ok":true,"op":"withdraw","account":"alice","balance":"0.00"}',
  ]);
});

Deno.test("one failed command in a pipe fails the run, and later commands still run", async () => {
  const unreadable = new TrilogError("malformed", "Cannot read line 2: it is not UTF-8");
  for (const bad of ["deposit alice -5", "nonsense", "withdraw alice 9", unreadable]) {
    const [ok, printed] = await serve(["deposit alice 1", bad, "balance alice"]);
    assertEquals(ok, false);
    assertEquals(printed.length, 3);
    assertStringIncludes(printed[1], '"ok":false');
    assertStringIncludes(printed[2], '"balance":"1.00"');
  }
});

Deno.test("an empty pipe succeeds, and quit ends the reading", async () => {
  assertEquals(await serve([]), [true, []]);
  const [ok, printed] = await serve(["quit", "deposit alice 1"]);
  assertEquals([ok, printed], [true, ['{"ok":true,"op":"quit"}']]);
});

Deno.test("commands add and remove an ATM, and a removal whose response was lost is reported as done", async () => {
  const atm = new Atm([{ after: "connection_closed" }]);
  assertEquals(await responseTo(atm, "member remove a3"), { kind: "member", state: "removed" });
  const added = await responseTo(atm, "member add a4=127.0.0.1:7004");
  assertEquals(added, { kind: "member", state: "invited" });
  assertEquals(codeOf(await atm.type("member remove a3")), "invalid_membership");
  assertEquals(await responseTo(atm, "members"), { kind: "status", status: STATUS });
  for (const words of ["", " add a4", " add a/4=h:1", " add a=h:0", " remove"]) {
    const bad = `member${words}`;
    assertEquals(codeOf(await atm.type(bad)), "unknown_command", bad);
  }
});

Deno.test("the client uses its configured timeout, whether shorter or longer than the default", async () => {
  for (const timeoutMs of [MIN_TIMEOUT_MS, 12_000]) {
    const { clock, line } = new Atm(always("hangs before"));
    const client = new AtmClient({ backend: line, clock, unique: () => "u1", timeoutMs });
    const startMs = clock.monotonicMs();
    const outcome = await clock.settle(bankLine(client, "deposit alice 1"));
    assertEquals(codeOf(outcome), "outcome_unknown");
    const tookMs = clock.monotonicMs() - startMs;
    assert(tookMs >= timeoutMs / 4 && tookMs <= timeoutMs, `${tookMs} of ${timeoutMs} ms`);
  }
});
