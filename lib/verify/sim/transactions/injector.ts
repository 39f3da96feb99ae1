/**
 * This module injects the faults of the system `transactions`. Most of them are holds. A hold
 * delays all data in one direction of one connection, beginning with a chosen request. The injector
 * finds that request by inspecting the bytes that are written to each socket. See `faults.ts` for
 * the kinds of holds.
 */

import { displayText, viewOf } from "../../../base/bytes.ts";
import { apis } from "../../../queue/kafka/messages/mod.ts";
import {
  addParticipantsMethod,
  beginProducerMethod,
  closeTransactionsMethod,
  endTransactionMethod,
  produceMethod,
  transactionOffsetsMethod,
} from "../../../queue/protocol/mod.ts";
import type { Deployment } from "../deployment/deployment.ts";
import type { Machine } from "../deployment/machine.ts";
import { FaultInjector } from "../fault_injector.ts";
import type { FaultTarget } from "../faults.ts";
import { goodLinks } from "../links.ts";
import type { SimSocket } from "../sim_socket.ts";
import type { Hold, Step, TransactionFault } from "./faults.ts";
import type { Ledger } from "./ledger.ts";
import type { Program } from "./program.ts";

/** The request for each step, in Kafka's protocol and in trilog's own. */
const REQUESTS: Readonly<Record<Step, { readonly key: number; readonly method: string }>> = {
  add: { key: apis.AddPartitionsToTxn.key, method: addParticipantsMethod.name },
  produce: { key: apis.Produce.key, method: produceMethod.name },
  offsets: { key: apis.TxnOffsetCommit.key, method: transactionOffsetsMethod.name },
  end: { key: apis.EndTxn.key, method: endTransactionMethod.name },
  init: { key: apis.InitProducerId.key, method: beginProducerMethod.name },
};
/** The byte position of the API key in a Kafka request, which follows the length. */
const API_KEY_POSITION = 4;
/** A hold ends after this time even if the program opens no further transaction. */
const MAX_HOLD_MS = 8_000;

/** A fault that waits for its request. */
interface Trigger {
  readonly kind: string;
  readonly matches: (sender: string, bytes: Uint8Array) => boolean;
  readonly fire: (socket: SimSocket) => void;
}

export class TransactionInjector extends FaultInjector<TransactionFault, Machine> {
  private readonly triggers = new Set<Trigger>();

  constructor(
    private readonly deployment: Deployment,
    private readonly ledger: Ledger,
    private readonly programs: readonly Program[],
  ) {
    super(deployment, deployment.links);
    deployment.streams.onWritten = (socket, bytes) => this.inspect(socket, bytes);
  }

  override heal(): void {
    this.triggers.clear();
    this.deployment.links.quality = goodLinks;
    super.heal();
  }

  protected override inject(fault: TransactionFault): boolean {
    const isIneffective = fault.kind === "successor" && this.programs[fault.program].speaksKafka;
    this.ledger.isUndisturbed &&= isIneffective;
    switch (fault.kind) {
      case "hold_request":
      case "hold_forwarded":
      case "hold_decision":
      case "hold_answer":
        this.triggers.add(this.triggerOf(fault));
        return false;
      case "successor":
        return this.programs[fault.program].startSuccessor(fault.forMs);
      default:
        return this.injectShared(fault);
    }
  }

  protected override machineOf({ node }: FaultTarget): Machine {
    return this.deployment.machines[node];
  }

  protected override names(): string[] {
    return this.deployment.machines.map(({ name }) => name);
  }

  /** No fault of this system damages a disk. */
  protected override tryDamage(): boolean {
    return false;
  }

  private triggerOf(fault: TransactionFault<Extract<TransactionFault["kind"], `hold_${string}`>>) {
    const { kind } = fault;
    const program = this.programs[fault.program];
    const fire = (socket: SimSocket) =>
      fault.kind === "hold_answer" ? this.holdResponse(socket, fault) : this.hold(socket, fault);
    const matches = (sender: string, bytes: Uint8Array): boolean => {
      const isBroker = this.deployment.brokers.some(({ name }) => name === sender);
      if (fault.kind === "hold_decision") {
        return isBroker && isCallOf(bytes, closeTransactionsMethod.name);
      }
      const { key, method } = REQUESTS[fault.step];
      if (fault.kind === "hold_forwarded") return isBroker && isCallOf(bytes, method);
      if (sender !== program.name) return false;
      if (!program.speaksKafka) return isCallOf(bytes, method);
      return bytes.length >= API_KEY_POSITION + 2 &&
        viewOf(bytes).getInt16(API_KEY_POSITION) === key;
    };
    return { kind, matches, fire };
  }

  private inspect(socket: SimSocket, bytes: Uint8Array): void {
    for (const trigger of this.triggers) {
      if (!trigger.matches(socket.process.name, bytes)) continue;
      this.triggers.delete(trigger);
      this.fired.add(trigger.kind);
      this.deployment.scheduler.addTraceLine(
        `${trigger.kind} ${socket.process.name}>${socket.remote}`,
      );
      return trigger.fire(socket);
    }
  }

  private hold(socket: SimSocket, { program, transactions, delayMs }: Hold): void {
    const { scheduler } = this.deployment;
    const release = socket.hold();
    scheduler.after(MAX_HOLD_MS, "hold expires", release);
    this.ledger.afterTransactionsOpened(this.programs[program].name, transactions, () => {
      scheduler.after(delayMs, "hold ends", release);
    });
  }

  private holdResponse(socket: SimSocket, fault: TransactionFault<"hold_answer">): void {
    const { scheduler } = this.deployment;
    scheduler.after(fault.forMs, "hold ends", socket.peer.hold());
    if (!fault.hasSuccessor) return;
    scheduler.after(0, "successor", () => this.programs[fault.program].startSuccessor(0));
  }
}

/**
 * Returns whether a frame of trilog's own protocol calls `method`. The frame contains the method's
 * name as text.
 */
function isCallOf(bytes: Uint8Array, method: string): boolean {
  return displayText(bytes).includes(method);
}
