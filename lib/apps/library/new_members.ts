/**
 * This module asks a new member whether its machine can follow the cluster: which version it knows
 * before it is admitted, and whether a quorum has confirmed its state before it votes.
 */

import { ignoreBecause } from "../../base/async/ignored_failures.ts";
import { flag, whole } from "../../base/encoding/codec.ts";
import { TrilogError } from "../../base/errors.ts";
import { READ } from "../../base/requests/effects.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import type { Examiner } from "../../consensus/node/candidate_checks.ts";
import type { Node } from "../../consensus/node/node.ts";
import { type JoinRequest } from "../../consensus/node/protocol.ts";
import type { MachineAdapter } from "./adapter.ts";
import type { Confirmation } from "./confirmation.ts";
import { knownVersionAt } from "./upgrade.ts";

const CONFIRMED_METHOD = "app.confirmed";
/** The join request waits for this question, so it must end before that request times out. */
const VERSION_TIMEOUT_MS = 400;
/** How long a learner waits for its confirmation, before the leader names a later position. */
const CONFIRMATION_WAIT_MS = 10_000;
const CALL_TIMEOUT_MS = 5_000;
const POLL_MS = 10;

/** The parts of a `Member` that this module uses. They are read late, once the member has them. */
interface LocalMember {
  readonly clock: Clock;
  readonly node: Node;
  readonly adapter: Pick<MachineAdapter, "position" | "version" | "knownVersion">;
  readonly isRunning: boolean;
  requireRunning(): void;
}

/** Answers whether a quorum has confirmed this member's state at or after a position. */
export function serveConfirmations(member: LocalMember, confirmation: Confirmation): void {
  const { clock, node: { process: { rpc } } } = member;
  rpc.effects.set(CONFIRMED_METHOD, READ);
  rpc.handle(CONFIRMED_METHOD, async (params) => {
    const position = whole.decode(params, "position");
    const endMs = clock.monotonicMs() + CONFIRMATION_WAIT_MS;
    while (member.isRunning && clock.monotonicMs() < endMs) {
      if (confirmation.covers(position)) return flag.encode(true);
      await sleep(clock, POLL_MS);
    }
    member.requireRunning();
    return flag.encode(false);
  }, "peers");
}

export function examinerOf(member: LocalMember): Examiner {
  return {
    refusalOf: (candidate) => refusalOf(member, candidate),
    requireSameState: (learner) => requireSameState(member, learner),
  };
}

async function refusalOf(
  { node, adapter }: LocalMember,
  { name, address }: JoinRequest,
): Promise<TrilogError | null> {
  const known = await knownVersionAt(node, address, VERSION_TIMEOUT_MS)
    .catch(ignoreBecause("a learner that cannot apply the log is never promoted"));
  // The first command will give a cluster the version of the member that proposes it.
  const needed = adapter.position === 0 ? adapter.knownVersion : adapter.version;
  if (typeof known !== "number" || known >= needed) return null;
  return new TrilogError(
    "unsupported_version",
    `Cannot add ${name}: the cluster needs version ${needed} of the machine, but ${name} knows ` +
      `only version ${known}. Deploy the newer release there`,
  );
}

async function requireSameState(member: LocalMember, learner: JoinRequest): Promise<void> {
  const { node, adapter } = member;
  const address = node.replica!.addressOf(learner.replicaId) ?? learner.address;
  const options = { deadlineMs: CONFIRMATION_WAIT_MS + CALL_TIMEOUT_MS, skipsBackoff: true };
  const position = whole.encode(adapter.position);
  const response = await node.process.caller.call(address, CONFIRMED_METHOD, position, options);
  if (flag.decode(response, "confirmation")) return;
  const reason = "it is still applying the log, or too few voters have confirmed its state";
  throw new TrilogError("unavailable", `Cannot make ${learner.name} a voter yet: ${reason}`);
}
