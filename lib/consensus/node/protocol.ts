/** What a node of a single group answers to others: commands, questions, members, its status. */

import { binary, type Codec, type Decoded, flag, list, nullable } from "../../base/codec.ts";
import { name, record, text, token, whole, word } from "../../base/codec.ts";
import { errorFromWire, errorToWire, TrilogError } from "../../base/errors.ts";
import { limits } from "../../base/limits.ts";
import { readWireError } from "../net/handshake.ts";
import type { Outcome } from "./turn_batches.ts";

export const COMMANDS_METHOD = "group.commands";
export const QUERIES_METHOD = "group.queries";
export const STATUS_METHOD = "group.status";
export const MEMBER_METHOD = "node.member";
export const JOIN_METHOD = "node.join";

/**
 * How long a node may work on a call, in milliseconds. A node takes no longer than `limits.callMs`,
 * since it would go on for a client that has left. A client with more time repeats its call.
 */
export const deadline: Codec<number> = {
  encode: whole.encode,
  decode: (packed, thing) => Math.min(whole.decode(packed, thing), limits.callMs),
};

/**
 * What a turn brought together. After `deadlineMs` the node says `unavailable` or
 * `outcome_unknown`.
 */
export const commandsCodec = record({ commands: list(binary), deadlineMs: deadline });

export const queriesCodec = record({ questions: list(binary), stale: flag, deadlineMs: deadline });

/** First element of what became of a command or question. Never reuse a number. */
const OutcomeKind = { answer: 0, error: 1 } as const;

/** Each command or question has an outcome of its own: an answer, or an error in its wire form. */
const outcomeCodec: Codec<Outcome> = {
  encode: (outcome) =>
    outcome instanceof TrilogError
      ? [OutcomeKind.error, errorToWire(outcome)]
      : [OutcomeKind.answer, outcome],
  decode(packed, thing) {
    if (!Array.isArray(packed) || packed.length !== 2) {
      throw new TrilogError("malformed", `Cannot decode ${thing}: it has no outcome`);
    }
    const [kind, content] = packed;
    if (kind === OutcomeKind.answer) return content;
    return errorFromWire(readWireError(content));
  },
};

export const outcomesCodec = record({
  outcomes: list(outcomeCodec),
  /**
   * Requests that the machine had remembered so far, for the ids of the next ones; 0 where it
   * remembers none.
   */
  requests: whole,
});

/**
 * A change of members. `add` and `replace` invite the node `name` at `address`; with `replace` it
 * is in the place of the member `replaces`, which may have the same name and must then be dead.
 */
export const memberChangeCodec = record({
  action: word("add", "replace", "remove"),
  name,
  address: nullable(token),
  replaces: nullable(name),
  /** Without a limit: a node gives a change up when its caller has gone. */
  deadlineMs: whole,
});
export type MemberChange = Omit<Decoded<typeof memberChangeCodec>, "deadlineMs">;

/**
 * What became of a change. `invited`: the node is taken in as soon as it asks. `learner`: it
 * catches up and votes then. `voter`, `removed`: done; a replaced member of another name is then
 * to be removed.
 */
export const memberStateCodec = word("invited", "learner", "voter", "removed");
export type MemberState = Decoded<typeof memberStateCodec>;

/** A node that wants a place, and where it is reached. */
export const joinCodec = record({ name: token, replicaId: token, address: token });
export type JoinRequest = Decoded<typeof joinCodec>;

/** The members, as the leader has them: a joining node must be able to answer them. */
export const joinAnswerCodec = record({ membership: binary });

const memberCodec = record({
  name: text,
  replicaId: token,
  address: text,
  role: word("voter", "learner"),
  /** Entries that it lacks, as the leader sees it; null elsewhere. */
  lag: nullable(whole),
  /** Milliseconds since it answered the leader; null elsewhere and for the leader. */
  heardMs: nullable(whole),
});

export const nodeStatusCodec = record({
  name: text,
  replicaId: token,
  address: text,
  /** Null until the node belongs to a cluster. */
  cluster: nullable(token),
  role: word("blank", "follower", "pre_candidate", "candidate", "leader", "learner"),
  term: whole,
  /** Name of the leader that this node follows, or null. */
  leader: nullable(text),
  leaderAddress: nullable(text),
  commit: whole,
  applied: whole,
  lastIndex: whole,
  members: list(memberCodec),
  /** When the node last caught up with entries that it had missed; null: it never had to. */
  caughtUp: nullable(record({ entries: whole, from: text, agoMs: whole })),
});
export type NodeStatus = Decoded<typeof nodeStatusCodec>;
