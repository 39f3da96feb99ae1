/** What can be done to a run from outside, as lines such as `cut n1 n2`. */

import { TrilogError } from "../../../base/errors.ts";
import type { Cluster } from "../../sim/cluster.ts";
import type { SimNode } from "../../sim/node.ts";
import type { Operator } from "../../sim/operator.ts";
import { CLIENT, type LabClient } from "./client.ts";
import type { Observer } from "./observer.ts";

/** What actions act on. */
export interface Stage {
  readonly cluster: Cluster;
  readonly operator: Operator;
  readonly client: LabClient;
  readonly observer: Observer;
}

interface Verb {
  readonly usage: string;
  readonly help: string;
  run(stage: Stage, nodes: readonly SimNode[], words: readonly string[]): void;
}

/** Added to every sync of a slow disk, in election timeouts. */
const SLOW_TIMEOUTS = 0.5;
/** How long a wiped node is away, in election timeouts. */
const WIPED_TIMEOUTS = 1;

/** Cuts or mends both directions between the first node and each of the others. */
function eachWay(
  { cluster: { network } }: Stage,
  [node, ...others]: readonly SimNode[],
  act: "cut" | "mend",
): void {
  for (const other of others) {
    network[act](node.name, other.name);
    network[act](other.name, node.name);
  }
}

function withOthers({ cluster }: Stage, node: SimNode): SimNode[] {
  return [node, ...cluster.nodes.filter((other) => other !== node)];
}

/** Every action by its first word; names of nodes follow it. */
export const VERBS: Readonly<Record<string, Verb>> = {
  crash: {
    usage: "crash n1",
    help: "kill the process; the disk keeps what was written",
    run: (_, [node]) => node.stop("kill"),
  },
  power: {
    usage: "power n1",
    help: "cut the power; what was not synced may be lost",
    run: (_, [node]) => node.stop("power"),
  },
  start: {
    usage: "start n1",
    help: "start the process again",
    run: ({ cluster }, [node]) => cluster.restart(node),
  },
  pause: {
    usage: "pause n1",
    help: "stop the process without ending it",
    run: (_, [node]) => node.process.pause(),
  },
  resume: {
    usage: "resume n1",
    help: "let it go on; it does not notice the pause",
    run: (_, [node]) => node.process.resume(),
  },
  wipe: {
    usage: "wipe n1",
    help: "replace the disk by an empty one; the node returns as a new member",
    run: ({ cluster }, [node]) => {
      cluster.rebuild(node, WIPED_TIMEOUTS * cluster.options.electionTimeoutMs);
    },
  },
  cut: {
    usage: "cut n1 n2",
    help: "nothing passes between the two",
    run: (stage, nodes) => eachWay(stage, nodes, "cut"),
  },
  mend: {
    usage: "mend n1 n2",
    help: "both directions work again",
    run: (stage, nodes) => eachWay(stage, nodes, "mend"),
  },
  mute: {
    usage: "mute n1 n2",
    help: "nothing passes from the first to the second",
    run: ({ cluster }, [from, to]) => cluster.network.cut(from.name, to.name),
  },
  unmute: {
    usage: "unmute n1 n2",
    help: "the direction from the first to the second works again",
    run: ({ cluster }, [from, to]) => cluster.network.mend(from.name, to.name),
  },
  isolate: {
    usage: "isolate n1",
    help: "cut a node off from all others",
    run: (stage, [node]) => eachWay(stage, withOthers(stage, node), "cut"),
  },
  rejoin: {
    usage: "rejoin n1",
    help: "mend all links of a node",
    run: (stage, [node]) => eachWay(stage, withOthers(stage, node), "mend"),
  },
  slow: {
    usage: "slow n1",
    help: "every sync of its disk takes half an election timeout longer",
    run: ({ cluster }, [node]) => {
      node.disk.setSlow(SLOW_TIMEOUTS * cluster.options.electionTimeoutMs);
    },
  },
  quick: {
    usage: "quick n1",
    help: "the disk is quick again",
    run: (_, [node]) => node.disk.setSlow(0),
  },
  fill: { usage: "fill n1", help: "its disk is full", run: (_, [node]) => node.disk.fill(0) },
  free: {
    usage: "free n1",
    help: "its disk has room again",
    run: (_, [node]) => node.disk.setCapacity(null),
  },
  freeze: {
    usage: "freeze n1",
    help: "its clock stops; the process runs on",
    run: (_, [node]) => node.clock.setStopped(true),
  },
  thaw: {
    usage: "thaw n1",
    help: "its clock goes on",
    run: (_, [node]) => node.clock.setStopped(false),
  },
  timeout: {
    usage: "timeout n1",
    help: "its election timer runs out now",
    run: (_, [node]) => {
      const replica = node.replica(0);
      if (replica === undefined) return;
      replica.raft["core"].electionDeadlineMs = node.clock.monotonicMs();
      replica.tickDueMs = 0;
    },
  },
  lead: {
    usage: "lead n1",
    help: "the leader hands over to this node",
    run: ({ operator }, [node]) => operator.transfer(0, node.number),
  },
  members: {
    usage: "members n1 n2 n3",
    help: "these nodes are to be the members",
    run: ({ operator }, nodes) => operator.want(0, nodes.map(({ number }) => number)),
  },
  unheard: {
    usage: "unheard n1",
    help: "its answers to the client are lost",
    run: ({ cluster }, [node]) => cluster.network.cut(node.name, CLIENT),
  },
  heard: {
    usage: "heard n1",
    help: "its answers reach the client again",
    run: ({ cluster }, [node]) => cluster.network.mend(node.name, CLIENT),
  },
  burst: {
    usage: "burst 20",
    help: "the client sends so many commands at once",
    run: ({ client }, _, [count]) => client.burst(Number(count)),
  },
  send: {
    usage: "send COMMAND",
    help: "the client asks the leader",
    run: ({ client }, _, words) => client.send(words.join(" "), null),
  },
  ask: {
    usage: "ask n1 COMMAND",
    help: "the client asks this node first",
    run: ({ client }, [node], words) => client.send(words.slice(1).join(" "), node.name),
  },
};

/** Actions that the client reports by itself. */
const TO_CLIENT: readonly string[] = ["send", "ask", "burst"];

/** Carries out one line. Throws `invalid_argument` where it is no action. */
export function act(stage: Stage, line: string): void {
  const [name, ...words] = line.split(" ");
  const verb = Object.hasOwn(VERBS, name) ? VERBS[name] : undefined;
  if (verb === undefined) throw wrong(line, "there is no such action");
  const wanted = verb.usage.split(" ").slice(1).filter((word) => /^n\d$/.test(word)).length;
  const named = words.slice(0, name === "members" ? words.length : wanted);
  const nodes = named.map((word) => {
    const found = stage.cluster.nodes.find((node) => node.name === word);
    if (found === undefined) throw wrong(line, `there is no node ${word}`);
    return found;
  });
  if (nodes.length < Math.min(1, wanted) || (name !== "members" && nodes.length < wanted)) {
    throw wrong(line, `it is written ${verb.usage}`);
  }
  if (!TO_CLIENT.includes(name)) {
    const file = "lib/tools/lab/engine/actions.ts";
    stage.observer.note("fault", line, { text: verb.help, source: "done from outside", file });
  }
  verb.run(stage, nodes, words);
}

function wrong(line: string, state: string): TrilogError {
  return new TrilogError("invalid_argument", `Cannot do ${line}: ${state}`);
}
