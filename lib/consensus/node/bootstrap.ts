/**
 * How a blank node founds a cluster or joins one.
 *
 * *Founding*: only when every node of `--peers` is reachable and none belongs to a cluster. The
 * one with the lowest name fixes the cluster id and the first membership and has all nodes store
 * them (`prepare`); when all have, it becomes a member, and so does every node that learns that
 * another did: a member exists only if all are prepared, so there can be no second founding.
 *
 * *Joining*: a blank node that meets a member never founds. It asks until the cluster's leader
 * has taken it in (`member_plan.ts`), as a learner first, with an empty membership of its own,
 * so that it cannot campaign before it has received the cluster's log.
 *
 * *Equal servers* (`growth`) know their peers by addresses alone. One founds alone where it was given no
 * peers; else only where its own address is among them. Of two founders one votes.
 */

import { binary, type Decoded, list, nullable, record, token, word } from "../../base/codec.ts";
import { sleep } from "../../base/clock.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import { stateOf } from "../../base/failures.ts";
import { FIRST_LEVEL, levelOf } from "../../base/levels.ts";
import type { Packable } from "../../base/msgpack.ts";
import { atLevel, decodeMembership, encodeMembership, NO_MEMBERS } from "../raft/membership.ts";
import type { Membership, NodeInfo, ReplicaId } from "../raft/types.ts";
import type { RemoteIdentity } from "../net/handshake.ts";
import type { NodeContext } from "./context.ts";
import { type Growth, identitiesOf, votersAmong } from "./member_plan.ts";
import { JOIN_METHOD, joinAnswerCodec, joinCodec, type JoinRequest } from "./protocol.ts";

export const HELLO_METHOD = "node.hello";
export const PREPARE_METHOD = "node.prepare";

const helloCodec = record({
  /** `blank`: belongs to nothing; `prepared`: has stored a founding and waits; `member`: takes part. */
  state: word("blank", "prepared", "member"),
  name: token,
  replicaId: token,
  address: token,
  cluster: nullable(token),
  /** What the node replicates, such as `kv`. */
  role: token,
  /** Names in the node's `--peers`, sorted: founders must agree on them. */
  peers: list(token),
});
export type NodeHello = Decoded<typeof helloCodec>;

/** A peer's answer, and the address of `--peers` at which it was reached from here. */
type Reached = NodeHello & { readonly reachedAt: string };

/** A peer that gave no answer, and why. */
interface Unreached {
  readonly missing: string;
}

/** The first membership of a cluster and its permanent name. */
export interface Founding {
  readonly cluster: string;
  readonly membership: Membership;
}

const foundingCodec = record({ cluster: token, membership: binary });

/** What a node keeps durably of its way into a cluster. */
export interface BootstrapStore {
  readonly replicaId: ReplicaId;
  /** Cluster that this node is a member of, by founding or by joining; null: blank. */
  readonly cluster: string | null;
  /** The founding stored by `prepare`, or null. */
  founding(): Founding | null;
  /** Stores a founding durably; replaces an older one that never became effective. */
  prepare(founding: Founding): void;
  /** The prepared founding, or membership by joining `cluster`, becomes effective, durably. */
  becomeMember(cluster: string): void;
  isMember(): boolean;
}

export interface BootstrapOptions extends Pick<NodeContext, "clock" | "logger" | "caller"> {
  /** What this node replicates: nodes of another role are no peers. */
  readonly role: string;
  readonly store: BootstrapStore;
  readonly self: () => NodeInfo;
  /** All nodes of `--peers`, this node included; addresses as seen from here. */
  readonly peers: readonly NodeInfo[];
  /** See `NodeOptions`. */
  readonly growth?: Growth | undefined;
  readonly newClusterId: () => string;
  /** The highest level that a node takes part in; null: it has not said yet. */
  readonly levelOf: (replicaId: ReplicaId) => number | null;
  /** The node stops: give up. */
  readonly stopped: () => boolean;
  /** The leader took a request and named the members. */
  readonly onMembers: (nodes: Membership["nodes"]) => void;
  /** A peer sent its identity and was reached at `address`. */
  readonly onPeer: (replicaId: ReplicaId, address: string) => void;
  /** The node is not in a cluster, and why; each reason at most once a minute. */
  readonly onWaiting?: ((reason: string) => void) | undefined;
}

const RETRY_MS = 100;
const CALL_MS = 1_000;
const ANNOUNCE_MS = 500;
/** Longer than an ordinary election takes. */
const LOCATE_MS = 2_000;
/** What keeps a node from its cluster is repeated in the log after this long. */
const REPEAT_MS = 60_000;
const MOST_STATES = 64;

export class Bootstrap {
  /** When each state was written to the log last. */
  private readonly loggedMs = new Map<string, number>();
  private announcedMs = -Infinity;
  private locateAtMs: number | null = null;
  /** Why the node is not in a cluster, as far as it was seen last. */
  waitingFor = "it asks its peers";

  constructor(private readonly options: BootstrapOptions) {}

  /** Serves {@link HELLO_METHOD}. */
  hello(caller?: Pick<RemoteIdentity, "name" | "role">): Packable {
    const { store } = this.options;
    if (caller?.role === "peer" && this.state() !== "member") this.noticeStranger(caller.name);
    return helloCodec.encode({
      state: this.state(),
      ...this.request(),
      cluster: store.cluster ?? store.founding()?.cluster ?? null,
      role: this.options.role,
      peers: this.peerNames(),
    });
  }

  private peerNames(): readonly string[] {
    return this.options.peers.map(({ name }) => name).sort();
  }

  private noticeStranger(name: string): void {
    if (this.options.growth !== undefined || this.peerNames().includes(name)) return;
    this.report(`${name} names this node in its --peers, and --peers here does not name ${name}`);
  }

  /** Serves {@link PREPARE_METHOD}: refuses unless this node is still free. */
  prepare(params: Packable): Packable {
    const { cluster, membership } = foundingCodec.decode(params, "founding");
    const { store } = this.options;
    if (store.isMember()) {
      throw new TrilogError("wrong_cluster", "Cannot prepare node: it belongs to a cluster");
    }
    const decoded = decodeMembership(membership);
    if (!decoded.voters.includes(store.replicaId)) {
      throw new TrilogError("invalid_membership", "Cannot prepare node: it is not in the founding");
    }
    store.prepare({ cluster, membership: decoded });
    return null;
  }

  /** Ends when this node is a member, by founding or by joining. */
  async run(): Promise<void> {
    const { clock, store, stopped } = this.options;
    while (!store.isMember() && !stopped()) {
      try {
        await this.attempt();
      } catch (thrown) {
        this.report(toTrilogError(thrown).message);
      }
      if (!store.isMember()) await sleep(clock, RETRY_MS);
    }
  }

  private state(): NodeHello["state"] {
    if (this.options.store.isMember()) return "member";
    return this.options.store.founding() === null ? "blank" : "prepared";
  }

  /**
   * A member that the membership lacks, or has under an old address or a former name, asks the
   * leader. `join`: where this node leads, since a leader enters its own address. Never rejects.
   */
  async announce(membership: Membership, join?: (request: JoinRequest) => void): Promise<void> {
    const { clock, logger, growth } = this.options;
    const request = this.request();
    const { name, address, replicaId } = request;
    const own = membership.nodes[replicaId];
    // Of equal servers some never vote; one that takes the place of another asks until it has it.
    const isPlaced = membership.voters.includes(replicaId) ||
      (growth !== undefined && identitiesOf(membership, name).length === 1);
    if (isPlaced && own?.address === address && own.name === name) return;
    if (clock.monotonicMs() - this.announcedMs < ANNOUNCE_MS) return;
    this.announcedMs = clock.monotonicMs();
    try {
      if (join !== undefined) return void join(request);
      const members = Object.values(membership.nodes).filter((member) => member.name !== name);
      const answers = await Promise.all([...this.others(), ...members].map((one) => this.ask(one)));
      await this.askToJoin(answers.filter(isReached));
    } catch (thrown) {
      const { message } = toTrilogError(thrown);
      if (own === undefined) this.report(message);
      else logger.debug("not recorded yet", { reason: message });
    }
  }

  /**
   * A server that stays without a leader asks who answers at the addresses of `--join`. The others may
   * have moved while its own address is in its log already, so that {@link announce} asks nobody.
   */
  locateMembers(hasLeader: boolean): void {
    const { clock, growth } = this.options;
    const nowMs = clock.monotonicMs();
    if (hasLeader) this.locateAtMs = null;
    if (hasLeader || growth === undefined || nowMs < (this.locateAtMs ??= nowMs + LOCATE_MS)) {
      return;
    }
    this.locateAtMs = null;
    for (const peer of this.others()) void this.ask(peer);
  }

  private request(): JoinRequest {
    return { ...this.options.self(), replicaId: this.options.store.replicaId };
  }

  private others(): readonly NodeInfo[] {
    return this.options.peers.filter((peer) => !this.isSelf(peer));
  }

  private isSelf({ name, address }: NodeInfo): boolean {
    const self = this.options.self();
    return this.options.growth === undefined ? name === self.name : address === self.address;
  }

  private async attempt(): Promise<void> {
    const { store, peers, growth } = this.options;
    const others = this.others();
    const answers = await Promise.all(others.map((peer) => this.ask(peer)));
    const hellos = answers.filter(isReached);
    const member = hellos.find(({ state }) => state === "member");
    if (member !== undefined) return await this.follow(member, hellos);
    const missing = answers.flatMap((answer) => isReached(answer) ? [] : [answer.missing]);
    if (missing.length > 0) return this.report(`waiting for ${missing.join(", ")}`);
    const isAsked = others.length < peers.length || peers.length === 0;
    const addresses = others.map(({ address }) => address).join(", ");
    if (!isAsked) return this.report(`waiting: ${addresses} is in no cluster, either`);
    if (growth?.mayFound === false) {
      return this.report("its broker has data of a cluster: it has to join a server of that one");
    }
    const names = this.peerNames().join(",");
    const dissenter = hellos.find((hello) => hello.peers.join() !== names);
    if (dissenter !== undefined) {
      const { name, peers } = dissenter;
      const flag = growth === undefined ? "--peers" : "--join";
      const state = `${names} here, ${peers.join()} at ${name}`;
      return this.report(`${flag} must name the same nodes everywhere: ${state}`);
    }
    const [lowest] = this.peerNames();
    const founder = peers.find(({ name }) => name === lowest);
    if (founder !== undefined && !this.isSelf(founder)) {
      return this.report(`waiting for ${lowest} to found the cluster`);
    }
    const own = helloCodec.decode(this.hello(), "own hello");
    const twin = hellos.find(({ name }) => name === own.name);
    if (twin !== undefined) {
      return this.report(`${twin.reachedAt} has the name ${own.name}, too: give one another --id`);
    }
    const voters = growth === undefined ? hellos.length : votersAmong(hellos.length + 1) - 1;
    const founders = hellos.slice(0, voters);
    await this.found(this.plan([own, ...founders]), founders.map(({ reachedAt }) => reachedAt));
    store.becomeMember(store.founding()!.cluster);
  }

  /** A founding stored before a crash is taken up again if it still names exactly these nodes. */
  private plan(nodes: readonly NodeHello[]): Founding {
    const ids = nodes.map(({ replicaId }) => replicaId).sort();
    const level = Math.min(...ids.map((id) => this.options.levelOf(id) ?? FIRST_LEVEL));
    const earlier = this.options.store.founding();
    const isSame = ids.join() === earlier?.membership.voters.join();
    if (earlier !== null && isSame && levelOf(earlier.membership) <= level) return earlier;
    const infos = nodes.map(({ replicaId, name, address }) => [replicaId, { name, address }]);
    const membership = { ...NO_MEMBERS, voters: ids, nodes: Object.fromEntries(infos) };
    return { cluster: this.options.newClusterId(), membership: atLevel(membership, level) };
  }

  private async found(founding: Founding, others: readonly string[]): Promise<void> {
    const { store, caller, logger } = this.options;
    store.prepare(founding);
    const { cluster, membership } = founding;
    const params = foundingCodec.encode({ cluster, membership: encodeMembership(membership) });
    const options = { deadlineMs: CALL_MS };
    await Promise.all(
      others.map((address) => caller.call(address, PREPARE_METHOD, params, options)),
    );
    const members = Object.values(membership.nodes).map(({ name }) => name).sort().join(",");
    logger.info("founded the cluster", { cluster, members });
  }

  /** Another node is a member: the prepared founding is in force, or this node has to be added. */
  private async follow({ cluster }: Reached, answers: readonly Reached[]): Promise<void> {
    const { store, logger } = this.options;
    if (cluster === null) return;
    const founding = store.founding();
    if (founding?.cluster === cluster && founding.membership.voters.includes(store.replicaId)) {
      logger.info("the founding is in force", { cluster });
      store.becomeMember(cluster);
      return;
    }
    try {
      await this.askToJoin(answers);
    } catch (thrown) {
      const { message } = toTrilogError(thrown);
      return this.report(`asking to be taken into cluster ${cluster}: ${message}`);
    }
    store.becomeMember(cluster);
    logger.info("joined the cluster", { cluster });
  }

  /**
   * The leader takes the request. The others refuse it and name the leader, which is asked next,
   * whether `--peers` names it or not.
   */
  private async askToJoin(answers: readonly Reached[]): Promise<void> {
    const params = joinCodec.encode(this.request());
    const asked = new Set<string>();
    const errors: TrilogError[] = [];
    let next = answers.flatMap(({ state, reachedAt }) => state === "member" ? [reachedAt] : []);
    while (next.length > 0) {
      for (const address of next) asked.add(address);
      const refusals = await Promise.all(next.map((address) => this.askLeader(address, params)));
      if (refusals.includes(null)) return;
      errors.push(...refusals.filter((refusal) => refusal !== null));
      const named = refusals.flatMap((refusal) => refusal?.leader ?? []);
      next = [...new Set(named)].filter((address) => !asked.has(address));
    }
    // What the leader says is more than that the others are not it.
    const refusal = errors.find(({ code }) => code !== "not_leader") ?? errors[0];
    if (refusal !== undefined) throw refusal;
    throw new TrilogError("unavailable", "Cannot join the cluster: no member answers");
  }

  /** Null where the request was taken. */
  private async askLeader(address: string, params: Packable): Promise<TrilogError | null> {
    try {
      const { caller, onMembers } = this.options;
      const answer = await caller.call(address, JOIN_METHOD, params, { deadlineMs: CALL_MS });
      const { membership } = joinAnswerCodec.decode(answer, "join answer");
      onMembers(decodeMembership(membership).nodes);
      return null;
    } catch (thrown) {
      return toTrilogError(thrown);
    }
  }

  private async ask(peer: NodeInfo): Promise<Reached | Unreached> {
    const { caller, onPeer, growth, role } = this.options;
    try {
      const answer = await caller.call(peer.address, HELLO_METHOD, null, { deadlineMs: CALL_MS });
      const hello = helloCodec.decode(answer, "hello");
      if (growth === undefined && hello.name !== peer.name) {
        return { missing: `${peer.name}: ${hello.name} is at ${peer.address}` };
      }
      if (hello.role !== role) {
        const state = `it is of role ${hello.role}, this node is of role ${role}`;
        return { missing: `${peer.name}: ${state}` };
      }
      onPeer(hello.replicaId, peer.address);
      return { ...hello, reachedAt: peer.address };
    } catch (thrown) {
      return { missing: `${peer.name} at ${peer.address} (${stateOf(toTrilogError(thrown))})` };
    }
  }

  /** Logs what the node waits for, each state at most once a minute. */
  private report(state: string): void {
    this.waitingFor = state;
    const nowMs = this.options.clock.monotonicMs();
    const loggedMs = this.loggedMs.get(state);
    if (loggedMs !== undefined && nowMs - loggedMs < REPEAT_MS) return;
    if (this.loggedMs.size >= MOST_STATES) this.loggedMs.clear();
    this.loggedMs.set(state, nowMs);
    this.options.logger.info(`not in a cluster yet: ${state}`);
    this.options.onWaiting?.(state);
  }
}

function isReached(answer: Reached | Unreached): answer is Reached {
  return !("missing" in answer);
}
