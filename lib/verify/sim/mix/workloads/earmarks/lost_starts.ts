/** This fault removes a queue's coordinator at the moment at which an earmarked job starts. */

import type { CoordinatorPartition } from "../../../../../coordinator/coordinator_partition.ts";
import { coordinatorPartitionOf } from "../../../../../client/connection/coordinators.ts";
import { COORDINATOR_TOPIC } from "../../../../../protocol/mod.ts";
import type { Machine } from "../../../deployment/machine.ts";
import type { MixWorld } from "../../world.ts";
import { LOST_START, QUEUE } from "./ledger.ts";

export const LOSSES = {
  kill: "is killed",
  power: "loses power",
  freeze: "is frozen",
  isolate: "is cut off from the other servers",
} as const;
export type Loss = keyof typeof LOSSES;

/** The entry that admits the job must still be on its way when the job starts. */
const APPEND_DELAY_MS = 30;
/** The fault is given up if no earmarked job starts within this time. */
const ARMED_MS = 3_000;

export class LostStarts {
  private trap: { readonly how: Loss; readonly forMs: number; readonly leader: Machine } | null =
    null;
  private isActive = false;

  constructor(private readonly world: MixWorld) {}

  /** Returns false if there is no coordinator, or if the last such fault has not ended. */
  arm(how: Loss, forMs: number): boolean {
    const leader = this.leader()?.machine;
    if (leader === undefined || this.trap !== null || this.isActive) return false;
    const trap = this.trap = { how, forMs, leader };
    this.delayAppends(leader, APPEND_DELAY_MS);
    this.world.during(LOST_START, leader.name, ARMED_MS, () => this.trap === trap && this.disarm());
    return true;
  }

  /** Must be called whenever a handler starts. */
  onStart(offset: number): void {
    const { trap, world } = this;
    const current = this.leader();
    if (trap === null || current?.machine !== trap.leader) return;
    const [owner] = current.served.machine.sharePartitionsOf(QUEUE);
    if (owner === undefined || offset < owner.table.next) return;
    const { how, forMs, leader } = trap;
    this.disarm();
    this.isActive = true;
    world.operations.add("lost_starts", 1);
    const reconnect = world.deployment.links.isolate(leader.name, this.serversBesides(leader));
    if (how === "freeze") leader.process.pause();
    else if (how !== "isolate") {
      world.scheduler.after(0, "lost start", () => world.deployment.crash(leader, how, forMs));
    }
    world.during(LOST_START, leader.name, forMs, () => {
      this.isActive = false;
      reconnect();
      if (how === "freeze") leader.process.resume();
    });
  }

  private disarm(): void {
    this.delayAppends(this.trap!.leader, 0);
    this.trap = null;
  }

  private leader(): { readonly machine: Machine; readonly served: CoordinatorPartition } | null {
    const { deployment } = this.world;
    const served = deployment.coordinatorsOf(QUEUE).find(({ replica }) => replica.isLeader);
    const machine = served &&
      deployment.brokers.find(({ broker }) =>
        broker?.servedReplica(COORDINATOR_TOPIC, coordinatorPartitionOf(QUEUE)) === served
      );
    return served && machine ? { machine, served } : null;
  }

  private serversBesides(machine: Machine): string[] {
    return this.world.members.filter((other) => other !== machine).map(({ name }) => name);
  }

  private delayAppends(leader: Machine, extraMs: number): void {
    for (const to of this.serversBesides(leader)) {
      this.world.deployment.links.clog(leader.name, to, extraMs);
    }
  }
}
