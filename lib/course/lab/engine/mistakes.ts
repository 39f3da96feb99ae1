/**
 * This module injects classic implementation mistakes into the real Raft core of one run, to show
 * what each one breaks. `tests/mutants` contains the same mistakes as source changes.
 */

import { bankApp } from "../../../apps/bank/application.ts";
import type { Replica } from "../../../consensus/multiraft/replica.ts";
import type { StateMachine } from "../../../consensus/multiraft/state_machine.ts";
import { quorumValue } from "../../../consensus/raft/quorum.ts";
import type { Input } from "../../../consensus/raft/types.ts";

export interface Mistake {
  readonly title: string;
  /** A sentence that describes the mistake. */
  readonly text: string;
  /** Injects the mistake into a replica's Raft core. */
  readonly patchReplica?: (replica: Replica) => void;
  /** Injects the mistake into the bank's state machine. */
  readonly patchMachine?: (machine: StateMachine) => void;
}

export const MISTAKES: Readonly<Record<string, Mistake>> = {
  "counts-old-terms": {
    title: "commits old terms by counting",
    text: "A leader commits an entry of an earlier term as soon as a majority has it.",
    patchReplica: ({ raft }) => {
      const core = raft["core"];
      afterStep(raft, () => {
        if (core.role !== "leader") return;
        const index = quorumValue(core.membership, core.matchOf);
        if (index > core.log.commit) core.log.commitTo(index);
      });
    },
  },
  "votes-twice": {
    title: "votes twice in a term",
    text: "A node forgets its vote, and votes for the next candidate of the same term.",
    patchReplica: ({ raft }) => {
      const core = raft["core"];
      beforeStep(raft, (input) => {
        const isVoteRequest = input.kind === "message" && input.message.kind === "vote_request" &&
          !input.message.preVote && input.message.term === core.term;
        if (isVoteRequest && core.role === "follower") core.vote = null;
      });
    },
  },
  "answers-before-sync": {
    title: "responds before syncing",
    text: "Votes and acknowledgements are sent before the corresponding state is on disk.",
    patchReplica: ({ raft }) => {
      const takeReady = raft.takeReady.bind(raft);
      raft.takeReady = () => {
        const ready = takeReady();
        if (ready === null) return null;
        const messages = [...ready.messages, ...ready.messagesAfterSync];
        return { ...ready, messages, messagesAfterSync: [] };
      };
    },
  },
  "leads-without-majority": {
    title: "leads without a majority",
    text: "A leader that has lost contact with the majority does not step down, and keeps " +
      "answering reads.",
    patchReplica: ({ raft }) => {
      const core = raft["core"];
      beforeStep(raft, () => {
        if (core.leadership !== null) core.leadership.quorumCheckStartMs = core.nowMs;
      });
    },
  },
  "trusts-old-lease": {
    title: "trusts its lease after a pause",
    text: "A leader answers reads locally without checking the clock again.",
    patchReplica: ({ raft }) => {
      raft.leaseValid = () => raft.role === "leader";
    },
  },
  "runs-repeats-again": {
    title: "applies retries again",
    text: "The bank does not remember which requests it has applied.",
    patchMachine: (machine) => {
      const apply = machine.apply.bind(machine);
      machine.apply = (bytes, context) => {
        const command = bankApp.decodeCommand(bytes);
        if (command === null) return apply(bytes, context);
        return apply(
          bankApp.encodeCommand({ ...command, requestId: `new${context.index}` }),
          context,
        );
      };
    },
  },
};

function beforeStep(raft: Replica["raft"], run: (input: Input) => void): void {
  const step = raft.step.bind(raft);
  raft.step = (input, nowMs) => {
    run(input);
    step(input, nowMs);
  };
}

function afterStep(raft: Replica["raft"], run: () => void): void {
  const step = raft.step.bind(raft);
  raft.step = (input, nowMs) => {
    step(input, nowMs);
    run();
  };
}
