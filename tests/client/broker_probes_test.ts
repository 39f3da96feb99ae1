/** These tests check what the probes of a server's long polls record in the failure detector. */

import { assertEquals } from "@std/assert";
import { TrilogError } from "../../lib/base/errors.ts";
import { BrokerProbes } from "../../lib/client/connection/broker_probes.ts";
import { FailureDetector } from "../../lib/consensus/net/failure_detector.ts";
import { leadersMethod } from "../../lib/protocol/mod.ts";
import { VirtualClock } from "../support/virtual_time.ts";

const BROKER = "b1:1";
const INTERVAL_MS = 700;
const RESPONSE = leadersMethod.answer.encode({ leaders: [] });

class World {
  readonly clock = new VirtualClock();
  readonly detector = new FailureDetector();
  readonly sent: PromiseWithResolvers<unknown>[] = [];
  readonly probes = new BrokerProbes(this.clock, {
    call: () => this.sent[this.sent.push(Promise.withResolvers()) - 1].promise,
  }, this.detector);

  /** Begins a poll and waits for its first probe. Returns the function that ends the poll. */
  async probedPoll(): Promise<() => void> {
    const end = this.probes.add(BROKER);
    await this.clock.run(INTERVAL_MS);
    this.probes.send(this.clock.monotonicMs());
    assertEquals(this.detector.hasUnansweredProbes, true);
    return end;
  }

  async hasUnansweredProbes(): Promise<boolean> {
    await this.clock.run(0);
    return this.detector.hasUnansweredProbes;
  }
}

Deno.test("a probe is unanswered until its response arrives", async () => {
  const world = new World();
  await world.probedPoll();
  world.sent[0].resolve(RESPONSE);
  assertEquals(await world.hasUnansweredProbes(), false);
});

Deno.test("a probe that times out stays unanswered", async () => {
  const world = new World();
  await world.probedPoll();
  world.sent[0].reject(new TrilogError("deadline_exceeded", "Cannot call b1:1: no answer in time"));
  assertEquals(await world.hasUnansweredProbes(), true);
});

Deno.test("the probes of a broker are forgotten when its last poll ends", async () => {
  const world = new World();
  const ends = [world.probes.add(BROKER), await world.probedPoll()];
  ends[0]();
  assertEquals(await world.hasUnansweredProbes(), true);
  ends[1]();
  assertEquals(await world.hasUnansweredProbes(), false);
});

Deno.test("the late response to the probe of an ended poll does not answer a later probe", async () => {
  const world = new World();
  const end = await world.probedPoll();
  end();
  await world.probedPoll();
  world.sent[0].resolve(RESPONSE);
  assertEquals(await world.hasUnansweredProbes(), true);
});
