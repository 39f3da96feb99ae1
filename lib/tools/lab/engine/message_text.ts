/** Messages between replicas in words, and why each was sent. */

import { FrameKind } from "../../../consensus/multiraft/frames.ts";
import type {
  AppendRequest,
  AppendResponse,
  Message,
  VoteRequest,
  VoteResponse,
} from "../../../consensus/raft/types.ts";
import { type Why, why } from "./why.ts";

/** What a message is about: it decides colour and shape. */
export type Topic =
  | "vote"
  | "ballot"
  | "entries"
  | "heartbeat"
  | "answer"
  | "snapshot"
  | "client"
  | "other";

export interface Described {
  readonly topic: Topic;
  /** A few words, such as `vote request, term 3`. */
  readonly title: string;
  readonly why: Why;
}

/** Names a replica by its node, such as `n2`. */
export type NameOf = (replica: string) => string;

export function describeMessage(message: Message, nameOf: NameOf): Described {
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
        `${from} leads term ${term} and speaks at a steady pace, so that no follower's ` +
        `election timer runs out. It also says that entries up to ${message.commit} are committed.`;
      const title = `heartbeat, term ${term}`;
      return { topic: "heartbeat", title, why: why("replication", text) };
    }
    case "heartbeat_response": {
      const text = `${from} follows ${to}. A leader that hears no majority for an election ` +
        `timeout steps down by itself.`;
      return { topic: "answer", title: "heartbeat answer", why: why("checkQuorum", text) };
    }
    case "read_index_request":
    case "read_index_response": {
      const text = "A follower may answer a read only when it has applied everything that was " +
        "committed when the read arrived. The leader names that position after a majority " +
        "confirmed it.";
      const title = message.kind === "read_index_request" ? "read index?" : "read index";
      return { topic: "other", title, why: why("reads", text) };
    }
    case "timeout_now": {
      const text =
        `${from} hands its leadership over: ${to} has the whole log and is to campaign at once.`;
      return { topic: "vote", title: "take over", why: why("transfer", text) };
    }
    case "removal_notice": {
      const text = `A committed membership leaves ${to} out, so it need not campaign.`;
      return { topic: "other", title: "removed", why: why("removal", text) };
    }
    case "snapshot_installed": {
      const text = `${to} has received a whole snapshot.`;
      return { topic: "snapshot", title: "snapshot stored", why: why("snapshot", text) };
    }
  }
}

function voteRequest(request: VoteRequest, from: string, to: string): Described {
  const { preVote, term, last, transfer } = request;
  const end = last.index === 0
    ? "an empty log"
    : `a log that ends with ${last.index} of term ${last.term}`;
  if (preVote) {
    const text = `${from} has heard no leader for an election timeout. Before it starts term ` +
      `${term} it asks ${to} whether it would win, with ${end}. The question changes no state, ` +
      `so a node that was cut off disturbs no working leader.`;
    return { topic: "vote", title: `pre-vote request, term ${term}`, why: why("preVote", text) };
  }
  const reason = transfer
    ? "The old leader asked it to take over."
    : "A majority would vote for it.";
  const text = `${from} is a candidate in term ${term} and asks ${to} for its vote, with ${end}. ` +
    `${reason} Its own vote was synced to its disk before this left.`;
  return { topic: "vote", title: `vote request, term ${term}`, why: why("election", text) };
}

function voteResponse(response: VoteResponse, from: string, to: string): Described {
  const { granted, preVote, requestTerm } = response;
  const vote = preVote ? "pre-vote" : "vote";
  const title = `${granted ? "grants" : "refuses"} ${vote}, term ${requestTerm}`;
  if (granted) {
    const text = preVote
      ? `${from} would vote for ${to}: it hears no leader either, and the log of ${to} is at ` +
        `least as up to date as its own.`
      : `${from} votes for ${to} in term ${requestTerm}: it has not voted in this term before, ` +
        `and the log of ${to} is at least as up to date. The vote was synced before it left.`;
    const topic = preVote ? "answer" : "ballot";
    return { topic, title, why: why(preVote ? "preVote" : "upToDate", text) };
  }
  const text = `${from} does not support ${to} in term ${requestTerm}: it hears a leader, or it ` +
    `voted for another candidate, or its own log is more up to date, or it is in a later term.`;
  return { topic: "answer", title, why: why("upToDate", text) };
}

function appendRequest(request: AppendRequest, from: string, to: string): Described {
  const { term, prev, entries, commit } = request;
  if (entries.length === 0) {
    const text = `${from} looks for the place up to which the log of ${to} equals its own: does ` +
      `entry ${prev.index} have term ${prev.term} there?`;
    return { topic: "entries", title: `probe at ${prev.index}`, why: why("consistency", text) };
  }
  const them = entries.length === 1 ? "it" : "them";
  const before = prev.index === 0
    ? "Nothing comes before in the log."
    : `${to} takes ${them} only if its entry ${prev.index} has term ${prev.term}, too.`;
  const last = entries[entries.length - 1].index;
  const range = entries.length === 1 ? `entry ${last}` : `entries ${entries[0].index} to ${last}`;
  const text = `${from} leads term ${term} and copies ${range} to ${to}. ${before} Committed is ` +
    `what a majority holds: up to ${commit} so far.`;
  return { topic: "entries", title: `${range}, term ${term}`, why: why("replication", text) };
}

function appendResponse(response: AppendResponse, from: string, to: string): Described {
  const { match, hint, prevIndex } = response;
  if (match !== null) {
    const text = `The log of ${from} equals the log of ${to} up to entry ${match}, and its disk ` +
      `has it. The answer waited for the sync: a crash must not undo what it promises.`;
    return { topic: "answer", title: `holds up to ${match}`, why: why("durable", text) };
  }
  const next = hint === null ? "" : ` They may still agree at ${hint.index} of term ${hint.term}.`;
  const text = `${from} has another entry, or none, at ${prevIndex}, so it takes nothing.${next} ` +
    `${to} goes back to there and sends its own entries again.`;
  return { topic: "answer", title: `conflict at ${prevIndex}`, why: why("consistency", text) };
}

const SNAPSHOT_TITLES: Readonly<Record<number, string>> = {
  [FrameKind.snapshotOffer]: "snapshot offer",
  [FrameKind.snapshotWanted]: "asks for the snapshot",
  [FrameKind.snapshotChunk]: "part of a snapshot",
  [FrameKind.snapshotRefused]: "refuses the snapshot",
};
const BEATS: number[] = [FrameKind.quiesce, FrameKind.wake, FrameKind.beat, FrameKind.beatReply];

/** Frames of the replica layer around the core. */
export function describeFrame(kind: number, from: string, to: string): Described {
  if (kind in SNAPSHOT_TITLES) {
    const text = "The follower needs entries that the leader's log no longer has. It receives " +
      "the state that they led to instead.";
    return { topic: "snapshot", title: SNAPSHOT_TITLES[kind], why: why("snapshot", text) };
  }
  if (BEATS.includes(kind)) {
    const text = `${from} and ${to} have nothing to do. One small frame between two processes ` +
      `replaces the heartbeats of all their quiet groups.`;
    return { topic: "heartbeat", title: "shared heartbeat", why: why("quiescence", text) };
  }
  const text = `${from} and ${to} compare what they promised each other before a restart.`;
  return { topic: "other", title: "after a restart", why: why("recovery", text) };
}
