/**
 * Any member can ask the leader to transfer its leadership to a chosen voter. The leader accepts no
 * commands during a transfer, so a call starts only one in each term, and then waits for its result.
 */

import { EMPTY_BYTES } from "../../base/encoding/bytes.ts";
import { type Decoded, text, word } from "../../base/encoding/codec.ts";
import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import { administrative, unprotected } from "../../base/requests/effects.ts";
import { sentence, type Text } from "../../base/text/sentence.ts";
import { type Clock, sleep } from "../../base/time/clock.ts";
import { forwardToLeader } from "../../consensus/node/context.ts";
import type { Node } from "../../consensus/node/node.ts";
import { isReachable } from "./reachability.ts";

const TRANSFER_METHOD = "app.transfer";
const verdictCodec = word("started", "not_leader", "not_member", "learner", "unreachable");
type Verdict = Decoded<typeof verdictCodec>;

const POLL_MS = 20;
/** A request to a leader that has gone silent must leave time for one to its successor. */
const REQUEST_MS = 1_500;
/** A member that has just started has this long to connect, before it is refused as unreachable. */
const CONNECT_MS = 1_500;

export function serveTransfers(node: Node): void {
  const { rpc } = node.process;
  rpc.effects.set(TRANSFER_METHOD, administrative(unprotected("a copy repeats the transfer")));
  rpc.handle(
    TRANSFER_METHOD,
    (params) => verdictCodec.encode(startTransfer(node, text.decode(params, "member's name"))),
    "peers",
  );
}

/** Raft itself would silently ignore a bad target, or refuse commands while it waits for one. */
function startTransfer(node: Node, name: string): Verdict {
  const { replica } = node;
  if (!replica?.isLeader) return "not_leader";
  const { nodes, voters } = replica.raft.membership;
  const id = Object.keys(nodes).find((id) => nodes[id].name === name);
  if (id === undefined) return "not_member";
  if (!voters.includes(id)) return "learner";
  if (!isReachable(node, id)) return "unreachable";
  if (replica.status().transferTo !== id) replica.transferLeadership(id);
  return "started";
}

export async function transferLeadership(
  member: { readonly clock: Clock; readonly node: Node; requireRunning(): void },
  name: string,
  timeoutMs: number,
): Promise<void> {
  const { clock, node } = member;
  const startMs = clock.monotonicMs();
  const remainingMs = () => Math.ceil(startMs + timeoutMs - clock.monotonicMs());
  let startedTerm = 0;
  let mayHaveStarted = false;
  let reason: Text = "no leader is known";
  for (; remainingMs() > 0; await sleep(clock, POLL_MS)) {
    member.requireRunning();
    const { leader, term } = node.status();
    if (leader === null || (leader !== name && term === startedTerm)) continue;
    let verdict: Verdict = "not_leader";
    try {
      if (leader !== name) verdict = await askLeader(node, name, remainingMs());
      else if (await isConfirmedLeader(node, name, remainingMs())) return;
    } catch (thrown) {
      const error = toTrilogError(thrown);
      if (!error.retryable) throw error;
      mayHaveStarted ||= error.outcomeUnknown;
      reason = sentenceOf(error);
    }
    if (verdict === "not_member") throw failure("invalid_argument", name, "it is not a member");
    if (verdict === "learner") {
      throw failure("invalid_argument", name, "it is a learner. Wait until it has become a voter");
    }
    if (verdict === "unreachable") {
      reason = `the leader ${leader} cannot reach it. Start it, or choose another member`;
      if (clock.monotonicMs() - startMs >= CONNECT_MS) break;
    } else if (verdict === "started") {
      [startedTerm, mayHaveStarted] = [term, true];
      reason = "it has not taken over in time. Check its lag and its disk, and repeat the call";
    }
  }
  throw failure(mayHaveStarted ? "outcome_unknown" : "unavailable", name, reason);
}

async function askLeader(node: Node, name: string, timeoutMs: number): Promise<Verdict> {
  const replica = node.replica!;
  const address = replica.leaderAddress();
  if (replica.isLeader || address === undefined) return startTransfer(node, name);
  const options = { deadlineMs: Math.max(1, Math.min(timeoutMs, REQUEST_MS)) };
  const response = await forwardToLeader(node.process, address, TRANSFER_METHOD, name, options);
  return verdictCodec.decode(response, "verdict");
}

/** Without the read barrier, a member that is cut off could name a leader that has been deposed. */
async function isConfirmedLeader(node: Node, name: string, timeoutMs: number): Promise<boolean> {
  await node.service.query(EMPTY_BYTES, false, timeoutMs);
  return node.status().leader === name;
}

function failure(code: TrilogError["code"], name: string, reason: Text): TrilogError {
  return new TrilogError(code, sentence`Cannot transfer the leadership to ${name}: ${reason}`);
}
