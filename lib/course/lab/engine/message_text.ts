/** This module describes the messages between replicas in words, and explains why each was sent. */

import { FrameKind } from "../../../consensus/multiraft/frames.ts";
import type {
  AppendRequest,
  AppendResponse,
  Message,
  VoteRequest,
  VoteResponse,
} from "../../../consensus/raft/types.ts";
import { type Explanation, why } from "./why.ts";

/**
 * The category of a message, which determines its colour and shape. `vote` is a vote request,
 * `ballot` is a granted vote, and `answer` is any other response.
 */
export type MessageCategory =
  | "vote"
  | "ballot"
  | "entries"
  | "heartbeat"
  | "answer"
  | "snapshot"
  | "client"
  | "other";

export interface MessageDescription {
  readonly topic: MessageCategory;
  /** A short title, such as `vote request, term 3`. */
  readonly title: string;
  readonly why: Explanation;
}

/** Returns the name of a replica's node, such as `n2`. */
export type NameOf = (replica: string) => string;

export function describeMessage(message: Message, nameOf: NameOf): MessageDescription {
  const from = nameOf(message.from);
  const to = nameOf(message.to);
  const { term } = message;
  switch (message.kind) {
    case "vote_request":
      return voteRequest(message, from, to);
    case "vote_response":
      return voteResponse(message, from, to);
    case "append_request":
      return appendRequest(message, from, to);
    case "append_response":
      return appendResponse(message, from, to);
    case "heartbeat_request": {
      const text =
        `${from} leads term ${term} and sends heartbeats regularly, so that no follower's ` +
        "election timer expires. This heartbeat also reports that the entries up to " +
        `${message.commit} are committed.`;
      const title = `heartbeat, term ${term}`;
      return { topic: "heartbeat", title, why: why("replication", text) };
    }
    case "heartbeat_response": {
      const text =
        `${from} follows ${to}. A leader steps down if it gets no responses from a majority ` +
        "for an election timeout.";
      return { topic: "answer", title: "heartbeat response", why: why("checkQuorum", text) };
    }
    case "read_index_request":
    case "read_index_response": {
      const text = "A follower may answer a read only after it has applied everything that was " +
        "committed when the read arrived. The leader reports that index after a majority has " +
        "confirmed its leadership.";
      const title = message.kind === "read_index_request" ? "read index request" : "read index";
      return { topic: "other", title, why: why("reads", text) };
    }
    case "timeout_now": {
      const text =
        `${from} is transferring its leadership. ${to} has the whole log and must start an ` +
        "election immediately.";
      return { topic: "vote", title: "leadership transfer", why: why("transfer", text) };
    }
    case "removal_notice": {
      const text =
        `The committed membership no longer includes ${to}, so it does not need to start ` +
        "elections.";
      return { topic: "other", title: "removed", why: why("removal", text) };
    }
    case "snapshot_installed": {
      const text = `${to} has received a whole snapshot.`;
      return { topic: "snapshot", title: "snapshot stored", why: why("snapshot", text) };
    }
  }
}

function voteRequest(request: VoteRequest, from: string, to: string): MessageDescription {
  const { preVote, term, last, transfer } = request;
  const logDescription = last.index === 0
    ? "an empty log"
    : `a log that ends with entry ${last.index} of term ${last.term}`;
  if (preVote) {
    const text =
      `${from} has had no message from a leader for an election timeout. It has ${logDescription}. ` +
      `Before it starts term ${term}, it asks ${to} whether it would get its vote. A ` +
      "pre-vote changes no state, so a node that was disconnected cannot disrupt a working " +
      "leader.";
    return { topic: "vote", title: `pre-vote request, term ${term}`, why: why("preVote", text) };
  }
  const reason = transfer
    ? "The old leader is transferring leadership to it."
    : "A majority granted its pre-vote.";
  const text =
    `${from} is a candidate in term ${term} with ${logDescription}, and asks ${to} for its vote. ` +
    `${reason} Its own vote was synced to disk before this request was sent.`;
  return { topic: "vote", title: `vote request, term ${term}`, why: why("election", text) };
}

function voteResponse(response: VoteResponse, from: string, to: string): MessageDescription {
  const { granted, preVote, requestTerm } = response;
  const vote = preVote ? "pre-vote" : "vote";
  const title = `${granted ? "grants" : "refuses"} ${vote}, term ${requestTerm}`;
  if (granted) {
    const text = preVote
      ? `${from} would vote for ${to}, because it has no contact with a leader either, and ` +
        `the log of ${to} is at least as up to date as its own.`
      : `${from} votes for ${to} in term ${requestTerm}, because it has not voted in this ` +
        `term yet, and the log of ${to} is at least as up to date as its own. The vote was ` +
        "synced to disk before it was sent.";
    const topic = preVote ? "answer" : "ballot";
    return { topic, title, why: why(preVote ? "preVote" : "upToDate", text) };
  }
  const text =
    `${from} does not vote for ${to} in term ${requestTerm}. It may have contact with a ` +
    "leader, have voted for another candidate, have a more up-to-date log, or be in a later " +
    "term.";
  return { topic: "answer", title, why: why("upToDate", text) };
}

function appendRequest(request: AppendRequest, from: string, to: string): MessageDescription {
  const { term, prev, entries, commit } = request;
  if (entries.length === 0) {
    const text =
      `${from} is searching for the last index at which the log of ${to} matches its own. It ` +
      `checks whether entry ${prev.index} has term ${prev.term} there.`;
    return { topic: "entries", title: `probe at ${prev.index}`, why: why("consistency", text) };
  }
  const pronoun = entries.length === 1 ? "it" : "them";
  const consistencyText = prev.index === 0
    ? "The log has no earlier entries."
    : `${to} accepts ${pronoun} only if its own entry ${prev.index} also has term ${prev.term}.`;
  const last = entries[entries.length - 1].index;
  const range = entries.length === 1 ? `entry ${last}` : `entries ${entries[0].index} to ${last}`;
  const text =
    `${from} leads term ${term} and replicates ${range} to ${to}. ${consistencyText} So far, the ` +
    `entries up to ${commit} are on a majority and committed.`;
  return { topic: "entries", title: `${range}, term ${term}`, why: why("replication", text) };
}

function appendResponse(response: AppendResponse, from: string, to: string): MessageDescription {
  const { match, hint, prevIndex } = response;
  if (match !== null) {
    const text =
      `The log of ${from} matches the log of ${to} up to entry ${match}, and is on disk. The ` +
      "response waited for the sync, because a crash must not undo an acknowledgement.";
    return { topic: "answer", title: `matches up to ${match}`, why: why("durable", text) };
  }
  const hintText = hint === null
    ? ""
    : ` The logs may still match at entry ${hint.index} of term ${hint.term}.`;
  const text =
    `${from} has a different entry or no entry at index ${prevIndex}, so it rejects the ` +
    `request.${hintText} ${to} goes back to an earlier index and sends its entries again.`;
  return { topic: "answer", title: `conflict at ${prevIndex}`, why: why("consistency", text) };
}

const SNAPSHOT_TITLES: Readonly<Record<number, string>> = {
  [FrameKind.snapshotOffer]: "snapshot offer",
  [FrameKind.snapshotWanted]: "snapshot request",
  [FrameKind.snapshotChunk]: "snapshot chunk",
  [FrameKind.snapshotRefused]: "snapshot refused",
};
const COALESCED_HEARTBEAT_KINDS: number[] = [
  FrameKind.quiesce,
  FrameKind.wake,
  FrameKind.beat,
  FrameKind.beatReply,
];

/** Describes a frame of the replica layer, which surrounds the Raft core. */
export function describeFrame(kind: number, from: string, to: string): MessageDescription {
  if (kind in SNAPSHOT_TITLES) {
    const text =
      "The follower needs entries that are no longer in the leader's log. It receives a " +
      "snapshot of the resulting state instead.";
    return { topic: "snapshot", title: SNAPSHOT_TITLES[kind], why: why("snapshot", text) };
  }
  if (COALESCED_HEARTBEAT_KINDS.includes(kind)) {
    const text = `${from} and ${to} are idle. One small frame between two processes replaces the ` +
      "heartbeats of all their idle Raft groups.";
    return { topic: "heartbeat", title: "coalesced heartbeat", why: why("quiescence", text) };
  }
  const text = `${from} and ${to} check that what they acknowledged to each other has survived a ` +
    "restart.";
  return { topic: "other", title: "after a restart", why: why("recovery", text) };
}
