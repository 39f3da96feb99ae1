/** These tests give `simulate` correct machines, and wrong ones that it must tell apart. */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { simulate, SimulationError } from "../../../lib/verify/machines/mod.ts";
import { Bank, bankWith, BankWithFee, BankWithRetroactiveFee } from "./machines.ts";

const command = (random) => ({
  account: random.pick(["ann", "bob", "7", "3"]),
  cents: random.between(-50, 60),
});
const previous = () => new Bank();
/** Returns a factory of banks whose results pass through `change`. */
const changing = (change, others = {}) =>
  bankWith({
    apply(...given) {
      return change(Bank.prototype.apply.apply(this, given), this, ...given);
    },
    ...others,
  });
let sharedCount = 0;

const WRONG = {
  "reads the clock": [
    "not_deterministic",
    changing((result) => [result, new Date().getUTCFullYear()]),
  ],
  "rarely draws a random number": [
    "not_deterministic",
    changing((result, _, { cents }) => cents > 50 ? Math.random() : result),
  ],
  "makes UUIDs": ["not_deterministic", changing(() => crypto.randomUUID())],
  "counts in a variable of its module": ["not_deterministic", changing(() => sharedCount += 1)],
  "stores the time without returning it": [
    "not_deterministic",
    changing((_, bank) => void bank.balances.set("at", Date.now())),
  ],
  "forgets a counter": [
    "incomplete_snapshot",
    bankWith({
      snapshot() {
        return [0, ...this.balances];
      },
    }),
  ],
  "forgets a field that only reads use": [
    "incomplete_snapshot",
    changing((_, bank, { cents }) => void (bank.largest = Math.max(bank.largest ?? 0, cents))),
    { view: (bank) => bank.largest },
  ],
  "loses the order of its keys": [
    "incomplete_snapshot",
    changing((_, bank) => [...bank.balances.keys()], {
      snapshot() {
        return [this.receipts, ...[...this.balances].sort()];
      },
    }),
  ],
  "nests a Map in an item": [
    "incomplete_snapshot",
    bankWith({
      snapshot() {
        return [{ all: this.balances }];
      },
    }),
  ],
  "takes the items for an array": [
    "incomplete_snapshot",
    bankWith({
      restore(items) {
        this.receipts = items[0];
      },
    }),
  ],
  "freezes nothing": [
    "changing_freeze",
    bankWith({
      *freeze() {
        yield this.receipts;
        yield* this.balances;
      },
    }),
  ],
  "throws its refusals": [
    "throws",
    changing((result) => {
      if (result.refused) throw new Error("too little money");
    }),
  ],
  "returns a Date": ["throws", changing((_, __, ___, { timeMs }) => new Date(timeMs))],
  "changes a rule without a version": [
    "differs_from_previous",
    () => new BankWithRetroactiveFee(),
    { previous },
  ],
  "changes its snapshot without a version": [
    "differs_from_previous",
    bankWith({
      snapshot() {
        return [[this.receipts, [...this.balances]]];
      },
      restore([[receipts, balances]]) {
        [this.receipts, this.balances] = [receipts, new Map(balances)];
      },
    }),
    { previous },
  ],
};

for (const [mistake, [code, factory, options]] of Object.entries(WRONG)) {
  Deno.test(`simulate names the command and the seed at which a machine ${mistake}`, async () => {
    for (let seed = 1; seed <= 5; seed += 1) {
      const run = () =>
        assertRejects(() => simulate(factory, { seed, command, ...options }), SimulationError);
      const error = await run();
      assertEquals(error.code, code, error.message);
      assertStringIncludes(
        error.message,
        `at command ${error.command.sequence}, ${error.command.text}, with seed ${seed}`,
      );
      assertEquals((await run()).command, error.command);
    }
  });
}

Deno.test("simulate accepts correct machines, disposes of all, and restores the globals", async () => {
  const globals = [Date, Math.random];
  let open = 0;
  const reordering = bankWith({
    freeze() {
      return [this.receipts, ...[...this.balances].reverse()];
    },
    checksum() {
      return this.receipts;
    },
    dispose: () => open -= 1,
  });
  const reports = [
    await simulate(() => (open += 1, reordering()), { command, view: (bank) => bank.balances }),
    await simulate(() => new BankWithFee(), { seed: 2, command, previous }),
  ];
  assert(
    reports.every(({ commands, faults }) => commands > 20 && faults > 3),
    JSON.stringify(reports),
  );
  assertEquals([open, Date, Math.random], [0, ...globals]);
});

Deno.test("the simulated cluster finds a mistake that the comparisons stop short of", async () => {
  const [, factory] = WRONG["forgets a counter"];
  const error = await assertRejects(
    () => simulate(factory, { command, commands: 1 }),
    SimulationError,
  );
  assertEquals(error.code, "cluster_failed");
});
