/** These tests check that the ledgers of transactions and of messages detect each violation. */

import { assertEquals, assertStringIncludes } from "@std/assert";
import { utf8 } from "../../../../lib/base/encoding/bytes.ts";
import { History } from "../../../../lib/verify/sim/mix/history.ts";
import { Judge } from "../../../../lib/verify/sim/mix/judge.ts";
import { MessageLedger } from "../../../../lib/verify/sim/mix/messages.ts";
import { TransactionLedger } from "../../../../lib/verify/sim/mix/workloads/streams/transactions/ledger.ts";
import { Counts } from "../../../../lib/verify/sim/counts.ts";

class Run {
  readonly history = new History();
  readonly judge = new Judge();
  readonly operations = new Counts();
  readonly messages: MessageLedger;
  readonly ledger: TransactionLedger;
  readonly clocks = { dateAt: (atMs: number) => atMs };
  nowMs = 0;

  constructor(cleanup = {}) {
    this.messages = new MessageLedger(this, [{ name: "output", partitions: 1, ...cleanup }]);
    this.ledger = new TransactionLedger(this, false);
  }

  /** Records a transaction of two messages, and returns them. */
  record(outcome, progress = null) {
    const transaction = this.ledger.begin("p", 0, progress);
    transaction.outcome = outcome;
    return [this.ledger.newMessage(transaction, 0), this.ledger.newMessage(transaction, 0)];
  }

  /** Records one acknowledged message for each key, at the offsets from 0 on. */
  send(...keys: string[]) {
    return keys.map((key, offset) => {
      const call = { startMs: this.nowMs, effectUntilMs: this.nowMs, outcome: "done" };
      const message = this.messages.create("output", call, { key });
      return Object.assign(message, { address: { partition: 0, offset } });
    });
  }

  /** Audits a log that has these messages, each at its address or else at its position. */
  audit(log, startOffset = 0): void {
    const messages = new Map(log.map((one, at) => [one.address?.offset ?? at, one]));
    for (const [offset, { body }] of messages) this.ledger.recordRead(0, offset, utf8(body));
    this.ledger.audit();
    this.messages.auditTopic("output", this.messages.sentTo("output"), [{
      startOffset,
      values: messages,
    }]);
  }
}

function range(from: number, offset: number) {
  return { offsetKey: "group/0", from, offset };
}

Deno.test("a transaction with an unknown outcome may be completely visible or completely absent", () => {
  const run = new Run();
  run.record("unknown", range(0, 1));
  run.record("aborted", range(0, 3));
  const output = [run.record("unknown", range(0, 2)), run.record("committed", range(2, 3))];
  for (const offset of [2, 2, 3]) run.ledger.recordOffset("group/0", offset);
  run.audit(output.flat());
  assertEquals(run.judge.failure, null);
});

const FAILURES: Readonly<Record<string, (run: Run) => void>> = {
  "its transaction p-0 is aborted": (run) => run.audit(run.record("aborted")),
  "its transaction p-0 is open": (run) => run.audit(run.record("open")),
  "m1 is stored in output at no offset": (run) => run.audit(run.record("unknown").slice(1)),
  "An acknowledged message is durable": (run) => run.audit(run.record("committed").slice(2)),
  "A message is stored once": (run) => run.audit(Array(2).fill(run.record("committed")).flat()),
  "Readers receive only committed messages"({ ledger }) {
    const transaction = ledger.begin("p", 0, null);
    transaction.outcome = "unknown";
    ledger.recordRead(0, 0, utf8(ledger.newMessage(transaction, 0).body));
    ledger.recordAborted(transaction);
  },
  "which no transaction committed"(run) {
    run.record("aborted", range(0, 1));
    run.ledger.recordOffset("group/0", 1);
  },
  "fell from 2 to 1"(run) {
    for (const from of [0, 1]) run.record("committed", range(from, from + 1));
    for (const offset of [2, 1]) run.ledger.recordOffset("group/0", offset);
  },
  "processed up to 2, and then from 1 on"(run) {
    run.audit([range(0, 2), range(1, 3)].flatMap((one) => run.record("committed", one)));
  },
  "but transactions committed 2": (run) => run.audit(run.record("committed", range(0, 2))),
};

for (const [text, provoke] of Object.entries(FAILURES)) {
  Deno.test(`the ledger reports: ${text}`, () => {
    const run = new Run();
    provoke(run);
    assertStringIncludes(String(run.judge.failure), text);
  });
}

Deno.test("the ledger lets a cleanup policy delete only what the manual allows", () => {
  const isAccepted = (cleanup, kept: number[], startOffset: number, ageMs = 0) => {
    const run = new Run(cleanup);
    const sent = run.send("a", "b", "a");
    run.nowMs = ageMs;
    run.audit(kept.map((offset) => sent[offset]), startOffset);
    return run.judge.failure === null;
  };
  assertEquals(isAccepted({ compact: true }, [1, 2], 0), true);
  assertEquals(isAccepted({ compact: true }, [0, 1], 0), false);
  assertEquals(isAccepted({ retentionBytes: 1 }, [2], 2), true);
  assertEquals(isAccepted({ retentionBytes: 1 }, [0, 2], 0), false);
  assertEquals(isAccepted({ retentionMs: 60_000 }, [], 3, 61_000), true);
  assertEquals(isAccepted({ retentionMs: 60_000 }, [], 3, 50_000), false);
});
