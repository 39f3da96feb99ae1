/**
 * This module checks the permissions of callers before a manager executes their requests. Denied
 * requests are recorded in the audit log and in this manager's diagnostic log, at a limited rate,
 * so that a client that is denied continuously cannot fill either log. In an audit entry, `who` is
 * the caller, `from` is its address, and `act` describes the operation.
 */

import { toTrilogError, TrilogError } from "../base/errors.ts";
import type { Call } from "../consensus/net/rpc.ts";
import { type Access, CLUSTER, principalName } from "../protocol/access/access.ts";
import { logUnrecorded } from "../protocol/access/unrecorded_audit.ts";
import { requireClusterId } from "./metadata/brokers.ts";
import { refuseTooManyPartitions } from "./metadata/topics.ts";
import { COORDINATOR_TOPIC } from "../protocol/jobs/work.ts";
import { recordAuditEntries, truncateAuditText } from "./metadata/users.ts";
import type { AuditEntry, Permission } from "../protocol/users.ts";
import { type Handlers, requireLogin } from "../protocol/calls.ts";
import type { PermissionCheck, ServiceContext } from "./leadership.ts";

export interface PermissionGateOptions extends ServiceContext {
  readonly access: Access;
  /** The maximum number of partitions that clients may create, across all topics. */
  readonly maxPartitions: number;
  /** Whether the servers have neither a token nor the local secret. */
  readonly admitsAnyServer?: boolean | undefined;
}

/** The context of the services that answer clients. */
export interface GatedContext extends ServiceContext {
  readonly rpc: Handlers<Call>;
  readonly gate: PermissionGate;
}

export const USERS_NEED_TOKEN: string =
  "users need a token, because without one any program can join as a server and copy all data. " +
  "Make one with `trilog token create --out token`, and restart all servers with --token-file";

const FLUSH_INTERVAL_MS = 1_000;
const MAX_DENIALS_PER_FLUSH = 16;

export class PermissionGate {
  private denials: AuditEntry[] = [];
  private droppedDenials = 0;
  private isFlushScheduled = false;
  /** The sizes that topics will have once the commands in progress are applied. */
  private readonly reservations = new Set<
    { readonly topic: string; readonly partitions: number }
  >();

  constructor(private readonly options: PermissionGateOptions) {}

  get access(): Access {
    return this.options.access;
  }

  /** Requires the permission to administer the cluster. */
  readonly cluster: PermissionCheck<unknown> = (_, call) => this.require(call, "admin", CLUSTER);

  /** Checks a permission without writing to the audit log. It is used to filter responses. */
  allows(call: Call, permission: Permission, topic: string): boolean {
    return this.options.access.allows(call.principal, permission, topic);
  }

  /**
   * Throws `not_authorized`, `unauthorized` or `unavailable`; see `Access.authorize`. The login is
   * checked again, because a manager that lagged may have accepted a password that has been changed.
   */
  require(call: Call, permission: Permission, topic: string): void {
    try {
      this.options.access.authorize(call.principal, permission, topic);
    } catch (thrown) {
      const { code } = toTrilogError(thrown);
      if (code !== "unavailable") {
        this.options.marks?.reach("manager_denied_request");
        const { principal, from, method } = call;
        const action = `${method} (${permission} ${topic})`;
        this.recordDenial({ who: principalName(principal), from, act: action, outcome: code });
      }
      throw thrown;
    }
    this.admit(call);
  }

  /** Like {@link require}, for a request about the account of `user`, which that user may make. */
  requireSelfOrAdmin(call: Call, user: string): void {
    const { principal } = call;
    if (principal.kind === "user" && principal.name === user) this.admit(call);
    else this.require(call, "admin", CLUSTER);
  }

  private admit(call: Call): void {
    requireLogin(call);
    const user = this.access.userOf(call.principal);
    if (user !== null) this.options.leadership.recordCheck(call, user);
  }

  /**
   * Throws `too_many_partitions` if growing a topic to `partitions` would exceed the cluster's limit.
   * Otherwise they count against the limit until the call's command has ended, so this must be the last
   * check before that command.
   */
  reservePartitions(call: Call, topic: string, partitions: number): void {
    const { machine: { state }, maxPartitions, leadership } = this.options;
    // The number of brokers that a topic needs is unknown until the cluster is initialised.
    requireClusterId(state, `add partitions to ${topic}`);
    const countOf = (name: string) => state.topics.get(name)?.partitions.length ?? 0;
    const added = partitions - countOf(topic);
    if (added <= 0) return;
    // A repeated request asks for the same partitions, so each topic counts once.
    const reserved = new Map<string, number>();
    for (const other of this.reservations) {
      if (other.topic === topic) continue;
      const missing = other.partitions - countOf(other.topic);
      reserved.set(other.topic, Math.max(missing, reserved.get(other.topic) ?? 0));
    }
    // The coordinator partitions do not count towards the limit.
    const stored = state.partitionCount - countOf(COORDINATOR_TOPIC);
    const partitionCount = reserved.values().reduce((sum, count) => sum + count, stored);
    const action = { action: "add_partitions", subject: topic } as const;
    refuseTooManyPartitions(action, { partitionCount }, added, maxPartitions);
    const reservation = { topic, partitions };
    this.reservations.add(reservation);
    leadership.afterCommand(call, () => this.reservations.delete(reservation));
  }

  /** Throws `invalid_argument` if users would protect nothing. `action` follows "Cannot". */
  requireToken(action: string): void {
    if (!this.options.admitsAnyServer) return;
    throw new TrilogError("invalid_argument", `Cannot ${action}: ${USERS_NEED_TOKEN}`);
  }

  /** Records a request that was denied for lack of permission. */
  recordDenial({ act: fullText, ...entry }: Omit<AuditEntry, "timeMs">): void {
    const { logger, clock } = this.options;
    const { who, from } = entry;
    if (this.denials.length < MAX_DENIALS_PER_FLUSH) {
      const action = truncateAuditText(fullText);
      logger.warn("request denied for lack of permission", { who, from, act: action });
      this.denials.push({ timeMs: 0, act: action, ...entry });
    } else this.droppedDenials += 1;
    if (this.isFlushScheduled) return;
    this.isFlushScheduled = true;
    clock.after(FLUSH_INTERVAL_MS, () => this.flush());
  }

  /** Writes the denials that wait for the next flush to the server's log, since none will follow. */
  stop(): void {
    const error = new TrilogError("unavailable", "the server is stopping");
    for (const denial of this.takeDenials()) logUnrecorded(this.options.logger, denial, error);
  }

  private flush(): void {
    const { leadership, logger } = this.options;
    const denials = this.takeDenials();
    this.isFlushScheduled = false;
    if (denials.length === 0) return;
    leadership.run(recordAuditEntries, { acts: denials }).catch((thrown) => {
      this.options.marks?.reach("denials_unrecorded");
      for (const denial of denials) logUnrecorded(logger, denial, thrown);
    });
  }

  private takeDenials(): AuditEntry[] {
    const { denials, droppedDenials, options: { logger } } = this;
    this.denials = [];
    this.droppedDenials = 0;
    if (droppedDenials > 0) {
      const action = `${droppedDenials} more refused requests`;
      logger.warn("request denied for lack of permission", { who: "several", act: action });
      denials.push({
        timeMs: 0,
        who: "several",
        from: "-",
        act: action,
        outcome: "not_authorized",
      });
    }
    return denials;
  }
}
