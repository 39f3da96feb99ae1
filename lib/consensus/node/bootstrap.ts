/**
 * This module makes an empty node bootstrap a new cluster or join an existing one.
 *
 * Bootstrapping happens only if every node in `--peers` is reachable and none belongs to a cluster.
 * The node with the lowest name chooses the cluster id and the first membership (the "bootstrap
 * record") and has all nodes store it (`prepare`). That node then becomes a member. Each of the
 * other prepared nodes becomes a member as soon as it finds a node that is one. A member exists
 * only after all nodes are prepared, so a second bootstrap is impossible.
 *
 * An "empty" node has a new data directory. If it finds a member, it always joins that member's
 * cluster instead of bootstrapping. It retries until the leader has admitted it as a learner (see
 * `member_plan.ts`). It starts with an empty membership, so it cannot campaign before it has
 * received the cluster's log.
 *
 * An empty node that lists only itself may be a member that has lost its disk. It therefore listens
 * for a recall (`recall.ts`) before it bootstraps. A node that has been recalled only joins.
 *
 * With the `growth` option, the nodes are "interchangeable servers" that know their peers only by
 * address, and the leader chooses the voters. Such a server bootstraps alone if it was given no
 * peers. Otherwise it bootstraps only if its own address is among the peers. If exactly two servers
 * bootstrap together, only one of them becomes a voter.
 */

import {
  binary,
  type Decoded,
  list,
  nullable,
  record,
  token,
  word,
} from "../../base/encoding/codec.ts";
import { sleep } from "../../base/time/clock.ts";
import { sentenceOf, toTrilogError, TrilogError } from "../../base/errors.ts";
import { errorReason } from "../../base/async/failures.ts";
import { levelOf, SERVED_LEVEL } from "../../base/levels.ts";
import type { Packable } from "../../base/encoding/msgpack.ts";
import { joined, phrase, sentence, type Text } from "../../base/text/sentence.ts";
import { decodeMembership, encodeMembership, NO_MEMBERS, withLevel } from "../raft/membership.ts";
import type { Raft } from "../raft/raft.ts";
import type { Membership, NodeInfo, ReplicaId } from "../raft/types.ts";
import type { RemoteIdentity } from "../net/handshake/handshake.ts";
import type { NodeContext } from "./context.ts";
import { type Growth, identitiesOf, votersAmong } from "./member_plan.ts";
import {
  JOIN_METHOD,
  joinCodec,
  type JoinRequest,
  joinResponseCodec,
  nodeStatusCodec,
  STATUS_METHOD,
} from "./protocol.ts";
import type { Recall } from "./recall.ts";

export const HELLO_METHOD = "node.hello";
export const PREPARE_METHOD = "node.prepare";

const helloCodec = record({
  /**
   * The node's state: `blank` if it belongs to no cluster, `prepared` if it has stored a bootstrap
   * record, and `member` once it has joined.
   */
  state: word("blank", "prepared", "member"),
  name: token,
  replicaId: token,
  address: token,
  cluster: nullable(token),
  /** The application that the node replicates, such as `kv`. */
  role: token,
  /** The sorted names in the node's `--peers`. All bootstrapping nodes must agree on them. */
  peers: list(token),
});
export type NodeHello = Decoded<typeof helloCodec>;

/** A peer's response, and the address from `--peers` at which it was reached. */
type Reached = NodeHello & { readonly reachedAt: string };

/** A peer that did not respond. `missing` names the peer and gives the reason. */
interface Unreached {
  readonly missing: Text;
}

/** The bootstrap record: the permanent id of a cluster and its first membership. */
export interface BootstrapRecord {
  readonly cluster: string;
  readonly membership: Membership;
}

const bootstrapRecordCodec = record({ cluster: token, membership: binary });

/** The durable bootstrap state of a node. */
export interface BootstrapStore {
  readonly replicaId: ReplicaId;
  /** The cluster that this node is a member of, or null if it belongs to none. */
  readonly cluster: string | null;
  /** Returns the bootstrap record stored by `prepare`, or null. */
  bootstrapRecord(): BootstrapRecord | null;
  /** Stores a bootstrap record durably, replacing an older one that never took effect. */
  prepare(bootstrapRecord: BootstrapRecord): void;
  isMember(): boolean;
}

export interface BootstrapOptions extends Pick<NodeContext, "clock" | "logger" | "caller"> {
  /**
   * The application that this node replicates. Nodes with another role are not accepted as peers.
   */
  readonly role: string;
  readonly store: BootstrapStore;
  /** Durably records that this node is a member of `cluster`, through bootstrapping or joining. */
  readonly becomeMember: (cluster: string) => void;
  readonly self: () => NodeInfo;
  /**
   * All nodes in `--peers`, including this one, with the addresses at which this node reaches them.
   */
  readonly peers: readonly NodeInfo[];
  /** See `NodeOptions`. */
  readonly growth?: Growth | undefined;
  /** See `NodeOptions`. */
  readonly bootstrap?: boolean | undefined;
  readonly newClusterId: () => string;
  /** Returns the highest feature level that a node supports, or null if it is not known yet. */
  readonly levelOf: (replicaId: ReplicaId) => number | null;
  /** Whether the node is stopping, which ends the bootstrap. */
  readonly stopped: () => boolean;
  /** Called with the members when the leader has accepted a join request. */
  readonly onMembers: (nodes: Membership["nodes"]) => void;
  /** Called when a peer with this identity was reached at `address`. */
  readonly onPeer: (replicaId: ReplicaId, address: string) => void;
  /**
   * Called with the reason why the node is not in a cluster yet, at most once per minute for each
   * reason.
   */
  readonly onWaiting?: ((reason: string) => void) | undefined;
  /** If it is set, it is called instead of joining a cluster that has a member of this name. */
  readonly refuseTakeover?: (() => void) | undefined;
}

const RETRY_MS = 100;
/**
 * The rounds for which a lone node listens for a recall. Members dial a lost one at least once a
 * second. Rounds are counted instead of time, so that a pause of this process does not use them up.
 */
const LISTEN_ROUNDS = 15;
/** A recalled node that has a leader to ask has usually joined by then. */
const RECALL_ADVICE_AFTER_MS = 5_000;
const CALL_TIMEOUT_MS = 1_000;
const ANNOUNCE_INTERVAL_MS = 500;
/** The time after which a node assumes that its uncommitted membership entry may be lost. */
const COMMIT_TIMEOUT_MS = 2_000;
/**
 * The time without a leader after which members are searched for. It is longer than an ordinary
 * election.
 */
const LOCATE_MEMBERS_AFTER_MS = 2_000;
/** The interval at which the same reason for waiting is logged again. */
const LOG_INTERVAL_MS = 60_000;
const MAX_LOGGED_REASONS = 64;

export class Bootstrap {
  /** The time at which each reason was last logged. */
  private readonly loggedMs = new Map<string, number>();
  private announcedMs = -Infinity;
  private commitDueMs: number | null = null;
  private locateAtMs: number | null = null;
  private listenedRounds = 0;
  private recall: Recall | null = null;
  private firstRecalledMs = Infinity;
  /** The latest reason why the node is not in a cluster. */
  waitingFor: Text = "it is contacting its peers";

  constructor(private readonly options: BootstrapOptions) {}

  /** Serves {@link HELLO_METHOD}. */
  hello(caller?: Pick<RemoteIdentity, "name" | "role">): Packable {
    const { store } = this.options;
    if (caller?.role === "peer" && this.state() !== "member") this.reportUnlistedPeer(caller.name);
    return helloCodec.encode({
      state: this.state(),
      ...this.request(),
      cluster: store.cluster ?? store.bootstrapRecord()?.cluster ?? null,
      role: this.options.role,
      peers: this.peerNames(),
    });
  }

  /** Makes this empty node join the cluster that has recalled it, and bootstrap no other. */
  recalled(recall: Recall): void {
    const { cluster, sender } = recall;
    if (this.recall?.cluster !== cluster) {
      this.options.logger.info("a member has recalled this node to its cluster", {
        cluster,
        sender,
      });
    }
    this.recall = recall;
    this.firstRecalledMs = Math.min(this.firstRecalledMs, this.options.clock.monotonicMs());
  }

  /** Whether the node still waits for a recall, after which it would bootstrap a cluster alone. */
  get isListening(): boolean {
    const { bootstrap, store } = this.options;
    return bootstrap === undefined && this.listenedRounds < LISTEN_ROUNDS && this.recall === null &&
      !store.isMember() && this.otherPeers().length === 0;
  }

  /** Returns why this node may only join a cluster, or null if it may also bootstrap one. */
  private whyOnlyJoins(): string | null {
    if (this.recall !== null) {
      return `it is a member of cluster ${this.recall.cluster}, which has recalled it`;
    }
    return this.options.bootstrap === false
      ? "it may not bootstrap a cluster, because its option bootstrap is false"
      : null;
  }

  private peerNames(): readonly string[] {
    return this.options.peers.map(({ name }) => name).sort();
  }

  private reportUnlistedPeer(name: string): void {
    if (this.options.growth !== undefined || this.peerNames().includes(name)) return;
    const [its, own] = [phrase("peers_of_other_node", "--peers"), phrase("own_peers", "--peers")];
    this.report(
      sentence`${name} lists this node in its ${its}, but this node's ${own} does not list ${name}`,
    );
  }

  /** Serves {@link PREPARE_METHOD}. Refuses if this node already belongs to a cluster. */
  prepare(params: Packable): Packable {
    const { cluster, membership } = bootstrapRecordCodec.decode(params, "founding");
    const { store } = this.options;
    if (store.isMember()) {
      throw new TrilogError(
        "wrong_cluster",
        "Cannot prepare node: it already belongs to a cluster",
      );
    }
    const reason = this.whyOnlyJoins();
    if (reason !== null) throw new TrilogError("wrong_cluster", `Cannot prepare node: ${reason}`);
    const decoded = decodeMembership(membership);
    if (!decoded.voters.includes(store.replicaId)) {
      throw new TrilogError(
        "invalid_membership",
        "Cannot prepare node: it is not in the new cluster's first membership",
      );
    }
    store.prepare({ cluster, membership: decoded });
    return null;
  }

  /** Resolves when this node has become a member or is stopping. */
  async run(): Promise<void> {
    const { clock, logger, store, stopped } = this.options;
    if (this.isListening) logger.info("waiting 1.5 s for a recall before bootstrapping a cluster");
    while (!store.isMember() && !stopped()) {
      try {
        if (!this.isListening) await this.attempt();
      } catch (thrown) {
        this.report(sentenceOf(toTrilogError(thrown)));
      }
      if (!store.isMember()) await sleep(clock, RETRY_MS);
      this.listenedRounds += 1;
    }
  }

  private state(): NodeHello["state"] {
    if (this.options.store.isMember()) return "member";
    return this.options.store.bootstrapRecord() === null ? "blank" : "prepared";
  }

  /**
   * Asks the leader to update the membership if this node is missing from it or is listed with an
   * outdated address or name. It also asks if its entry stays uncommitted, because a leader that has
   * lost the entry never contacts this node again. If this node is the leader, `join` handles the
   * request locally. Never rejects.
   */
  async announce(
    { membership, committedMembership }: Pick<Raft, "membership" | "committedMembership">,
    join?: (request: JoinRequest) => void,
  ): Promise<void> {
    const { clock, logger } = this.options;
    const request = this.request();
    const { name, replicaId } = request;
    const localNode = membership.nodes[replicaId];
    const isAdmitted = this.isAdmittedIn(membership);
    if (isAdmitted && !this.isAdmittedIn(committedMembership)) {
      this.commitDueMs ??= clock.monotonicMs() + COMMIT_TIMEOUT_MS;
    } else this.commitDueMs = null;
    if (isAdmitted && clock.monotonicMs() < (this.commitDueMs ?? Infinity)) return;
    if (clock.monotonicMs() - this.announcedMs < ANNOUNCE_INTERVAL_MS) return;
    this.announcedMs = clock.monotonicMs();
    try {
      if (join !== undefined) return void join(request);
      const members = Object.values(membership.nodes).filter((member) => member.name !== name);
      const responses = await Promise.all(
        [...this.otherPeers(), ...members.length > 0 ? members : this.recallers()].map((peer) =>
          this.sendHello(peer)
        ),
      );
      await this.requestToJoin(responses.filter(isReached));
    } catch (thrown) {
      const message = sentenceOf(toTrilogError(thrown));
      if (localNode === undefined) this.report(message);
      else logger.debug("this node's membership entry is not updated yet", { reason: message });
    }
  }

  private isAdmittedIn(membership: Membership): boolean {
    const { name, address, replicaId } = this.request();
    const localNode = membership.nodes[replicaId];
    if (localNode?.address !== address || localNode.name !== name) return false;
    // An interchangeable server may stay a learner forever, so it counts as admitted once it is the
    // only identity with its name. A server that replaces another therefore keeps asking until the
    // old identity is removed.
    return membership.voters.includes(replicaId) ||
      (this.options.growth !== undefined && identitiesOf(membership, name).length === 1);
  }

  /**
   * Probes the addresses in `--join` if the server has had no leader for a while, because the other
   * servers may have moved. {@link announce} would not find them, because it contacts nobody while
   * this server's own address is correct.
   */
  locateMembers(hasLeader: boolean): void {
    const { clock, growth } = this.options;
    const nowMs = clock.monotonicMs();
    if (hasLeader) this.locateAtMs = null;
    if (
      hasLeader || growth === undefined ||
      nowMs < (this.locateAtMs ??= nowMs + LOCATE_MEMBERS_AFTER_MS)
    ) {
      return;
    }
    this.locateAtMs = null;
    for (const peer of this.otherPeers()) void this.sendHello(peer);
  }

  private request(): JoinRequest {
    return { ...this.options.self(), replicaId: this.options.store.replicaId };
  }

  /** Returns the members that a recall has named, apart from the listed peers. */
  private recallers(): readonly NodeInfo[] {
    const listed = new Set(this.otherPeers().map(({ address }) => address));
    return this.recall?.members.filter(({ address }) => !listed.has(address)) ?? [];
  }

  otherPeers(): readonly NodeInfo[] {
    return this.options.peers.filter((peer) => !this.isSelf(peer));
  }

  private isSelf({ name, address }: NodeInfo): boolean {
    const self = this.options.self();
    return this.options.growth === undefined ? name === self.name : address === self.address;
  }

  private async attempt(): Promise<void> {
    const { store, peers, growth } = this.options;
    const otherPeers = this.otherPeers();
    const responses = await Promise.all(
      [...otherPeers, ...this.recallers()].map((peer) => this.sendHello(peer)),
    );
    const hellos = responses.filter(isReached);
    const member = hellos.find(({ state }) => state === "member");
    if (member !== undefined) return await this.enterClusterOf(member, hellos);
    const missing = responses.flatMap((response) => isReached(response) ? [] : [response.missing]);
    if (missing.length > 0) return this.report(sentence`waiting for ${joined(missing, ", ")}`);
    const whyOnlyJoins = this.whyOnlyJoins();
    if (whyOnlyJoins !== null) return this.report(`waiting for a member: ${whyOnlyJoins}`);
    const isListed = otherPeers.length < peers.length || peers.length === 0;
    const addresses = otherPeers.map(({ address }) => address).join(", ");
    if (!isListed) return this.report(`waiting: ${addresses} is not in a cluster either`);
    if (growth?.mayBootstrap === false) {
      return this.report(
        "its broker has data from an existing cluster, so it must join a server of that " +
          "cluster",
      );
    }
    const names = this.peerNames().join(",");
    const mismatched = hellos.find((hello) => hello.peers.join() !== names);
    if (mismatched !== undefined) {
      const { name, peers } = mismatched;
      const flag = growth === undefined ? phrase("peers_setting", "--peers") : "--join";
      const state = `this node lists ${names}, but ${name} lists ${peers.join()}`;
      return this.report(sentence`${flag} must name the same nodes everywhere: ${state}`);
    }
    const [lowest] = this.peerNames();
    const coordinator = peers.find(({ name }) => name === lowest);
    if (coordinator !== undefined && !this.isSelf(coordinator)) {
      return this.report(`waiting for ${lowest} to bootstrap the cluster`);
    }
    const localNode = helloCodec.decode(this.hello(), "own hello");
    const sameName = hellos.find(({ name }) => name === localNode.name);
    if (sameName !== undefined) {
      const state = `${sameName.reachedAt} also has the name ${localNode.name}`;
      const other = phrase("different_name", "a different --id");
      return this.report(sentence`${state}; give one of them ${other}`);
    }
    const voters = growth === undefined ? hellos.length : votersAmong(hellos.length + 1) - 1;
    const otherVoters = hellos.slice(0, voters);
    await this.prepareAll(
      this.plan([localNode, ...otherVoters]),
      otherVoters.map(({ reachedAt }) => reachedAt),
    );
    this.options.becomeMember(store.bootstrapRecord()!.cluster);
  }

  /**
   * Returns the bootstrap record for these nodes. A record stored before a crash is reused if it
   * names exactly the same nodes.
   */
  private plan(nodes: readonly NodeHello[]): BootstrapRecord {
    const ids = nodes.map(({ replicaId }) => replicaId).sort();
    const level = Math.min(...ids.map((id) => this.options.levelOf(id) ?? SERVED_LEVEL));
    const storedRecord = this.options.store.bootstrapRecord();
    const isSame = ids.join() === storedRecord?.membership.voters.join();
    if (storedRecord !== null && isSame && levelOf(storedRecord.membership) <= level) {
      return storedRecord;
    }
    const infos = nodes.map(({ replicaId, name, address }) => [replicaId, { name, address }]);
    const membership = { ...NO_MEMBERS, voters: ids, nodes: Object.fromEntries(infos) };
    return { cluster: this.options.newClusterId(), membership: withLevel(membership, level) };
  }

  private async prepareAll(
    bootstrapRecord: BootstrapRecord,
    otherPeers: readonly string[],
  ): Promise<void> {
    const { store, caller, logger } = this.options;
    store.prepare(bootstrapRecord);
    const { cluster, membership } = bootstrapRecord;
    const params = bootstrapRecordCodec.encode({
      cluster,
      membership: encodeMembership(membership),
    });
    const options = { deadlineMs: CALL_TIMEOUT_MS };
    await Promise.all(
      otherPeers.map((address) => caller.call(address, PREPARE_METHOD, params, options)),
    );
    const members = Object.values(membership.nodes).map(({ name }) => name).sort().join(",");
    logger.info("bootstrapped the cluster", { cluster, members });
  }

  /**
   * Enters the cluster of an existing member, either through the prepared bootstrap record or by
   * joining.
   */
  private async enterClusterOf(member: Reached, responses: readonly Reached[]): Promise<void> {
    const { store, logger, refuseTakeover } = this.options;
    const { cluster } = member;
    if (cluster === null) return;
    const bootstrapRecord = store.bootstrapRecord();
    if (
      bootstrapRecord?.cluster === cluster &&
      bootstrapRecord.membership.voters.includes(store.replicaId)
    ) {
      logger.info("the prepared bootstrap has taken effect", { cluster });
      this.options.becomeMember(cluster);
      return;
    }
    try {
      if (refuseTakeover !== undefined && await this.isNameTakenAt(member)) return refuseTakeover();
      await this.requestToJoin(responses);
    } catch (thrown) {
      const message = sentenceOf(toTrilogError(thrown));
      return this.report(sentence`asking to join cluster ${cluster}: ${message}`);
    }
    this.options.becomeMember(cluster);
    logger.info("joined the cluster", { cluster });
  }

  /** Returns whether this node would replace a member. Rejects if `member` cannot tell yet. */
  private async isNameTakenAt({ name, reachedAt }: Reached): Promise<boolean> {
    const options = { deadlineMs: CALL_TIMEOUT_MS };
    const response = await this.options.caller.call(reachedAt, STATUS_METHOD, null, options);
    const { members } = nodeStatusCodec.decode(response, "status");
    if (members.length === 0) {
      throw new TrilogError("unavailable", `Cannot list the members: ${name} has just joined`);
    }
    const self = this.request();
    return members.some((member) => member.name === self.name) &&
      !members.some((member) => member.replicaId === self.replicaId);
  }

  /**
   * Sends a join request to the members. Followers refuse it and name the leader, which is tried
   * next even if it is not in `--peers`.
   */
  private async requestToJoin(responses: readonly Reached[]): Promise<void> {
    const params = joinCodec.encode(this.request());
    const triedAddresses = new Set<string>();
    const errors: TrilogError[] = [];
    let next = responses.flatMap(({ state, reachedAt }) => state === "member" ? [reachedAt] : []);
    while (next.length > 0) {
      for (const address of next) triedAddresses.add(address);
      const refusals = await Promise.all(
        next.map((address) => this.sendJoinRequest(address, params)),
      );
      if (refusals.includes(null)) return;
      errors.push(...refusals.filter((refusal) => refusal !== null));
      const leaderAddresses = refusals.flatMap((refusal) => refusal?.leader ?? []);
      next = [...new Set(leaderAddresses)].filter((address) => !triedAddresses.has(address));
    }
    // The leader's refusal is more informative than a follower's `not_leader`.
    const refusal = errors.find(({ code }) => code !== "not_leader") ?? errors[0];
    if (refusal !== undefined) throw refusal;
    throw new TrilogError("unavailable", "Cannot join the cluster: no member answers");
  }

  /**
   * Sends a join request to one address. Returns the refusal, or null if the request was accepted.
   */
  private async sendJoinRequest(address: string, params: Packable): Promise<TrilogError | null> {
    try {
      const { caller, onMembers } = this.options;
      const response = await caller.call(address, JOIN_METHOD, params, {
        deadlineMs: CALL_TIMEOUT_MS,
      });
      const { membership } = joinResponseCodec.decode(response, "join answer");
      onMembers(decodeMembership(membership).nodes);
      return null;
    } catch (thrown) {
      return toTrilogError(thrown);
    }
  }

  private async sendHello(peer: NodeInfo): Promise<Reached | Unreached> {
    const { caller, onPeer, growth, role } = this.options;
    try {
      const response = await caller.call(peer.address, HELLO_METHOD, null, {
        deadlineMs: CALL_TIMEOUT_MS,
      });
      const hello = helloCodec.decode(response, "hello");
      if (growth === undefined && hello.name !== peer.name) {
        return { missing: `${peer.name}: the node at ${peer.address} is named ${hello.name}` };
      }
      if (hello.role !== role) {
        const state = `it has the role ${hello.role}, but this node has the role ${role}`;
        return { missing: `${peer.name}: ${state}` };
      }
      onPeer(hello.replicaId, peer.address);
      return { ...hello, reachedAt: peer.address };
    } catch (thrown) {
      const reason = errorReason(toTrilogError(thrown));
      return { missing: sentence`${peer.name} at ${peer.address} (${reason})` };
    }
  }

  /** Logs what the node is waiting for, at most once per minute for each reason. */
  private report(reason: Text): void {
    const nowMs = this.options.clock.monotonicMs();
    const isStuck = nowMs - this.firstRecalledMs >= RECALL_ADVICE_AFTER_MS;
    const state = isStuck ? sentence`${reason}. ${adviceAfter(this.recall!)}` : reason;
    this.waitingFor = state;
    const loggedMs = this.loggedMs.get(String(state));
    if (loggedMs !== undefined && nowMs - loggedMs < LOG_INTERVAL_MS) return;
    if (this.loggedMs.size >= MAX_LOGGED_REASONS) this.loggedMs.clear();
    this.loggedMs.set(String(state), nowMs);
    this.options.logger.info(sentence`not in a cluster yet: ${state}`);
    this.options.onWaiting?.(String(state));
  }
}

/** One survivor without a majority would otherwise keep an operator from restoring a backup. */
function adviceAfter({ sender }: Recall): string {
  return `Member ${sender} has recalled this node, so it bootstraps no cluster. If the majority of ` +
    `that cluster is lost, either recover it from ${sender}, or stop ${sender} and restart this node`;
}

function isReached(response: Reached | Unreached): response is Reached {
  return !("missing" in response);
}
