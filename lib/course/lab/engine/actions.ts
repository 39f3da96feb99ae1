/**
 * This module defines the actions that a user or a lesson can apply to a run. An action is a line
 * of text such as `cut n1 n2`.
 */

import { TrilogError } from "../../../base/errors.ts";
import type { Cluster } from "../../../verify/sim/groups/cluster.ts";
import type { SimNode } from "../../../verify/sim/groups/node.ts";
import type { Operator } from "../../../verify/sim/groups/operator.ts";
import { CLIENT, type LabClient } from "./client.ts";
import type { Observer } from "./observer.ts";

/** The parts of a run that actions operate on. */
export interface ActionTarget {
  readonly cluster: Cluster;
  readonly operator: Operator;
  readonly client: LabClient;
  readonly observer: Observer;
}

interface ActionDefinition {
  readonly usage: string;
  readonly help: string;
  run(target: ActionTarget, nodes: readonly SimNode[], words: readonly string[]): void;
}

/** The delay that a slow disk adds to every sync, in election timeouts. */
const SLOW_SYNC_ELECTION_TIMEOUTS = 0.5;
/** How long a wiped node stays down, in election timeouts. */
const WIPE_DOWNTIME_ELECTION_TIMEOUTS = 1;

/** Cuts or restores both directions of the links between the first node and each of the others. */
function setLinks(
  { cluster: { network } }: ActionTarget,
  [node, ...others]: readonly SimNode[],
  action: "cut" | "restore",
): void {
  for (const other of others) {
    network[action](node.name, other.name);
    network[action](other.name, node.name);
  }
}

function withOthers({ cluster }: ActionTarget, node: SimNode): SimNode[] {
  return [node, ...cluster.nodes.filter((other) => other !== node)];
}

/** The actions, by their first word. The names of nodes follow that word. */
export const ACTIONS: Readonly<Record<string, ActionDefinition>> = {
  crash: {
    usage: "crash n1",
    help: "kill the process; the disk keeps what was written",
    run: (_, [node]) => node.stop("kill"),
  },
  power: {
    usage: "power n1",
    help: "cut the power; data that was not synced may be lost",
    run: (_, [node]) => node.stop("power"),
  },
  start: {
    usage: "start n1",
    help: "start the process again",
    run: ({ cluster }, [node]) => cluster.restart(node),
  },
  pause: {
    usage: "pause n1",
    help: "suspend the process",
    run: (_, [node]) => node.process.pause(),
  },
  resume: {
    usage: "resume n1",
    help: "resume the process; it does not notice that it was paused",
    run: (_, [node]) => node.process.resume(),
  },
  wipe: {
    usage: "wipe n1",
    help: "replace the disk with an empty one; the node returns as a new member",
    run: ({ cluster }, [node]) => {
      cluster.rebuild(node, WIPE_DOWNTIME_ELECTION_TIMEOUTS * cluster.options.electionTimeoutMs);
    },
  },
  cut: {
    usage: "cut n1 n2",
    help: "drop all messages between the two nodes",
    run: (target, nodes) => setLinks(target, nodes, "cut"),
  },
  mend: {
    usage: "mend n1 n2",
    help: "restore the link in both directions",
    run: (target, nodes) => setLinks(target, nodes, "restore"),
  },
  mute: {
    usage: "mute n1 n2",
    help: "drop the messages from the first node to the second",
    run: ({ cluster }, [from, to]) => cluster.network.cut(from.name, to.name),
  },
  unmute: {
    usage: "unmute n1 n2",
    help: "restore the link from the first node to the second",
    run: ({ cluster }, [from, to]) => cluster.network.restore(from.name, to.name),
  },
  isolate: {
    usage: "isolate n1",
    help: "disconnect the node from all others",
    run: (target, [node]) => setLinks(target, withOthers(target, node), "cut"),
  },
  rejoin: {
    usage: "rejoin n1",
    help: "restore all links of the node",
    run: (target, [node]) => setLinks(target, withOthers(target, node), "restore"),
  },
  slow: {
    usage: "slow n1",
    help: "make every disk sync take half an election timeout longer",
    run: ({ cluster }, [node]) => {
      node.disk.setSlow(SLOW_SYNC_ELECTION_TIMEOUTS * cluster.options.electionTimeoutMs);
    },
  },
  quick: {
    usage: "quick n1",
    help: "restore the normal speed of the disk",
    run: (_, [node]) => node.disk.setSlow(0),
  },
  fill: { usage: "fill n1", help: "fill the node's disk", run: (_, [node]) => node.disk.fill(0) },
  free: {
    usage: "free n1",
    help: "free the space on the node's disk",
    run: (_, [node]) => node.disk.setCapacity(null),
  },
  freeze: {
    usage: "freeze n1",
    help: "stop the node's clock while the process keeps running",
    run: (_, [node]) => node.clock.setStopped(true),
  },
  thaw: {
    usage: "thaw n1",
    help: "restart the node's clock",
    run: (_, [node]) => node.clock.setStopped(false),
  },
  timeout: {
    usage: "timeout n1",
    help: "make the node's election timer expire now",
    run: (_, [node]) => {
      const replica = node.replica(0);
      if (replica === undefined) return;
      replica.raft["core"].electionDeadlineMs = node.clock.monotonicMs();
      replica.tickDueMs = 0;
    },
  },
  lead: {
    usage: "lead n1",
    help: "transfer leadership to this node",
    run: ({ operator }, [node]) => operator.transfer(0, node.number),
  },
  members: {
    usage: "members n1 n2 n3",
    help: "change the membership to these nodes",
    run: ({ operator }, nodes) => operator.setVoters(0, nodes.map(({ number }) => number)),
  },
  unheard: {
    usage: "unheard n1",
    help: "drop the node's responses to the client",
    run: ({ cluster }, [node]) => cluster.network.cut(node.name, CLIENT),
  },
  heard: {
    usage: "heard n1",
    help: "deliver the node's responses to the client again",
    run: ({ cluster }, [node]) => cluster.network.restore(node.name, CLIENT),
  },
  burst: {
    usage: "burst 20",
    help: "send this many commands at once",
    run: ({ client }, _, [count]) => client.burst(Number(count)),
  },
  send: {
    usage: "send COMMAND",
    help: "send a command to the leader",
    run: ({ client }, _, words) => client.send(words.join(" "), null),
  },
  ask: {
    usage: "ask n1 COMMAND",
    help: "send a command to this node first",
    run: ({ client }, [node], words) => client.send(words.slice(1).join(" "), node.name),
  },
};

/** The actions that the client itself reports in the event feed. */
const CLIENT_ACTIONS: readonly string[] = ["send", "ask", "burst"];

/** Performs one action. Throws `invalid_argument` if the line is not a valid action. */
export function act(target: ActionTarget, line: string): void {
  const [name, ...words] = line.split(" ");
  const definition = Object.hasOwn(ACTIONS, name) ? ACTIONS[name] : undefined;
  if (definition === undefined) throw invalidAction(line, "there is no such action");
  const nodeCount =
    definition.usage.split(" ").slice(1).filter((word) => /^n\d$/.test(word)).length;
  const nodeNames = words.slice(0, name === "members" ? words.length : nodeCount);
  const nodes = nodeNames.map((word) => {
    const found = target.cluster.nodes.find((node) => node.name === word);
    if (found === undefined) throw invalidAction(line, `there is no node ${word}`);
    return found;
  });
  if (nodes.length < Math.min(1, nodeCount) || (name !== "members" && nodes.length < nodeCount)) {
    throw invalidAction(line, `the usage is ${definition.usage}`);
  }
  if (!CLIENT_ACTIONS.includes(name)) {
    const file = "lib/course/lab/engine/actions.ts";
    target.observer.addEvent("fault", line, {
      text: definition.help,
      source: "external action",
      file,
    });
  }
  definition.run(target, nodes, words);
}

function invalidAction(line: string, reason: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot run the action ${line}: ${reason}`);
}
