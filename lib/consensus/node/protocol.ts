/**
 * This module defines the RPC methods of a single-group node: commands, queries, membership changes
 * and status.
 */

import {
  binary,
  type Codec,
  type Decoded,
  flag,
  list,
  nullable,
} from "../../base/encoding/codec.ts";
import { name, record, text, token, whole, word } from "../../base/encoding/codec.ts";
import { errorFromWire, errorToWire, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { readWireError } from "../net/handshake/handshake.ts";
import type { Outcome } from "./turn_batches.ts";

export const COMMANDS_METHOD = "group.commands";
export const QUERIES_METHOD = "group.queries";
export const STATUS_METHOD = "group.status";
export const MEMBER_METHOD = "node.member";
export const JOIN_METHOD = "node.join";

/**
 * The codec of a call's timeout, which is the time in milliseconds for which a node may work on the
 * call. Decoding caps it at `limits.callMs`, because the node might otherwise keep working for a
 * client that has disconnected. A client with a longer timeout retries its call.
 */
export const timeoutCodec: Codec<number> = {
  encode: whole.encode,
  decode: (packed, description) => Math.min(whole.decode(packed, description), limits.callMs),
};

/**
 * The commands, or the queries, that a client batched in one event-loop turn. If they have not
 * finished after `deadlineMs`, the node responds with `unavailable` or `outcome_unknown`. With
 * `stale`, the node answers the queries from its current state, which may be outdated.
 */
export const commandsCodec = record({ commands: list(binary), deadlineMs: timeoutCodec });

export const queriesCodec = record({
  queries: list(binary),
  stale: flag,
  deadlineMs: timeoutCodec,
});

/** The first element of an encoded outcome. Never reuse a number. */
const OutcomeKind = { answer: 0, error: 1 } as const;

/** The outcome of one command or query: a response, or an error in wire format. */
const outcomeCodec: Codec<Outcome> = {
  encode: (outcome) =>
    outcome instanceof TrilogError
      ? [OutcomeKind.error, errorToWire(outcome)]
      : [OutcomeKind.answer, outcome],
  decode(packed, description) {
    if (!Array.isArray(packed) || packed.length !== 2) {
      throw new TrilogError(
        "malformed",
        `Cannot decode ${description}: an outcome is not a pair of kind and content`,
      );
    }
    const [kind, content] = packed;
    if (kind === OutcomeKind.answer) return content;
    return errorFromWire(readWireError(content));
  },
};

export const outcomesCodec = record({
  outcomes: list(outcomeCodec),
  /**
   * The total number of client requests that the state machine has recorded for deduplication.
   * Clients include this number in new request ids. It is 0 if the state machine does not
   * deduplicate requests.
   */
  requests: whole,
});

/**
 * A membership change. `add` and `replace` allow ("invite") the node `name` at `address` to join.
 * With `replace`, the field `replaces` names the member whose place the new node takes. If both
 * have the same name, the old member must no longer be running.
 */
export const memberChangeCodec = record({
  action: word("add", "replace", "remove"),
  name,
  address: nullable(token),
  replaces: nullable(name),
  /**
   * The timeout. It is not capped, because a node abandons the change when its caller disconnects.
   */
  deadlineMs: whole,
});
export type MemberChange = Omit<Decoded<typeof memberChangeCodec>, "deadlineMs">;

/**
 * The state of a membership change:
 * - `invited`: The node will be admitted as soon as it asks to join.
 * - `learner`: The node is catching up and will then become a voter.
 * - `voter`: The node has become a voter. If it replaces a member with a different name, the caller
 *   must then remove that member with a separate `remove` request.
 * - `removed`: The member has been removed.
 */
export const memberStateCodec = word("invited", "learner", "voter", "removed");
export type MemberState = Decoded<typeof memberStateCodec>;

/** A node's request to join, with its address. */
export const joinCodec = record({ name: token, replicaId: token, address: token });
export type JoinRequest = Decoded<typeof joinCodec>;

/**
 * The response to a join request. It holds the leader's encoded membership, from which the joining
 * node gets the addresses of the other members.
 */
export const joinResponseCodec = record({ membership: binary });

const memberCodec = record({
  name: text,
  replicaId: token,
  address: text,
  role: word("voter", "learner"),
  /**
   * The number of entries by which the member lags. Only the leader reports it, and only for a
   * member that has responded to it. It is null otherwise.
   */
  lag: nullable(whole),
  /**
   * The milliseconds since the member last responded to the leader. It is null for the leader
   * itself and in the status of other nodes.
   */
  heardMs: nullable(whole),
});

export const nodeStatusCodec = record({
  name: text,
  replicaId: token,
  address: text,
  /**
   * The cluster id. It is null until the node belongs to a cluster, and `role` is `blank` until
   * then.
   */
  cluster: nullable(token),
  role: word("blank", "follower", "pre_candidate", "candidate", "leader", "learner"),
  term: whole,
  /** The name of the leader that this node follows, or null. */
  leader: nullable(text),
  leaderAddress: nullable(text),
  commit: whole,
  applied: whole,
  lastIndex: whole,
  members: list(memberCodec),
  /**
   * The last time that this node caught up after missing entries: the number of `entries`, the name
   * of the leader `from` which they came, and how many milliseconds ago that was. It is null if the
   * node has never had to catch up.
   */
  caughtUp: nullable(record({ entries: whole, from: text, agoMs: whole })),
});
export type NodeStatus = Decoded<typeof nodeStatusCodec>;
