/** This module turns switches through each kind of client, and judges the states that they keep. */

import { toTrilogError, TrilogError } from "../../../../../base/errors.ts";
import { finalRead } from "../../final_reads.ts";
import type { Call } from "../../history.ts";
import { RETRY_DELAY_MS } from "../../operator/commands.ts";
import { cancelDraining, judgeDrains } from "../../operator/placement.ts";
import { createTopic } from "../../operator/topics.ts";
import { HttpFailure, type HttpOptions, type Session } from "../../session.ts";
import type { RunningWorkload } from "../../workload.ts";
import type { MixWorld } from "../../world.ts";
import { namesOf, type Switch, SWITCHES, type SwitchKind, TOPIC } from "./switches.ts";

const HTTP_ATTEMPTS = 5;
/** A healthy network delivers the close of a connection within this time. */
const CLOSE_MS = 50;

export const CALLERS = ["library", "python", "curl"] as const;

export interface Settings {
  readonly kinds: readonly SwitchKind[];
  readonly callers: readonly Reversal["caller"][];
}

export interface Reversal {
  readonly what: SwitchKind;
  readonly number: number;
  /** The state after the first change. */
  readonly isOn: boolean;
  readonly caller: typeof CALLERS[number];
  /** The timeout of each HTTP attempt. */
  readonly timeoutMs: number;
}

interface SentAttempt {
  readonly call: Call;
  readonly server: string;
  readonly sentMs: number;
}

export class Reversals implements RunningWorkload {
  /** Each switch has one operator at a time, so that its changes have a known order. */
  private readonly owners = new Map<string, Session>();
  private readonly curlAttempts: SentAttempt[] = [];
  /** HTTP callers avoid the server that has last been silent, so that they finish before it wakes. */
  private silentAddress = "";

  constructor(private readonly world: MixWorld, private readonly settings: Settings) {}

  private get switches(): (readonly [Switch, string])[] {
    return this.settings.kinds.flatMap((kind) =>
      namesOf(kind).map((name) => [SWITCHES[kind], name] as const)
    );
  }

  async setUp(): Promise<void> {
    const { operator } = this.world;
    await this.probe();
    for (const [{ create }, name] of this.switches) {
      if (create) await operator.retried(() => create(operator.client, name));
    }
  }

  /** It turns no switch that is judged, because that would hide the effect of a late copy. */
  async probe(): Promise<void> {
    const { world, world: { operator } } = this;
    await createTopic(world, { name: TOPIC, partitions: 1 });
    await operator.retried(() => SWITCHES.group.turn(operator.client, TOPIC, true));
    world.operations.add("acknowledged");
  }

  async audit(): Promise<void> {
    const { world } = this;
    for (const [one, name] of this.switches) {
      const isLost = () => world.judge.accepts(world.history.excuseForState([TOPIC, name]));
      await finalRead(world, () => this.check(one, name), isLost);
    }
    this.settleAbandoned();
    judgeDrains(world);
  }

  async reverse(reversal: Reversal): Promise<Call | false> {
    const { world, owners } = this;
    const { what, number, isOn } = reversal;
    const names = what === "drain" ? world.memberBrokers.map(({ name }) => name) : namesOf(what);
    const name = names[number % names.length];
    if (owners.get(name)?.process.alive) return false;
    owners.set(name, world.operator);
    const drain = what === "drain" ? world.during("drain", name, Infinity) : null;
    if (drain === null) await this.check(SWITCHES[what], name);
    await this.turn(name, reversal);
    // Calls that meet in one instant count as concurrent.
    await world.operator.sleep(1);
    const call = await this.turn(name, { ...reversal, isOn: !isOn });
    if (drain !== null) {
      if (call.outcome !== "done") await cancelDraining(world, name);
      world.endPeriod(drain);
    }
    owners.delete(name);
    return call;
  }

  private async turn(name: string, change: Reversal): Promise<Call> {
    const { operator } = this.world;
    const { what, isOn, caller } = change;
    const kind = what !== "drain" ? "turn" : isOn ? "drain" : "undrain";
    const via = caller === "library" ? caller : "http";
    const record = (send: (call: Call) => Promise<unknown>) =>
      operator.call({ kind, subject: name, via, details: { isOn } }, send);
    if (caller === "library") {
      return await record(() => SWITCHES[what].turn(operator.client, name, isOn));
    }
    if (caller === "python") return await record(() => this.sendLikePython(name, change));
    // Nothing connects the attempts of curl, so each is a call of its own.
    for (let left = HTTP_ATTEMPTS;; await operator.sleep(RETRY_DELAY_MS)) {
      const call = await record((call) => this.sendLikeCurl(name, change, call));
      if (--left === 0 || !(call.error?.retryable || call.outcome === "unknown")) return call;
    }
  }

  private async sendLikePython(name: string, change: Reversal): Promise<void> {
    const { operator } = this.world;
    const requestId = operator.client.newRequestId();
    let mayHaveHappened = false;
    for (let left = HTTP_ATTEMPTS;; await operator.sleep(RETRY_DELAY_MS)) {
      try {
        return await this.send(name, change, { requestId, address: this.nextAddress() });
      } catch (thrown) {
        const { code, message, outcomeUnknown, retryable } = toTrilogError(thrown);
        if (code === "internal") throw thrown;
        mayHaveHappened ||= outcomeUnknown;
        if (--left > 0 && (retryable || outcomeUnknown)) continue;
        throw mayHaveHappened ? new TrilogError("outcome_unknown", message) : thrown;
      }
    }
  }

  private sendLikeCurl(name: string, change: Reversal, call: Call): Promise<void> {
    const { world } = this;
    const address = this.nextAddress();
    const server = world.deployment.brokers.find((one) => one.address === address)!.name;
    const onSend = () => void this.curlAttempts.push({ call, server, sentMs: world.nowMs });
    return this.send(name, change, { requestId: null, address, onSend });
  }

  private nextAddress(): string {
    const { addresses, random } = this.world.operator;
    const others = addresses.filter((address) => address !== this.silentAddress);
    return random.pick(others.length > 0 ? others : addresses);
  }

  private async send(
    name: string,
    { what, isOn, timeoutMs }: Reversal,
    options: HttpOptions & { readonly address: string },
  ): Promise<void> {
    const { request, unchangedCodes = [] }: Switch = SWITCHES[what];
    const [route, fields] = request(name, isOn);
    await this.world.operator.http(route, fields, { ...options, timeoutMs }).catch((thrown) => {
      if (!(thrown instanceof HttpFailure)) this.silentAddress = options.address;
      if (!unchangedCodes.includes(toTrilogError(thrown).code)) throw thrown;
    });
  }

  /**
   * A call with an unknown outcome may take effect at any time, unless its server was suspended from
   * its request until after its close. Any other fault may delay that close, or end the pause early.
   */
  private settleAbandoned(): void {
    const { history, plan, nowMs } = this.world;
    if (plan.cluster.links.loss > 0) return;
    for (const { call, server, sentMs } of this.curlAttempts) {
      const closedMs = call.endMs + CLOSE_MS;
      if (call.outcome !== "unknown" || closedMs > nowMs) continue;
      const faults = history.faultsBetween(call.startMs, closedMs).filter(({ kind, subject }) =>
        kind !== "drain" && (kind !== "pause" || subject === server)
      );
      const [pause] = faults;
      if (
        faults.length !== 1 || pause.kind !== "pause" || pause.fromMs > sentMs ||
        pause.toMs < closedMs
      ) continue;
      const isAlone = history.periodsBetween(["pause", "starve"], pause.fromMs, closedMs)
        .every((other) => other === pause || ![server, ""].includes(other.subject));
      if (isAlone) call.effectUntilMs = call.endMs;
    }
  }

  private async check({ isOn }: Switch, name: string): Promise<Call> {
    const { operator, history, judge, operations } = this.world;
    const description = { kind: "read_switch", isRead: true, subject: name };
    const read = await operator.call(description, () => isOn!(operator.client, name));
    if (read.outcome !== "done") return read;
    operations.add("reads");
    this.settleAbandoned();
    const changes = history.possibleCalls(["turn"], name);
    const last = changes.findLast(({ outcome }) => outcome === "done");
    const open = history.currentAmong(changes, read.startMs);
    const possible = [last?.details?.isOn ?? false, ...open.map(({ details }) => details!.isOn)];
    if (possible.includes(read.value)) return read;
    judge.requireExcuse(
      history.excuseForState([TOPIC, name]),
      "The last acknowledged change stays",
      () =>
        `${name} is ${read.value ? "on" : "off"} at ${read.endMs} ms, against the change at ${
          last?.endMs ?? 0
        } ms`,
    );
    return read;
  }
}
