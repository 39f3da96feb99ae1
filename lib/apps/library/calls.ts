/** This module implements the calls that a user makes on a node. */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { inWords, TrilogError } from "../../base/errors.ts";
import { metric } from "../../base/metric_catalog.ts";
import { prometheusText } from "../../base/metrics.ts";
import { sentence } from "../../base/text/sentence.ts";
import { PROGRAM_WORDING } from "./wording.ts";
import { processMetricFamilies } from "../../consensus/multiraft/health/process_metrics.ts";
import { Attempts, MIN_CALL_MS } from "../../consensus/node/attempts.ts";
import { LocalBackend } from "../../consensus/node/backends.ts";
import { changeMember } from "../../consensus/node/member_commands.ts";
import type { MemberState } from "../../consensus/node/protocol.ts";
import type { Response } from "./adapter.ts";
import { takeSnapshot, writeBackup } from "./backup.ts";
import { encodeCommand } from "./commands.ts";
import { withFullDisks } from "./full_disks.ts";
import { withFailedHandshake } from "./handshakes.ts";
import type { Machine, ResultOf } from "./machine.ts";
import type { Member } from "./member.ts";
import { idOf, requireAddress, requireName, timeoutOf } from "./options.ts";
import { reachabilityFamily } from "./reachability.ts";
import { statusOf } from "./status.ts";
import type { WithBackupFile } from "./system_backups.ts";
import { transferLeadership } from "./transfer.ts";
import type { CallOptions, ProposeOptions, RaftNode, ReadOptions } from "./types.ts";
import { upgradeCluster } from "./upgrade.ts";
import { reasonOf } from "./user_machine.ts";
import { commandToText, fromText, isThenable } from "./values.ts";

/** How long a member waits to apply a failed command itself, in order to learn what was thrown. */
const CAUSE_TIMEOUT_MS = 1_000;

export function callsOf<M extends Machine>(
  member: Member<M>,
  withBackupFile: WithBackupFile,
): RaftNode<M> {
  const { node } = member;
  const explain = (thrown: unknown) => Promise.reject(explained(thrown, member));
  return {
    closed: member.closed,
    propose: (command, options) => propose(member, command, options) as Promise<ResultOf<M>>,
    read: (look, options) => read(member, look, options),
    async upgrade(options) {
      member.requireRunning();
      return await upgradeCluster(node, member.adapter.knownVersion, timeoutOf(options))
        .catch(explain);
    },
    async addMember(name, address, options) {
      requireAddress(name, address);
      member.requireMayHaveOthers(`add member ${name}`);
      return await change(member, name, address, options) as Exclude<MemberState, "removed">;
    },
    removeMember: async (name, options) => void await change(member, name, null, options),
    async transferLeadership(name, options) {
      member.requireRunning();
      requireName(name);
      await transferLeadership(member, name, timeoutOf(options))
        .catch((thrown) => Promise.reject(explained(thrown, member)));
    },
    snapshot: (options) => takeSnapshot(member, options).catch(explain),
    backup: (file, options) =>
      withBackupFile(file, (folder, name) => writeBackup(member, folder, name, options))
        .catch(explain),
    status: () => statusOf(member),
    metrics: () =>
      [
        ...processMetricFamilies(node.process),
        node.otherClusters.metricFamily(),
        reachabilityFamily(statusOf(member).members),
        member.snapshots.metricFamily(),
        metric("trilog_feature_level", node.replica?.level ?? 0),
      ].map((family) => prometheusText([{ labels: [], family }]))
        .join(""),
    stop: () => member.stop(),
  };
}

function explained(thrown: unknown, { node }: Member<Machine>): unknown {
  return inWords(withFailedHandshake(thrown, node), PROGRAM_WORDING);
}

async function propose(
  member: Member<Machine>,
  command: unknown,
  options?: ProposeOptions,
): Promise<unknown> {
  member.requireRunning();
  const { service } = member.node;
  const timeoutMs = timeoutOf(options, "id");
  const bytes = encodeCommand(member.adapter.knownVersion, commandText(command), idOf(options?.id));
  let response: Response;
  try {
    response = await service.command(bytes, timeoutMs) as Response;
  } catch (thrown) {
    throw explained(withFullDisks(thrown, member.node), member);
  }
  if (typeof response === "string") return fromText(response);
  if (response[0] === "id_reused") {
    const reason = `its id ${
      JSON.stringify(options?.id)
    } was used for another command. Give each its own`;
    throw new TrilogError("invalid_argument", `Cannot apply the command: ${reason}`);
  }
  const [, position] = response;
  if (member.adapter.position < position) {
    await service.query(EMPTY_BYTES, false, CAUSE_TIMEOUT_MS).catch(
      ignoreBecause("only the cause is missing"),
    );
  }
  const cause = member.throws.get(position);
  const reason = cause === undefined ? "apply has thrown" : reasonOf(cause);
  throw new TrilogError(
    "apply_failed",
    `Cannot apply the command: ${reason}. What it had changed remains`,
    { cause },
  );
}

function commandText(command: unknown): string {
  try {
    return commandToText(command);
  } catch (cause) {
    const code = cause instanceof RangeError ? "value_too_large" : "invalid_argument";
    throw new TrilogError(code, `Cannot propose the command: ${reasonOf(cause)}`, { cause });
  }
}

async function read<M extends Machine, Value>(
  member: Member<M>,
  look: (machine: M) => Value,
  options?: ReadOptions,
): Promise<Value> {
  member.requireRunning();
  const timeoutMs = timeoutOf(options, "stale");
  const endMs = member.clock.monotonicMs() + timeoutMs;
  if (typeof look !== "function") {
    throw unreadable("the first argument must be a function of the machine");
  }
  await member.node.service.query(EMPTY_BYTES, options?.stale === true, timeoutMs)
    .catch((thrown) => Promise.reject(explained(thrown, member)));
  member.requireRunning();
  try {
    return copyOf(look(member.adapter.machine));
  } finally {
    await member.whenTrusted(endMs, options?.stale === true);
  }
}

/** The caller could otherwise change the machine through the value, or see later commands in it. */
function copyOf<Value>(value: Value): Value {
  if (typeof value !== "object" || value === null) return value;
  if (isThenable(value)) {
    throw unreadable("the function has returned a promise. Make it synchronous");
  }
  try {
    return structuredClone(value);
  } catch (cause) {
    throw unreadable(
      `its value cannot be copied (${
        reasonOf(cause)
      }). Return plain data, and an array instead of an iterator`,
    );
  }
}

function unreadable(reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot read: ${reason}`);
}

/** Adds a member, or removes it if `address` is null. */
async function change(
  member: Member<Machine>,
  name: string,
  address: string | null,
  options?: CallOptions,
): Promise<MemberState> {
  member.requireRunning();
  requireName(name);
  const { clock, node } = member;
  const attempts = new Attempts(
    clock,
    clock.monotonicMs() + Math.max(timeoutOf(options), MIN_CALL_MS),
  );
  const action = address === null ? "remove" : "add";
  const state = await changeMember(attempts, new LocalBackend(node), {
    action,
    name,
    address,
    replaces: null,
  });
  if (state !== null) return state;
  // A node that removes itself may stop before the answer arrives.
  if (address === null && member.isSuperseded && name === node.status().name) return "removed";
  if (attempts.certainlyHadNoEffect && attempts.error !== null) {
    throw explained(attempts.error, member);
  }
  const reason = sentence`the outcome is unknown, so repeat the call. ${attempts.reason}`;
  const message = sentence`Cannot ${action} member ${name}: ${reason}`;
  throw explained(new TrilogError("outcome_unknown", message, { cause: attempts.error }), member);
}
