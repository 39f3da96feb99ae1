/**
 * This module implements the smallest replicated service, a list of words without client sessions.
 * Only the leader answers requests.
 */

import { textOf, utf8 } from "../../../base/encoding/bytes.ts";
import { TrilogError } from "../../../base/errors.ts";
import { pack, unpack } from "../../../base/encoding/msgpack.ts";
import type { StateMachine } from "../../../consensus/multiraft/state_machine.ts";
import type {
  HostedSystem,
  ReplicaEnvironment,
  RequestHandler,
  SystemReplica,
} from "../../../verify/sim/groups/system.ts";

class WordsMachine implements StateMachine {
  private words: string[] = [];

  apply(command: Uint8Array): Uint8Array {
    this.words.push(textOf(command));
    return utf8(`word ${this.words.length}`);
  }

  query(): Uint8Array {
    return utf8(this.words.join(" ") || "nothing yet");
  }

  snapshot(): Uint8Array {
    return pack(this.words);
  }

  restore(snapshot: Uint8Array): void {
    this.words = unpack(snapshot) as string[];
  }
}

export class BareLog implements HostedSystem {
  readonly compaction = "previous";

  open(): SystemReplica {
    const machine = new WordsMachine();
    return { machine, serve: (environment) => serve(machine, environment), audit: () => {} };
  }

  newEmptyMachine(): StateMachine {
    return new WordsMachine();
  }
}

function serve(machine: StateMachine, { replica }: ReplicaEnvironment): RequestHandler {
  return async (method, params) => {
    if (!replica.isLeader) {
      const leader = replica.leaderAddress();
      const reason = leader === undefined ? "no leader is known" : `the leader is ${leader}`;
      throw new TrilogError(
        "not_leader",
        `Cannot handle the request on this node: ${reason}`,
        leader ? { leader } : {},
      );
    }
    if (method === "command") return (await replica.propose(params as Uint8Array)).response;
    if (!replica.mayReadLocally) await replica.readBarrier();
    return machine.query(params as Uint8Array);
  };
}
