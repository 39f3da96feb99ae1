/** These tests check how a node's service batches, retries and limits commands and queries. */

import { assertEquals, assertRejects } from "@std/assert";
import { EMPTY_BYTES, utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { SessionMachine } from "../../../lib/consensus/node/sessions.ts";
import { responseOf } from "../../../lib/consensus/node/turn_batches.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { answerText } from "../multiraft/answer_text.ts";
import { Echo, serviceOf } from "./echo.ts";
import { rejectsWith } from "../../support/refusals.ts";

/**
 * Returns a leading node. `fails` may replace the response to an applied proposal with an error.
 * The proposal numbered `refused` does not reach the state machine.
 */
function leadingNode(fails: (index: number) => TrilogError | null, refused: number = 0) {
  const clock = new VirtualClock();
  const machine = new Echo();
  const sessions = new SessionMachine(machine);
  let index = 0;
  let barriers = 0;
  const readBarrier = () => Promise.resolve(barriers += 1);
  const propose = (command: Uint8Array) => {
    index += 1;
    if (index === refused) {
      return Promise.reject(new TrilogError("not_leader", "Cannot propose: so the test says"));
    }
    const response = sessions.apply(command, { index, term: 1, timeMs: index });
    const failure = fails(index);
    return failure === null ? Promise.resolve({ response }) : Promise.reject(failure);
  };
  const service = serviceOf(clock, { machine, propose, readBarrier });
  return { clock, machine, service, entries: () => index, barriers: () => barriers };
}

Deno.test("the commands of one event-loop turn make one entry, and its queries share one read index", async () => {
  const { clock, machine, service, entries, barriers } = leadingNode(() => null);
  const texts = ["a", "b", "c"];
  const commands = texts.map((text) => service.command(utf8(text), 1_000));
  assertEquals((await clock.settle(Promise.all(commands))).map(answerText), texts);
  assertEquals([machine.commands, entries()], [texts, 2], "one entry opens the session");
  await clock.settle(Promise.all(texts.map((text) => service.query(utf8(text)))));
  assertEquals(barriers(), 1);
});

Deno.test("the commands of a call may overtake each other, and their outcomes keep their order", async () => {
  // Proposal 1 opens the session. The first batch is refused once, the second is not.
  const { clock, machine, service } = leadingNode(() => null, 2);
  const texts = Array.from({ length: limits.batchedCommands + 1 }, (_, at) => `c${at}`);
  const outcomes = await clock.settle(service.commands(texts.map(utf8), 1_000));
  assertEquals(outcomes.map((outcome) => answerText(responseOf([outcome]))), texts);
  assertEquals(machine.commands, [texts.at(-1), ...texts.slice(0, -1)]);
});

const lost = () => new TrilogError("outcome_unknown", "Cannot answer: lost");
const noLeader = () => new TrilogError("unavailable", "Cannot reach the leader: none is known");

Deno.test("a command whose outcome is unknown at its deadline is not run under another session", async () => {
  let healed = false;
  // Entry 1 opens the session. Every later response is lost until the deadline.
  const { clock, machine, service } = leadingNode((index) => index === 1 || healed ? null : lost());
  const command = service.command(utf8("pay"), 1_000);
  clock.after(1_000, () => healed = true);
  const { code } = await assertRejects(() => clock.settle(command), TrilogError);
  healed = true;
  assertEquals([code, machine.commands], ["outcome_unknown", ["pay"]]);
  assertEquals(answerText(await clock.settle(service.command(utf8("next"), 1_000))), "next");
  assertEquals(machine.commands, ["pay", "next"]);
});

Deno.test("a command with time left opens a session after one with an earlier deadline failed to", async () => {
  let isReachable = false;
  const { clock, service } = leadingNode(() => isReachable ? null : noLeader());
  const hurried = service.command(utf8("a"), 300);
  hurried.catch(() => {});
  const patient = service.command(utf8("b"), 3_000);
  clock.after(1_000, () => isReachable = true);
  assertEquals(answerText(await clock.settle(patient)), "b");
  await assertRejects(() => hurried, TrilogError, "Cannot reach");
});

Deno.test("a command that may have happened once is never reported as certainly not done", async () => {
  // The first attempt loses its response, and the others find no leader.
  const { clock, machine, service } = leadingNode((index) =>
    index === 1 ? null : index === 2 ? lost() : noLeader()
  );
  const command = service.command(utf8("pay"), 1_000);
  const { code } = await assertRejects(() => clock.settle(command), TrilogError);
  assertEquals([code, machine.commands], ["outcome_unknown", ["pay"]]);
});

Deno.test("attack: a command that does not fit into a frame to a follower crashes the leader", async () => {
  const { clock, service, entries } = leadingNode(() => null);
  const command = service.command(new Uint8Array(limits.peerFrameBytes), 1_000);
  const { code } = await assertRejects(() => clock.settle(command), TrilogError);
  const proposal = service.servePropose([new Uint8Array(limits.peerFrameBytes - 100)]);
  await assertRejects(() => proposal, TrilogError, "Cannot replicate command");
  assertEquals([code, entries()], ["frame_too_large", 1], "one entry opens the session");
});

Deno.test("attack: requests to a node without a cluster fill its memory while they wait", async () => {
  const clock = new VirtualClock();
  const service = serviceOf(clock, null);
  const request = new Uint8Array(1024 * 1024);
  const commands = Array.from({ length: 100 }, () => service.command(request, 1_000));
  const questions = Array.from({ length: 100 }, () => service.query(request, false, 1_000));
  for (const requests of [commands, questions]) {
    const ended = await clock.settle(Promise.allSettled(requests));
    const codes = ended.map((end) => end.status === "rejected" ? end.reason.code : null);
    const taken = codes.indexOf("overloaded");
    assertEquals([taken > 60, taken < 70], [true, true], `${taken} were taken`);
  }
  // Memory is available again.
  await rejectsWith("unavailable", () => clock.settle(service.query(request)));
});

Deno.test("commands that wait for a quorum do not block queries", async () => {
  const { clock, service } = leadingNode(noLeader);
  const command = new Uint8Array(1024 * 1024);
  const commands = Array.from({ length: 100 }, () => service.command(command, 1_000));
  const ended = Promise.allSettled(commands);
  assertEquals(await clock.settle(service.query(EMPTY_BYTES, true)), EMPTY_BYTES);
  await clock.settle(ended);
});

Deno.test("queries that take several event-loop turns are answered under a lease during writes", async () => {
  /** A clock on which each query takes 4 ms. */
  class BusyClock extends VirtualClock {
    busyMs = 0;
    override monotonicMs(): number {
      return super.monotonicMs() + this.busyMs;
    }
  }
  const clock = new BusyClock();
  let isBehind = false;
  const query = () => {
    clock.busyMs += 4;
    // An entry is committed meanwhile, and applied a little later.
    isBehind = true;
    clock.after(1, () => isBehind = false);
    return EMPTY_BYTES;
  };
  const replica = {
    get mayReadLocally() {
      return !isBehind;
    },
    machine: { query },
  };
  const service = serviceOf(clock, replica, { reads: "lease" });
  const questions = Array.from({ length: 20 }, () => EMPTY_BYTES);
  assertEquals(await clock.settle(service.queries(questions, false, 1_000)), questions);
});

Deno.test("a command is not repeated after a stall has outlasted its deadline", async () => {
  const { clock, machine, service, entries } = leadingNode(() => null, 2);
  const monotonicMs = clock.monotonicMs.bind(clock);
  // The stall begins during the backoff that follows the refused proposal.
  let refusedAtMs = Infinity;
  clock.monotonicMs = () => {
    if (entries() === 2) refusedAtMs = Math.min(refusedAtMs, monotonicMs());
    return monotonicMs() + (monotonicMs() > refusedAtMs ? 5_000 : 0);
  };
  await rejectsWith("unavailable", () => clock.settle(service.command(utf8("a"), 1_000)));
  assertEquals(machine.commands, []);
});
