/** These tests check the window of bytes and the timeouts with which a follower forwards commands. */

import { assert, assertEquals } from "@std/assert";
import { TrilogError } from "../../../lib/base/errors.ts";
import { limits } from "../../../lib/base/limits.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { sleep } from "../../../lib/base/time/clock.ts";
import { Forwarding } from "../../../lib/consensus/node/forwarding.ts";
import { SessionMachine } from "../../../lib/consensus/node/sessions.ts";
import { rejectsWith } from "../../support/refusals.ts";
import { VirtualClock } from "../../support/virtual_time.ts";
import { Echo, serviceOf } from "./echo.ts";

const MIB = 1024 * 1024;

Deno.test("outstanding commands never exceed 2 MiB plus one batch, and the window is used", async () => {
  for (const seed of [1, 2, 3]) {
    const [clock, random] = [new VirtualClock(), new Prng(seed)];
    const machine = new SessionMachine(Object.assign(new Echo(), { apply: () => null }));
    const outstanding = new Set<Uint8Array>();
    let [index, most] = [0, 0];
    const propose = async (command: Uint8Array) => {
      const [, ...others] = [...outstanding.add(command)].sort((a, b) => b.length - a.length);
      most = Math.max(most, others.reduce((sum, { length }) => sum + length, 0));
      await sleep(clock, random.below(40));
      outstanding.delete(command);
      const response = machine.apply(command, { index: ++index, term: 1, timeMs: index });
      if (random.chance(0.2)) throw new TrilogError("outcome_unknown", "Cannot answer: lost");
      return { response };
    };
    const service = serviceOf(clock, { propose }, { random });
    const sizes = [100, 50_000, limits.batchedCommandsBytes, 700_000, 3 * MIB];
    await clock.settle(Promise.all(Array.from({ length: 40 }, async () => {
      await sleep(clock, random.below(100));
      await service.command(new Uint8Array(random.pick(sizes)));
    })));
    // The session's own fields add a few bytes to each batch.
    assert(most > MIB && most < 2 * MIB + 4_096, `seed ${seed}: ${most} bytes beside the largest`);
  }
});

Deno.test("a command that expires behind large ones was never sent, and they free the window", async () => {
  const clock = new VirtualClock();
  const machine = new SessionMachine(Object.assign(new Echo(), { apply: () => null }));
  let index = 0;
  const propose = (command: Uint8Array) => {
    const response = machine.apply(command, { index: ++index, term: 1, timeMs: index });
    return command.length > MIB ? new Promise(() => {}) : Promise.resolve({ response });
  };
  const service = serviceOf(clock, { propose });
  const large = rejectsWith("outcome_unknown", () => service.command(new Uint8Array(2 * MIB), 900));
  await clock.run(10);
  await rejectsWith("unavailable", () => clock.settle(service.command(new Uint8Array(1), 100)));
  assertEquals(index, 2, "only the session and the large command were sent");
  await clock.settle(Promise.all([large, service.command(new Uint8Array(1), 2_000)]));
});

/** Returns a function that makes an attempt which the leader answers after `delayMs`. */
function follower() {
  const clock = new VirtualClock();
  const forwarding = new Forwarding(clock);
  const timeouts: number[] = [];
  const attempt = (delayMs: number, leader = "a") =>
    forwarding.attempt(leader, Infinity, async (timeoutMs) => {
      timeouts.push(timeoutMs);
      await sleep(clock, Math.min(delayMs, timeoutMs));
      if (delayMs <= timeoutMs) return "answered";
      throw new TrilogError("deadline_exceeded", "Cannot call: no answer in time");
    }).catch(({ code }) => code);
  return { clock, forwarding, timeouts, attempt };
}

Deno.test("the timeout doubles after an expiry, and is four times the last response's delay", async () => {
  const { clock, timeouts, attempt } = follower();
  await clock.settle(Promise.all([attempt(4_000), attempt(4_000)]));
  for (const delayMs of [4_000, 4_000, 500, 1, 1]) await clock.settle(attempt(delayMs));
  assertEquals(timeouts, [1_500, 1_500, 3_000, 6_000, 16_000, 2_000, 1_500]);
});

Deno.test("the long timeout of a burst is forgotten after a pause", async () => {
  const { clock, timeouts, attempt } = follower();
  await clock.settle(attempt(1_000));
  await clock.run(4_001);
  await clock.settle(attempt(1));
  assertEquals(timeouts, [1_500, 1_500]);
});

Deno.test("another leader ends the attempts at once, whose expiry then changes no timeout", async () => {
  const { clock, forwarding, timeouts, attempt } = follower();
  await clock.settle(attempt(1_000));
  const [kept, ended] = [attempt(1_000), attempt(Infinity)];
  forwarding.follow("a");
  assertEquals(await clock.settle(kept), "answered");
  forwarding.follow("b");
  assertEquals(await clock.settle(ended, 1), "outcome_unknown");
  for (let count = 0; count < 20; count += 1) await clock.settle(attempt(200, "b"));
  assertEquals(new Set(timeouts.slice(3)), new Set([1_500]));
});
