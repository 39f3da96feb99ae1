/**
 * A server of one replicated machine: the bank, the key-value store, the managers. It founds or
 * joins its cluster, replicates commands, and answers questions.
 */

import type { Timer } from "../../base/clock.ts";
import { FIRST_LEVEL, levelOf } from "../../base/levels.ts";
import { limits } from "../../base/limits.ts";
import { PacedLog } from "../../base/paced_log.ts";
import { every } from "../../base/periodic.ts";
import { toTrilogError, TrilogError } from "../../base/errors.ts";
import type { Packable } from "../../base/msgpack.ts";
import { atLevel, NO_MEMBERS } from "../raft/membership.ts";
import type { Membership, NodeInfo, RaftStatus } from "../raft/types.ts";
import { takeCensus } from "../storage/groups.ts";
import { setAside } from "../storage/identity.ts";
import { groupDirectory } from "../storage/layout.ts";
import { corrupt } from "../storage/corrupt_file.ts";
import { openSegmentLog } from "../storage/segment_log.ts";
import type { LogStore, OpenOptions } from "../storage/store.ts";
import { Bootstrap, HELLO_METHOD, PREPARE_METHOD } from "./bootstrap.ts";
import { CatchUp, type CaughtUp } from "./catch_up.ts";
import type { NodeContext } from "./context.ts";
import { GroupService, PROPOSE_METHOD, type ReadMode } from "./group_service.ts";
import { LEVEL_METHOD, LevelService } from "./level_service.ts";
import { type Growth, whyFormer } from "./member_plan.ts";
import { MemberService } from "./member_service.ts";
import {
  COMMANDS_METHOD,
  commandsCodec,
  JOIN_METHOD,
  joinCodec,
  MEMBER_METHOD,
  type NodeStatus,
  nodeStatusCodec,
  outcomesCodec,
  QUERIES_METHOD,
  queriesCodec,
  STATUS_METHOD,
} from "./protocol.ts";
import type { Reach } from "../net/rpc.ts";
import { type ProcessOptions, ServerProcess } from "../multiraft/process.ts";
import { raiseBeforeCommand } from "../multiraft/raising.ts";
import { type LeaseOptions, raftOptions } from "../multiraft/raft_options.ts";
import type { Replica } from "../multiraft/replica.ts";
import type { ReplicaObserver } from "../multiraft/replica_types.ts";
import { SessionMachine } from "./sessions.ts";
import type { Outcome } from "./turn_batches.ts";
import type { StateMachine } from "../multiraft/state_machine.ts";
import { EventLog, type EventWords } from "./event_log.ts";

/** A machine that may remember the requests of its clients. */
export type RememberingMachine = StateMachine & {
  /** Requests remembered so far, ever; their number is part of new request ids. */
  readonly requestsSeen?: number;
};

export interface NodeOptions extends Omit<ProcessOptions, "addressesOf" | "onMembership"> {
  /** Group id, such as `atm`: the same on all nodes. */
  readonly group: string;
  /** What the node is, for people and for its data directory; the group's id by default. */
  readonly role?: string;
  /** Made again for each start; the node adds sessions around it. */
  readonly machine: () => RememberingMachine;
  /** All nodes of `--peers`, this one included; addresses as seen from here. */
  readonly peers: readonly NodeInfo[];
  /** A segment of the log is closed at this size, and a checkpoint taken. */
  readonly segmentBytes: number;
  readonly spareBytes?: OpenOptions["spareBytes"];
  /**
   * Which connections may send commands and questions and change members by the node's own methods;
   * default `clients`. With `peers`, the owner's methods check the rights of clients.
   */
  readonly reach?: Reach;
  /** How questions are answered; default `index`. */
  readonly reads?: ReadMode;
  /** Leader leases (see `RaftOptions`); none by default. The same on all nodes. */
  readonly lease?: LeaseOptions;
  /**
   * The node is one of equal servers: it knows `peers` by their addresses alone, whoever has the token
   * may join, and the leader decides who votes.
   */
  readonly growth?: Growth;
  /** Silence after which a blank node elsewhere takes a member's name; default one minute. */
  readonly takeoverMs?: number;
  /** See `LevelServiceOptions.afterMs`. */
  readonly levelAfterMs?: number;
  /** Called when this node has again what it had missed while it was away. */
  readonly onCaughtUp?: (caughtUp: CaughtUp) => void;
  /** The node is not in a cluster yet, and why; see `Bootstrap`. */
  readonly onWaiting?: (reason: string) => void;
  /** The log has a line for each event of the consensus, with requests in these words. */
  readonly events?: EventWords;
}

export class Node {
  readonly process: ServerProcess;
  readonly service: GroupService;
  /** This node's replica; null until it belongs to a cluster. Others only read it. */
  replica: Replica | null = null;
  /** The machine that is replicated, without the sessions around it. */
  readonly machine: RememberingMachine;
  private readonly bootstrap: Bootstrap;
  /** Looks after the group's level. */
  readonly levels: LevelService;
  /** Adds and removes members, wherever the leader is. */
  readonly membership: MemberService;
  private readonly requestLog: PacedLog;
  private readonly catchUp = new CatchUp((caughtUp) => this.caughtUp(caughtUp));
  /** What is replicated: the machine with the memory of its clients and its invitations. */
  private readonly replicated: SessionMachine;
  /** Addresses in force when this process started: `--peers` names these. */
  private readonly firstAddresses = new Map<string, string>();
  private careTimer: Timer | null = null;
  private stopping = false;

  private constructor(private readonly options: NodeOptions) {
    this.requestLog = new PacedLog(options.logger, options.clock);
    this.machine = options.machine();
    this.replicated = new SessionMachine(this.machine);
    const role = options.role ?? options.group;
    this.process = new ServerProcess({
      ...options,
      advertise: options.advertise ?? ownAddress(options),
      addressesOf: (_, node) => this.dialAddresses(node),
      whyFormer: (name) =>
        this.replica === null ? undefined : whyFormer(this.replica.raft.membership, name),
      onMembership: (_, membership, previous) => this.membershipCommitted(membership, previous),
      onFatal: (error) => this.fatal(error),
      requireKnownState: (state) => this.replicated.requireKnown(state),
      wantedLevel: () => this.foundedLevel,
    }, role);
    const { clock, logger, random, reads, electionTimeoutMs, growth } = options;
    const context: NodeContext = {
      clock,
      logger,
      caller: this.process.caller,
      replica: () => this.replica,
      addressOf: (id) => {
        const node = this.replica?.raft.membership.nodes[id];
        return node && this.dialAddresses(node)[0];
      },
    };
    const waitingFor = () => this.bootstrap.waitingFor;
    this.service = new GroupService({ ...context, random, waitingFor, reads });
    this.membership = new MemberService({
      ...context,
      rules: { electionTimeoutMs, takeoverMs: options.takeoverMs ?? limits.takeoverMs, growth },
      invitations: () => this.replicated.invitations,
      handOver: () => this.process.startHandOver(),
    });
    const afterMs = options.levelAfterMs;
    this.levels = new LevelService({ ...context, process: this.process, afterMs });
    this.bootstrap = this.newBootstrap(context, role);
  }

  private newBootstrap(context: NodeContext, role: string): Bootstrap {
    const { options } = this;
    const { directory } = this.process;
    return new Bootstrap({
      ...context,
      role,
      store: directory,
      self: () => ({ name: options.name, address: this.process.address }),
      peers: options.peers,
      growth: options.growth,
      newClusterId: options.newIdentity,
      levelOf: (id) => this.process.levelOfPeer(id),
      stopped: () => this.stopping,
      onMembers: (nodes) => this.noteAddresses(nodes),
      onPeer: (id, address) => {
        if (id === directory.replicaId) return;
        // A member keeps the address of the membership first, since a change of that ends its connection.
        // It may have moved, though, and only a leader can record that: the election needs this address.
        const isMember = this.replica?.raft.membership.nodes[id] !== undefined;
        if (isMember) this.process.peers.noteAddress(id, address);
        else this.process.peers.setAddress(id, address);
      },
      onWaiting: options.onWaiting,
    });
  }

  /**
   * Opens the data directory, binds the port and starts; founding or joining goes on in the
   * background. A directory whose log has rotted is set aside where peers can rebuild it.
   */
  static start(options: NodeOptions): Node {
    const node = new Node(options);
    try {
      if (node.process.directory.isMember()) node.openGroup();
    } catch (thrown) {
      node.process.abandon();
      const error = toTrilogError(thrown);
      if (error.code !== "corrupt" || !hasPeers(options)) throw error;
      options.logger.error("the log has rotted: it is set aside and rebuilt from the peers", {
        reason: error.message,
      });
      fence(options);
      return Node.start(options);
    }
    node.serve();
    return node;
  }

  /** Address really bound. */
  get address(): string {
    return this.process.bound;
  }

  /**
   * What the founders agreed on. The first leader enters it into the log: there those that join later
   * find it, too.
   */
  get foundedLevel(): number {
    return levelOf(this.process.directory.founding()?.membership ?? {});
  }

  /** Requests that the machine has remembered so far. */
  get requests(): number {
    return this.machine.requestsSeen ?? 0;
  }

  status(): NodeStatus {
    const { directory, address } = this.process;
    const { replicaId, cluster } = directory;
    const base = { name: this.options.name, replicaId, address, cluster };
    if (this.replica === null) return { ...base, ...BLANK };
    const status = this.replica.status();
    const nowMs = this.options.clock.monotonicMs();
    const leader = status.leader === null ? undefined : status.membership.nodes[status.leader];
    return {
      ...base,
      role: status.membership.learners.includes(status.id) ? "learner" : status.role,
      term: status.term,
      leader: leader?.name ?? null,
      leaderAddress: leader?.address ?? null,
      commit: status.commit,
      applied: status.applied,
      lastIndex: status.last.index,
      members: memberStatuses(status, this.process.host, nowMs),
      caughtUp: this.catchUp.status(nowMs),
    };
  }

  /** Hands leadership over, then stops; nothing acknowledged is lost either way. */
  async stop(): Promise<void> {
    if (this.stopping) return;
    this.stopping = true;
    this.careTimer?.cancel();
    await this.process.handOver(1_000);
    await this.process.stop();
  }

  private serve(): void {
    const { rpc } = this.process;
    rpc.handle(HELLO_METHOD, (_, { caller }) => this.bootstrap.hello(caller), "peers");
    rpc.handle(PREPARE_METHOD, (params) => this.bootstrap.prepare(params), "peers");
    rpc.handle(
      JOIN_METHOD,
      (params) => this.membership.join(joinCodec.decode(params, "join request")),
      "peers",
    );
    rpc.handle(PROPOSE_METHOD, (params) => this.service.servePropose(params), "peers");
    const { reach } = this.options;
    rpc.handle(COMMANDS_METHOD, (params) => this.serveCommands(params), reach);
    rpc.handle(QUERIES_METHOD, (params) => this.serveQueries(params), reach);
    rpc.handle(MEMBER_METHOD, (params, call) => this.membership.serve(params, call), reach);
    rpc.handle(LEVEL_METHOD, (params) => this.levels.serve(params), reach);
    rpc.handle(STATUS_METHOD, () => nodeStatusCodec.encode(this.status()));
    this.process.listen();
    void this.enterCluster();
    this.careTimer = every(this.options.clock, 100, () => this.care());
  }

  private async enterCluster(): Promise<void> {
    if (this.replica !== null) return;
    try {
      await this.bootstrap.run();
      if (!this.stopping) this.openGroup();
    } catch (error) {
      this.fatal(error);
    }
  }

  /**
   * Opens the group's log. It is made only once in the life of this identity: after that a missing
   * one is damage, since a log created again would have forgotten votes and acknowledged entries.
   */
  private openLog(): LogStore {
    const { directory } = this.process;
    const { disk, group, segmentBytes, spareBytes, logger } = this.options;
    const { sound, lost, unnamed } = takeCensus(disk, directory.stored);
    if (lost.length > 0) throw lost[0].fault;
    const found = [...sound, ...unnamed][0];
    const number = found?.number ?? 1;
    const founding = directory.founding();
    const founder = founding?.cluster === directory.cluster;
    const store = openSegmentLog(disk, {
      identity: { cluster: directory.cluster!, group, replica: directory.replicaId },
      directory: groupDirectory(number),
      bootstrap: founder ? atLevel(founding!.membership, FIRST_LEVEL) : NO_MEMBERS,
      ...{ segmentBytes, spareBytes, logger },
    });
    if (sound.length > 0 && directory.groups !== null) return store;
    const { hardState, last } = store.recovered;
    if (unnamed.length > 0 && hardState.term + last.index > 0) {
      store.close();
      throw corrupt(groupDirectory(number), 0, "the identity file does not name this log");
    }
    directory.setGroups([{ number, group }]);
    return store;
  }

  private openGroup(): void {
    const { options } = this;
    const store = this.openLog();
    const { memberships, baseMembership } = store.recovered;
    const { nodes, voters } = memberships[memberships.length - 1]?.membership ?? baseMembership;
    for (const node of Object.values(nodes)) this.firstAddresses.set(node.name, node.address);
    this.replica = this.process.host.open({
      group: options.group,
      machine: this.replicated,
      store,
      raft: raftOptions(options, options.lease),
      compaction: "previous",
      observer: this.observer(),
    });
    if (voters.join() === this.process.directory.replicaId) this.replica.step({ kind: "campaign" });
  }

  private caughtUp(caughtUp: CaughtUp): void {
    const { entries, from } = caughtUp;
    this.options.logger.info("caught up", { entries, from });
    this.options.onCaughtUp?.(caughtUp);
  }

  private observer(): ReplicaObserver {
    const { events: words, logger, clock, heartbeatMs } = this.options;
    if (words === undefined || !logger.enabled("info")) return this.catchUp;
    return new EventLog({ logger, clock, words, heartbeatMs, inner: this.catchUp });
  }

  private async serveCommands(params: Packable): Promise<Packable> {
    const { commands, deadlineMs } = commandsCodec.decode(params, "commands");
    this.logRequests(commands, this.options.events?.command);
    return this.answer(await this.service.commands(commands, deadlineMs));
  }

  private async serveQueries(params: Packable): Promise<Packable> {
    const { questions, stale, deadlineMs } = queriesCodec.decode(params, "questions");
    this.logRequests(questions, this.options.events?.question);
    return this.answer(await this.service.queries(questions, stale, deadlineMs));
  }

  /** Outcomes for a client; where all are one error, that is the error of the call. */
  private answer(outcomes: readonly Outcome[]): Packable {
    const [first] = outcomes;
    if (first instanceof TrilogError && outcomes.every((outcome) => outcome === first)) throw first;
    return outcomesCodec.encode({ outcomes, requests: this.requests });
  }

  private logRequests(
    requests: readonly Uint8Array[],
    words: ((request: Uint8Array) => string) | undefined,
  ): void {
    if (words === undefined || requests.length === 0) return;
    const last = requests[requests.length - 1];
    this.requestLog.write("requests received", () => ({ last: words(last) }), "", requests.length);
  }

  /**
   * Where a member is dialled: `--peers` says how this node reaches it, unless the member has
   * moved since this process started. The other address is kept for when that one fails.
   */
  private dialAddresses(node: NodeInfo): readonly string[] {
    const configured = this.options.peers.find(({ name }) => name === node.name);
    // `--join` has no names. A server that is named after its first address may have left it to another.
    if (configured === undefined || this.options.growth !== undefined) return [node.address];
    const first = this.firstAddresses.get(node.name) ?? node.address;
    this.firstAddresses.set(node.name, first);
    const both = [configured.address, node.address];
    return node.address === first ? both : both.reverse();
  }

  /** A learner answers members that neither its log nor `--peers` names yet. */
  private noteAddresses(nodes: Membership["nodes"]): void {
    const { directory, peers } = this.process;
    for (const [id, node] of Object.entries(nodes)) {
      const [address, ...others] = this.dialAddresses(node);
      if (id !== directory.replicaId) peers.setAddress(id, address, others);
    }
  }

  /** Identities that are members no more are never listened to again. */
  private membershipCommitted(membership: Membership, previous: Membership): void {
    for (const id of Object.keys(previous.nodes)) {
      if (membership.nodes[id] !== undefined) continue;
      if (id !== this.process.directory.replicaId) this.process.supersede(id);
      else this.endAsFormer(whyFormer(membership, this.options.name));
    }
  }

  private endAsFormer(why: string): void {
    this.fatal(new TrilogError("superseded", `Cannot take part as ${this.options.name}: ${why}`));
  }

  /** Looks after joins, and after this node's own place in the membership. */
  private care(): void {
    const replica = this.replica;
    if (this.stopping || replica === null) return;
    raiseBeforeCommand(replica, this.foundedLevel);
    this.membership.tick();
    this.levels.tick();
    if (replica.raft.isRemoved) {
      const why = "it was removed, or another identity took its place, while it was away";
      return this.endAsFormer(why);
    }
    const join = replica.isLeader ? this.membership.join.bind(this.membership) : undefined;
    void this.bootstrap.announce(replica.raft.membership, join);
    this.bootstrap.locateMembers(replica.raft.leader !== null);
  }

  private fatal(thrown: unknown): void {
    const error = toTrilogError(thrown);
    if (this.stopping) return;
    this.stopping = true;
    this.careTimer?.cancel();
    this.process.host.stop();
    const isNeeded = this.replica?.repair.canBeRebuilt === false;
    if (error.code === "corrupt" && hasPeers(this.options) && !isNeeded) {
      this.process.directory.close();
      try {
        fence(this.options);
      } catch (thrown) {
        this.options.logger.error("the rotted log is set aside later", { reason: `${thrown}` });
      }
    }
    this.options.onFatal(error);
  }
}

function ownAddress(options: NodeOptions): string | undefined {
  return options.peers.find(({ name }) => name === options.name)?.address;
}

/** What a node says of a group while it belongs to none. */
const BLANK: Omit<NodeStatus, "name" | "replicaId" | "address" | "cluster"> = {
  role: "blank",
  term: 0,
  leader: null,
  leaderAddress: null,
  commit: 0,
  applied: 0,
  lastIndex: 0,
  members: [],
  caughtUp: null,
};

/** Sorted by name; the leader alone knows how far the others are. */
function memberStatuses(
  { membership, progress, last }: RaftStatus,
  host: Pick<ServerProcess["host"], "memberHeardMs">,
  nowMs: number,
): NodeStatus["members"] {
  return Object.entries(membership.nodes).map(([id, { name, address }]) => {
    const known = progress.find((other) => other.id === id);
    const heardMs = known === undefined ? null : host.memberHeardMs(known);
    return {
      name,
      replicaId: id,
      address,
      role: membership.voters.includes(id) ? "voter" as const : "learner" as const,
      lag: known === undefined ? null : last.index - known.match,
      heardMs: heardMs === null ? null : Math.round(nowMs - heardMs),
    };
  }).sort((left, right) => left.name < right.name ? -1 : 1);
}

/** Whether there are peers that a node whose log has rotted may be rebuilt from. */
function hasPeers({ peers, growth, advertise }: NodeOptions): boolean {
  return growth === undefined
    ? peers.length > 1
    : peers.some(({ address }) => address !== advertise);
}

/** The rotted content is kept for people to look at; the node returns blank. */
function fence(options: NodeOptions): void {
  const { disk, name, newIdentity, group, role = group } = options;
  setAside(disk, { name, role, newReplicaId: newIdentity }).close();
}
