/** Users, their rights, and the audit log: served by every manager. */

import { displayText } from "../../base/bytes.ts";
import { Changes } from "../../base/changes.ts";
import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { LEAST_ITERATIONS, type UserVerifiers } from "../../consensus/net/credentials.ts";
import type { Call } from "../../consensus/net/rpc.ts";
import { MOST_ITERATIONS } from "../../consensus/net/scram.ts";
import { type Access, CLUSTER } from "../access/access.ts";
import {
  addUser,
  noteActs,
  removeUser,
  setGrant,
  setPassword,
  usersVersion,
} from "../metadata/users.ts";
import { openRestore } from "../metadata/restores.ts";
import { sortedValues } from "../metadata/state.ts";
import {
  addUserMethod,
  auditMethod,
  grantMethod,
  listUsersMethod,
  noteActMethod,
  removeUserMethod,
  setPasswordMethod,
  userDirectoryMethod,
  whoamiMethod,
} from "../protocol/users.ts";
import { serve } from "../protocol/calls.ts";
import type { GatedContext } from "./gate.ts";
import { type ManagerNode, serveCommand } from "./leadership.ts";

export interface UserServiceOptions extends GatedContext {
  /** Not ready where the port admits clients by it: it becomes so when the users are known. */
  readonly access: Access;
}

/** Pause between two attempts to hear whether the cluster has users. */
const PAUSE_MS = 100;
/** The log is searched in parts of this size. */
const PART_BYTES = 1024 * 1024;

export class UserService {
  private readonly changes: Changes;
  private stopped = false;

  constructor(private readonly options: UserServiceOptions) {
    const { machine, clock, access, leadership } = options;
    this.changes = new Changes(clock);
    access.isCurrent = () => leadership.node.status().leader !== null;
    machine.onUsers(() => {
      if (access.ready || machine.state.users.size > 0) this.take();
      this.changes.release();
    });
    const { replica } = leadership.node;
    const isKnown = machine.state.users.size > 0 || (replica !== null && !mayAddUser(replica));
    if (access.ready || isKnown) this.take();
    else void this.hearOfUsers();
    this.serveAll();
  }

  /** Answers the brokers that wait for news. */
  stop(): void {
    this.stopped = true;
    this.changes.release();
  }

  private take(): void {
    const { machine: { state }, access } = this.options;
    access.take(usersVersion(state), state.users.values());
  }

  /**
   * A manager without a log, because it is new or has lost its disk, has no users, whether or not the
   * cluster has: it would be open to every client until it has joined. The same holds for one that
   * cannot know yet whether the first user in its log is committed.
   */
  private async hearOfUsers(): Promise<void> {
    const { access, clock, leadership } = this.options;
    while (!access.ready && !this.stopped) {
      try {
        await leadership.barrier();
        this.take();
      } catch {
        await sleep(clock, PAUSE_MS);
      }
    }
  }

  private serveAll(): void {
    const { rpc, leadership, machine, gate, access } = this.options;
    serveCommand(rpc, leadership, addUserMethod, addUser, (request, call) => {
      gate.cluster(request, call);
      refuseCostlyVerifiers(request.verifiers);
    });
    serveCommand(rpc, leadership, removeUserMethod, removeUser, gate.cluster);
    serveCommand(rpc, leadership, grantMethod, setGrant, gate.cluster);
    serveCommand(rpc, leadership, setPasswordMethod, setPassword, ({ user, verifiers }, call) => {
      const { principal } = call;
      const isOwn = principal.kind === "user" && principal.name === user;
      if (!isOwn) gate.require(call, "admin", CLUSTER);
      refuseCostlyVerifiers(verifiers);
    });
    serve(rpc, listUsersMethod, async ({ consistency }, call: Call) => {
      await leadership.barrier(call, consistency);
      gate.require(call, "admin", CLUSTER);
      const users = sortedValues(machine.state.users)
        .map(({ name, grants, createdAtMs }) => ({ name, grants, createdAtMs }));
      return { users };
    });
    serve(rpc, whoamiMethod, async ({ consistency }, call: Call) => {
      await leadership.barrier(call, consistency);
      const { principal } = call;
      const user = principal.kind === "user" ? principal.name : null;
      const grants = user === null ? [] : access.grantsOf(user);
      return { kind: principal.kind, user, grants, required: access.required };
    });
    serve(rpc, auditMethod, async ({ consistency }, call: Call) => {
      await leadership.barrier(call, consistency);
      gate.require(call, "admin", CLUSTER);
      return { entries: machine.state.audit };
    });
    serve(rpc, noteActMethod, async ({ requestId: _, ...entry }) => {
      if (entry.outcome !== "done") gate.refused(entry);
      // Kafka clients may delete messages all the time. A repeat is noted twice: remembering them all
      // would leave no room for other requests.
      else await leadership.run(noteActs, { acts: [{ timeMs: 0, ...entry }] });
      return {};
    }, "peers");
    serve(rpc, userDirectoryMethod, async ({ knownVersion, maxWaitMs }, call: Call) => {
      gate.require(call, "admin", CLUSTER);
      const isNew = () => usersVersion(machine.state) > knownVersion;
      const waitMs = Math.min(maxWaitMs, call.deadlineMs / 2);
      if (!isNew() && waitMs > 0) await this.changes.wait(isNew, waitMs);
      await leadership.barrier(call);
      // It may have waited for a change, such as that of the caller's own rights.
      gate.require(call, "admin", CLUSTER);
      const version = usersVersion(machine.state);
      return { version, users: isNew() ? sortedValues(machine.state.users) : null };
    });
  }
}

/** Whether an entry that is not applied yet may add a user; one that has rotted may. */
function mayAddUser({ appliedIndex, store, repair }: NonNullable<ManagerNode["replica"]>): boolean {
  try {
    for (let next = appliedIndex + 1; next <= store.lastIndex();) {
      const entries = repair.read(next, PART_BYTES);
      if (entries === null) return true;
      // A command holds its name as it is.
      const addsUser = (text: string) =>
        text.includes(addUser.name) || text.includes(openRestore.name);
      if (entries.some(({ data }) => addsUser(displayText(data)))) return true;
      next += entries.length;
    }
    return false;
  } catch (thrown) {
    if (toTrilogError(thrown).code !== "corrupt") throw thrown;
    return true;
  }
}

/** Bytes of a salt or a key, at most: those of the longer hash. */
const MOST_BYTES = 64;

/**
 * Clients compute verifiers, and every server keeps them. It computes as many rounds as they say, at
 * a stretch, where a password comes as it is (HTTP, SASL PLAIN).
 */
export function refuseCostlyVerifiers(verifiers: UserVerifiers): void {
  for (const { salt, iterations, storedKey, serverKey } of Object.values(verifiers)) {
    const isRight = iterations >= LEAST_ITERATIONS && iterations <= MOST_ITERATIONS &&
      [salt, storedKey, serverKey].every(({ length }) => length <= MOST_BYTES);
    if (isRight) continue;
    const state = `its verifiers need ${LEAST_ITERATIONS} to ${MOST_ITERATIONS} rounds, and ` +
      `salts and keys of at most ${MOST_BYTES} bytes`;
    throw new TrilogError("invalid_argument", `Cannot set password: ${state}`);
  }
}
