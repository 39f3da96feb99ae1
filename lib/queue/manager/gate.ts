/**
 * Checks the rights of callers before a manager acts for them. Refusals go to the audit log and to the
 * log of this manager, a few a second at most: a client that is refused all the time must not fill them.
 */

import { toTrilogError } from "../../base/errors.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { type Access, CLUSTER, nameOf } from "../access/access.ts";
import { foundedCluster } from "../metadata/brokers.ts";
import { refuseTooManyPartitions } from "../metadata/topics.ts";
import { HOMES_TOPIC } from "../protocol/work.ts";
import { noteActs, shortAct } from "../metadata/users.ts";
import type { AuditEntry, Right } from "../protocol/users.ts";
import type { Handlers } from "../protocol/calls.ts";
import type { Check, ServiceContext } from "./leadership.ts";

export interface GateOptions extends ServiceContext {
  readonly access: Access;
  /** Partitions that clients may make, of all topics together. */
  readonly maxPartitions: number;
}

/** What the services that answer clients work with. */
export interface GatedContext extends ServiceContext {
  readonly rpc: Handlers<Call>;
  readonly gate: Gate;
}

const NOTE_EVERY_MS = 1_000;
const NOTED_AT_ONCE = 16;

export class Gate {
  private denials: AuditEntry[] = [];
  private missed = 0;
  private noting = false;

  constructor(private readonly options: GateOptions) {}

  /** Asks for the right to administer the cluster. */
  readonly cluster: Check<unknown> = (_, call) => this.require(call, "admin", CLUSTER);

  /** Checks a permission without an entry in the audit log, for answers that are filtered. */
  allows(call: Call, right: Right, topic: string): boolean {
    return this.options.access.allows(call.principal, right, topic);
  }

  /** Throws `not_authorized`, `unauthorized` or `unavailable`; see `Access.authorize`. */
  require(call: Call, right: Right, topic: string): void {
    try {
      this.options.access.authorize(call.principal, right, topic);
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code !== "unavailable") {
        const { principal, from, method } = call;
        const act = `${method} (${right} ${topic})`;
        this.refused({ who: nameOf(principal), from, act, outcome: code });
      }
      throw thrown;
    }
  }

  /** Throws `too_many_partitions` where a topic's new partitions are beyond the cluster's limit. */
  requireRoom(topic: string, added: number): void {
    const { machine, maxPartitions } = this.options;
    // Before it has a name it is not known how many brokers it needs.
    foundedCluster(machine.state, `add partitions to ${topic}`);
    const { partitionCount, topics } = machine.state;
    // The cluster's own partitions are not among those that people may make.
    const own = topics.get(HOMES_TOPIC)?.partitions.length ?? 0;
    const present = { partitionCount: partitionCount - own };
    refuseTooManyPartitions(`add partitions to ${topic}`, present, added, maxPartitions);
  }

  /** Notes a refusal for lack of a right. */
  refused({ act: wholeAct, ...entry }: Omit<AuditEntry, "timeMs">): void {
    const { logger, clock } = this.options;
    const { who, from } = entry;
    if (this.denials.length < NOTED_AT_ONCE) {
      const act = shortAct(wholeAct);
      logger.warn("refused for lack of a right", { who, from, act });
      this.denials.push({ timeMs: 0, act, ...entry });
    } else this.missed += 1;
    if (this.noting) return;
    this.noting = true;
    clock.after(NOTE_EVERY_MS, () => this.flush());
  }

  private flush(): void {
    const { denials, missed } = this;
    const { leadership, logger } = this.options;
    this.denials = [];
    this.missed = 0;
    this.noting = false;
    if (missed > 0) {
      const act = `${missed} more refused requests`;
      logger.warn("refused for lack of a right", { who: "several", act });
      denials.push({ timeMs: 0, who: "several", from: "-", act, outcome: "not_authorized" });
    }
    leadership.run(noteActs, { acts: denials }).catch((thrown) => {
      logger.debug("could not note refusals", { reason: toTrilogError(thrown).message });
    });
  }
}
