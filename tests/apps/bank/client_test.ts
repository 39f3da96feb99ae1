import { assert, assertEquals, assertLessOrEqual, assertStringIncludes } from "@std/assert";
import { always, type Fate, Line } from "../line.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { bankApp } from "../../../lib/apps/bank/application.ts";
import {
  AtmClient,
  type BankOutcome,
  bankRepl,
  language,
  SHORTEST_TIMEOUT_MS,
} from "../../../lib/apps/bank/client.ts";
import { REQUEST_WINDOW } from "../../../lib/apps/replicated_app/request_memory.ts";
import { serveRepl } from "../../../lib/tools/cli/repl.ts";
import { accountsAre, balanceIs, Bank, bankLine, transferred } from "./bank.ts";
import { STATUS } from "../../consensus/node/node_status.ts";

class Atm {
  readonly bank = new Bank();
  readonly line = new Line(bankApp, this.bank);
  readonly clock = this.line.clock;
  readonly client: AtmClient;

  constructor(commandFates: Fate[] = [], queryFates: Fate[] = []) {
    const { line: backend, clock } = this;
    Object.assign(backend, { commandFates, queryFates });
    let made = 0;
    this.client = new AtmClient({ backend, clock, unique: () => `u${made += 1}` });
  }

  async type(line: string): Promise<BankOutcome | null> {
    const startMs = this.clock.monotonicMs();
    const outcome = await this.clock.settle(bankLine(this.client, line));
    assertLessOrEqual(this.clock.monotonicMs() - startMs, limits.answerMs);
    return outcome;
  }

  /** Pushes all requests so far out of the bank's memory. */
  passWindow(): void {
    for (let done = 0; done <= REQUEST_WINDOW; done += 1) this.bank.deposit("bob", 1);
  }
}

async function failureOf(atm: Atm, line: string) {
  const outcome = await atm.type(line);
  assert(outcome !== null && !outcome.ok, line);
  return outcome.failure;
}

/** The answer to a line, or why it failed. */
async function answerTo(atm: Atm, line: string) {
  const outcome = await atm.type(line);
  assert(outcome !== null);
  return outcome.ok ? outcome.answer : outcome.failure;
}

function codeOf(outcome: BankOutcome | null): string {
  assert(outcome !== null);
  return outcome.ok ? "ok" : outcome.failure.code;
}

Deno.test("commands and questions reach the bank and return as results", async () => {
  const atm = new Atm();
  assertEquals(await answerTo(atm, "deposit alice 100"), balanceIs("alice", 10_000));
  assertEquals(await answerTo(atm, "deposit bob 1"), balanceIs("bob", 100));
  assertEquals(await answerTo(atm, "transfer alice bob 60.50"), transferred(3_950, 6_150));
  assertEquals(await answerTo(atm, "withdraw bob 1.50"), balanceIs("bob", 6_000));
  assertEquals(await answerTo(atm, "balance bob"), balanceIs("bob", 6_000));
  assertEquals(await answerTo(atm, "accounts"), accountsAre(["alice", 3_950], ["bob", 6_000]));
  const history = await atm.type("history bob");
  assert(history !== null && history.ok && history.answer.kind === "history");
  assertEquals(history.answer.entries.length, 3);
  assertEquals(await answerTo(atm, "status"), { kind: "status", status: STATUS });
  assertEquals(await answerTo(atm, "help"), { kind: "help", commands: language.help() });
  assertEquals(await atm.type(" "), null);
});

Deno.test("refusals of the bank say why in words", async () => {
  const atm = new Atm();
  await atm.type("deposit alice 3");
  await atm.type("deposit full 90000000000000");
  const cases = [
    ["withdraw alice 5", "insufficient_funds", "Cannot withdraw 5.00 from alice: alice has 3.00"],
    ["balance bob", "no_such_account", "Cannot read the balance of bob: there is no account bob"],
    ["history bob", "no_such_account", "there is no account bob"],
    ["transfer bob alice 1", "no_such_account", "there is no account bob"],
    ["transfer alice bob 1", "no_such_account", "there is no account bob"],
    ["deposit full 0.01", "balance_limit", "no balance goes above 90000000000000.00"],
    ["transfer alice full 1", "balance_limit", "full has 90000000000000.00"],
  ];
  for (const [line, code, text] of cases) {
    const failure = await failureOf(atm, line);
    assertEquals([failure.op, failure.code], [line.split(" ")[0], code]);
    assertStringIncludes(failure.message, text);
  }
});

Deno.test("nonsense never reaches the bank", async () => {
  const atm = new Atm();
  for (const line of ["deposit a -5", "deposit a/b 5", "transfer a a 5", "depose a 5", "deposit"]) {
    assert(codeOf(await atm.type(line)) !== "ok");
  }
  assertEquals(atm.line.calls, 0);
});

for (const fate of [{ before: "not_leader" }, { before: "unavailable" }] as const) {
  Deno.test(`${fate.before} is tried again and then done once`, async () => {
    const atm = new Atm([fate, fate, fate]);
    assertEquals(codeOf(await atm.type("deposit alice 1")), "ok");
    assertEquals(atm.line.commands, ["t0.u1-1", "t0.u1-1", "t0.u1-1", "t0.u1-1"]);
    assertEquals(atm.bank.balance("alice"), 100);
  });
}

const UNKNOWN: Fate[] = [
  { before: "connection_closed" },
  { after: "connection_closed" },
  { before: "deadline_exceeded" },
  { after: "deadline_exceeded" },
  { before: "outcome_unknown" },
  { after: "outcome_unknown" },
  { before: "cancelled" },
];
/** Backends that break their promise to answer in time. */
const SILENT: Fate[] = ["hangs before", "hangs after"];

for (const fate of UNKNOWN) {
  Deno.test(`a try of unknown outcome (${JSON.stringify(fate)}) is repeated and moves money once`, async () => {
    const atm = new Atm([fate]);
    assertEquals(await answerTo(atm, "deposit alice 1"), balanceIs("alice", 100));
    assertEquals(atm.line.commands.length, 2);
    assertEquals(atm.bank.balance("alice"), 100);
  });
}

for (const fate of [...UNKNOWN, ...SILENT]) {
  Deno.test(`${JSON.stringify(fate)} at every try is outcome_unknown with an id that repeats safely`, async () => {
    const atm = new Atm(always(fate));
    const failure = await failureOf(atm, "deposit alice 1");
    assertEquals(failure.code, "outcome_unknown");
    const id = failure.requestId!;
    atm.line.commandFates.length = 0;
    for (let times = 0; times < 3; times += 1) {
      assertEquals(codeOf(await atm.type(`deposit alice 1 --request-id ${id}`)), "ok");
      assertEquals(atm.bank.balance("alice"), 100);
    }
  });

  Deno.test(`unavailable after ${JSON.stringify(fate)} stays outcome_unknown`, async () => {
    const atm = new Atm([fate, ...always({ before: "unavailable" })]);
    assertEquals(codeOf(await atm.type("deposit alice 1")), "outcome_unknown");
  });
}

Deno.test("certain failures until the time is up are unavailable, and nothing moved", async () => {
  for (const code of ["unavailable", "not_leader", "overloaded", "disk_full"] as const) {
    const atm = new Atm(always({ before: code }));
    const failure = await failureOf(atm, "deposit alice 1");
    assertEquals(failure.code, "unavailable");
    assertEquals(failure.requestId, undefined);
    assertStringIncludes(failure.message, "nothing moved; Cannot do it: told so");
    assertEquals(atm.bank.balance("alice"), null);
  }
});

Deno.test("a certain failure counts also when the backend took all its time", async () => {
  const atm = new Atm(always({ before: "unavailable", slow: true }));
  assertEquals(codeOf(await atm.type("deposit alice 1")), "unavailable");
  assertEquals(atm.line.commands.length, 1);
});

Deno.test("under an id of the user's own a certain failure is outcome_unknown: an earlier call may have moved it", async () => {
  const atm = new Atm([{ after: "cancelled" }, ...always({ before: "unavailable" })]);
  assertEquals(codeOf(await atm.type("deposit alice 1 --request-id mine")), "outcome_unknown");
  const again = await failureOf(atm, "deposit alice 1 --request-id mine");
  assertEquals([again.code, again.requestId], ["outcome_unknown", "mine"]);
  atm.line.commandFates.length = 0;
  assertEquals(codeOf(await atm.type("deposit alice 1 --request-id mine")), "ok");
  assertEquals(atm.bank.balance("alice"), 100);
});

Deno.test("a failure that no repeat mends ends at once", async () => {
  const certain = new Atm(always({ before: "unauthorized" }));
  assertEquals(codeOf(await certain.type("deposit alice 1")), "unavailable");
  assertEquals(certain.line.commands.length, 1);
  const unknown = new Atm(always({ before: "disk_failed" }));
  assertEquals(codeOf(await unknown.type("deposit alice 1")), "outcome_unknown");
  assertEquals(unknown.line.commands.length, 1);
});

Deno.test("a question is asked again, and is unavailable when no answer ever comes", async () => {
  for (const line of ["balance alice", "accounts", "history alice", "status"]) {
    for (const fate of [{ before: "not_leader" }, { after: "cancelled" }] as const) {
      const mended = new Atm([], [fate]);
      await mended.type("deposit alice 1");
      assertEquals(codeOf(await mended.type(line)), "ok");
    }
    const fates = [{ before: "not_leader" }, { after: "cancelled" }, "hangs before"] as const;
    for (const fate of fates) {
      const broken = new Atm([], always(fate));
      await broken.type("deposit alice 1");
      assertEquals(codeOf(await broken.type(line)), "unavailable");
    }
  }
});

Deno.test("an id reused for another command is refused, and a forgotten one is outcome_unknown", async () => {
  const atm = new Atm();
  await atm.type("deposit alice 1 --request-id x");
  const other = await failureOf(atm, "deposit alice 2 --request-id x");
  assertEquals(other.code, "invalid_argument");
  assertStringIncludes(other.message, "its request id was used for another command");
  atm.passWindow();
  assertEquals(codeOf(await atm.type("deposit alice 1 --request-id t0.old")), "outcome_unknown");
  assertEquals(atm.bank.balance("alice"), 100);
});

Deno.test("at a replica that lags far behind, the bank itself is asked for the count", async () => {
  const atm = new Atm();
  atm.line.lags = true;
  atm.passWindow();
  assertEquals(codeOf(await atm.type("deposit alice 1")), "ok");
  assertEquals(atm.line.commands, ["t0.u1-1", `t${REQUEST_WINDOW + 1}.u1-2`]);
  assertEquals(atm.bank.balance("alice"), 100);
});

Deno.test("an id refused as forgotten after a try of unknown outcome stays outcome_unknown", async () => {
  const atm = new Atm([{ after: "cancelled" }]);
  atm.line.lags = true;
  const pending = bankLine(atm.client, "deposit alice 1");
  atm.passWindow();
  assertEquals(codeOf(await atm.clock.settle(pending)), "outcome_unknown");
});

Deno.test("a client that has had an answer meets failures exactly as a new one", async () => {
  const fates: Fate[] = [
    "ok",
    "hangs before",
    "hangs after",
    { before: "not_leader" },
    { before: "unavailable", slow: true },
    { before: "unauthorized" },
    { after: "connection_closed" },
  ];
  const outcomeOf = async (isNew: boolean, some: Fate[]) => {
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

Deno.test("an id with an old count from the last answer is replaced by a new one", async () => {
  const atm = new Atm();
  atm.passWindow();
  atm.line.requests = 0;
  assertEquals(codeOf(await atm.type("deposit alice 1")), "ok");
  assertEquals(atm.line.commands, ["t0.u1-1", `t${REQUEST_WINDOW + 1}.u1-2`]);
});

Deno.test("every command gets an id of its own that carries the count of requests so far", async () => {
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
  const queryFates: Fate[] = [{ after: "cancelled" }, "hangs before"];
  const atm = new Atm([{ before: "not_leader" }, "hangs after"], queryFates);
  await atm.type("deposit alice 1");
  await atm.type("balance alice");
  assertEquals(atm.clock.pendingTimers, 0);
});

async function serve(lines: readonly (string | TrilogError)[]): Promise<[boolean, string[]]> {
  const { client, clock } = new Atm();
  const printed: string[] = [];
  const print = (text: string | Uint8Array) => void printed.push(text as string);
  const pipe = { lines: ReadableStream.from(lines), print, layout: "json" } as const;
  return [await clock.settle(serveRepl(bankRepl(client), pipe)), printed];
}

Deno.test("a pipe gets one line per command, in order, and whether all succeeded", async () => {
  const [ok, printed] = await serve(["deposit alice 1", "", "balance alice", "withdraw alice 1"]);
  assertEquals(ok, true);
  assertEquals(printed, [
    '{"ok":true,"op":"deposit","account":"alice","balance":"1.00"}',
    '{"ok":true,"op":"balance","account":"alice","balance":"1.00"}',
    '{"ok":true,"op":"withdraw","account":"alice","balance":"0.00"}',
  ]);
});

Deno.test("one failed command in a pipe fails the whole, and the commands after it still run", async () => {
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

Deno.test("an ATM is added and removed by a command; a removal whose answer was lost is reported as done", async () => {
  const atm = new Atm([{ after: "connection_closed" }]);
  assertEquals(await answerTo(atm, "member remove a3"), { kind: "member", state: "removed" });
  const added = await answerTo(atm, "member add a4=127.0.0.1:7004");
  assertEquals(added, { kind: "member", state: "invited" });
  assertEquals(codeOf(await atm.type("member remove a3")), "invalid_membership");
  assertEquals(await answerTo(atm, "members"), { kind: "status", status: STATUS });
  for (const words of ["", " add a4", " add a/4=h:1", " add a=h:0", " remove"]) {
    const bad = `member${words}`;
    assertEquals(codeOf(await atm.type(bad)), "unknown_command", bad);
  }
});

Deno.test("the time for an answer is what the client was given, shorter or longer", async () => {
  for (const timeoutMs of [SHORTEST_TIMEOUT_MS, 12_000]) {
    const { clock, line } = new Atm(always("hangs before"));
    const client = new AtmClient({ backend: line, clock, unique: () => "u1", timeoutMs });
    const startMs = clock.monotonicMs();
    const outcome = await clock.settle(bankLine(client, "deposit alice 1"));
    assertEquals(codeOf(outcome), "outcome_unknown");
    const tookMs = clock.monotonicMs() - startMs;
    assert(tookMs >= timeoutMs / 4 && tookMs <= timeoutMs, `${tookMs} of ${timeoutMs} ms`);
  }
});
