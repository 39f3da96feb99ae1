/** This module lets a scenario hold, drop and delay single messages, without reading them. */

import { sleep } from "../../base/time/clock.ts";
import type { Call } from "./tap.ts";
import type { World } from "./world.ts";

export type Leg = "request" | "response";
/** Decides what happens to the request or the response of a call. */
export type Gate = (call: Call, leg: Leg) => "pass" | "drop" | "hold";

interface HeldMessage {
  readonly call: Call;
  readonly leg: Leg;
  readonly resume: () => void;
}

/** A held message is lost after this time, because students are promised that every call ends. */
const MAX_HOLD_MS = 7_000;
/** A dropped call fails after one to three times this delay. */
const DROP_DELAY_MS = 50;

export const touches = ({ from, to }: Call, id: number): boolean => from === id || to === id;

export const isBetween = (call: Call, one: number, other: number): boolean =>
  touches(call, one) && touches(call, other);

export const dropping = (isDropped: (call: Call) => boolean): Gate => (call) =>
  isDropped(call) ? "drop" : "pass";

export class DirectedLinks {
  gate: Gate = () => "pass";
  /** The time that a request takes to arrive. */
  latencyMs = 0;
  /** The calls whose requests have passed the gate, oldest first. */
  readonly delivered: Call[] = [];
  private readonly held = new Set<HeldMessage>();

  constructor(private readonly world: World) {}

  /** Takes a call through the gate in both directions. `send` puts its request on the network. */
  async carry(call: Call, send: () => Promise<Uint8Array | null>): Promise<Uint8Array | null> {
    // Even without latency, this waits for the end of the event, when the call's term is known.
    await sleep(this.world.clock, this.latencyMs);
    if (!await this.crosses(call, "request")) return null;
    this.delivered.push(call);
    const response = await send();
    return response !== null && await this.crosses(call, "response") ? response : null;
  }

  get heldCalls(): Call[] {
    return [...this.held].map(({ call }) => call);
  }

  /** Lets the chosen held messages continue, in random order. */
  release(isChosen: (call: Call, leg: Leg) => boolean = () => true): void {
    const chosen = [...this.held].filter(({ call, leg }) => isChosen(call, leg));
    for (const message of this.world.random.shuffled(chosen)) {
      this.held.delete(message);
      this.world.clock.nextTurn(message.resume);
    }
  }

  /** Lets all messages pass, including the held ones. */
  open(): void {
    this.gate = () => "pass";
    this.release();
  }

  private crosses(call: Call, leg: Leg): boolean | Promise<boolean> {
    const verdict = this.gate(call, leg);
    if (verdict === "pass") return true;
    const { clock, random } = this.world;
    return new Promise((resolve) => {
      if (verdict === "drop") {
        clock.after(DROP_DELAY_MS + random.below(2 * DROP_DELAY_MS), () => resolve(false));
        return;
      }
      const message = { call, leg, resume: () => resolve(true) };
      this.held.add(message);
      clock.after(MAX_HOLD_MS, () => this.held.delete(message) && resolve(false));
    });
  }
}
