/**
 * Consumers that leave it to the servers to divide partitions (KIP-848). To their group's coordinator they
 * are members like those of trilog's own clients: a partition moves once its owner has released it, and a
 * commit counts under the generation in which the partition was granted.
 */

import { toTrilogError } from "../../../base/errors.ts";
import { THIRD_LEVEL } from "../../../base/levels.ts";
import { isValidName } from "../../../base/limits.ts";
import { RecentMap } from "../../../base/lru.ts";
import { visibleDescription } from "../../access/group_visibility.ts";
import {
  type AssignedPartition,
  type AssignmentStrategy,
  describeGroupMethod,
  type GroupAssignment,
  type GroupDescription,
  groupHeartbeatMethod,
  joinGroupMethod,
  leaveGroupMethod,
} from "../../protocol/mod.ts";
import { storedGroupName } from "../../protocol/group_names.ts";
import type { Handler, RequestContext } from "../dispatcher.ts";
import { kafkaError, type KafkaErrorCode } from "../error_codes.ts";
import type { KafkaRequest, KafkaResponse } from "../messages/mod.ts";
import { NamePattern } from "../name_pattern.ts";
import { forParts, Stretch } from "../parts.ts";
import { groupErrorOf, type GroupsHost, mayConsume, REQUEST_MS, topicsIn, viewOf } from "./host.ts";

type Heartbeat = KafkaRequest<"ConsumerGroupHeartbeat">;
type Answer = KafkaResponse<"ConsumerGroupHeartbeat">;

/** Epochs with a meaning: a member joins, leaves, or will come back under its instance. */
const JOINS = 0;
const LEAVES = -1;
const PAUSES = -2;
/** Kafka's default for these groups, which their members cannot change. */
const SESSION_MS = 45_000;
const HEARTBEAT_MS = 2_000;
/** Members that a broker remembers; of another one it does not know what it was told last. */
const MOST_MEMBERS = 10_000;

const ASSIGNORS: Readonly<Record<string, AssignmentStrategy>> = {
  uniform: "round_robin",
  range: "range",
};

interface Subscription {
  readonly names: readonly string[];
  /** Empty: none. */
  readonly pattern: string;
}

/** What a member has said of its topics, and with which it is in its group. */
interface Subscribed extends Subscription {
  readonly joined: string;
}

/** The last response that this broker sent to a member. It may not have arrived. */
interface LastResponse {
  readonly assigned: string;
  readonly epoch: number;
  /** The epoch in the request. The member keeps it if the response is lost, and never has a lower one. */
  readonly previousEpoch: number;
}

/** The members that came to this broker, with the assignment that each was told last. */
export class ConsumerMembers {
  private readonly told = new RecentMap<string, LastResponse>(MOST_MEMBERS);
  /** Null: it was asked to say all again. */
  private readonly subscribed = new RecentMap<string, Subscribed | null>(MOST_MEMBERS);
  private readonly subscriptions: Subscriptions;

  constructor(private readonly host: GroupsHost) {
    this.subscriptions = new Subscriptions(host);
  }

  /** Whether a member has sent heartbeats of this kind here. */
  has(group: string, member: string): boolean {
    return this.told.get(`${member} ${group}`) !== undefined;
  }

  readonly heartbeat: Handler<"ConsumerGroupHeartbeat"> = async (request, context) => {
    const memberId = request.memberId === "" && request.memberEpoch === JOINS
      ? this.host.newRequestId()
      : request.memberId;
    const beat = { ...request, memberId };
    const refusal = refusalOf(beat);
    if (refusal !== null) return refusal;
    try {
      return await this.take(beat, context);
    } catch (thrown) {
      return answerTo(beat, codeOf(thrown), toTrilogError(thrown).message);
    }
  };

  /** What a member may consume, by `TOPIC/PARTITION`; rejects where it is none. */
  async grants(
    group: string,
    member: string,
    { peer }: RequestContext,
  ): Promise<ReadonlyMap<string, AssignedPartition>> {
    const question = { ...QUESTION, group, member };
    const { partitions } = await peer.groups.request(groupHeartbeatMethod, question, REQUEST_MS);
    return new Map(partitions.map((one) => [`${one.topic}/${one.partition}`, one]));
  }

  private async take(beat: Heartbeat, context: RequestContext): Promise<Answer> {
    const { groupId: group, memberId: member, memberEpoch } = beat;
    if (memberEpoch < JOINS) return await this.leave(beat, context);
    const refusal = await this.subscribe(beat, context);
    if (refusal !== null) return refusal;
    const key = `${member} ${group}`;
    const { groups } = context.peer;
    const current = await groups.request(groupHeartbeatMethod, questionOf(beat), REQUEST_MS);
    const known = memberEpoch === JOINS ? undefined : this.told.get(key);
    if (memberEpoch > current.generation || memberEpoch < (known?.previousEpoch ?? 0)) {
      const message = `Member epoch ${memberEpoch} is not that of ${member}; it has to join again.`;
      return answerTo(beat, kafkaError.fencedMemberEpoch, message);
    }
    const { generation: epoch, partitions } = await this.release(beat, current, context);
    const ids = await this.host.topicIds.idsOf(topicsIn(partitions));
    const own = partitions.filter(({ topic, revoked }) => !revoked && ids.has(topic));
    const topicPartitions = [...Map.groupBy(own, ({ topic }) => topic)].map(([topic, places]) => ({
      topicId: ids.get(topic)!,
      partitions: places.map(({ partition }) => partition).sort((left, right) => left - right),
    }));
    const assigned = JSON.stringify(topicPartitions);
    this.told.set(key, { assigned, epoch, previousEpoch: memberEpoch });
    // With another epoch the member has missed the last response, or has been at another broker since.
    const hasIt = known?.assigned === assigned && known.epoch === memberEpoch;
    const assignment = hasIt && !isFullRequest(beat) ? null : { topicPartitions };
    return { ...answerTo(beat, kafkaError.none), memberEpoch: epoch, assignment };
  }

  /** Releases the revoked partitions that the member does not own; returns its assignment afterwards. */
  private async release(
    beat: Heartbeat,
    current: GroupAssignment,
    { peer }: RequestContext,
  ): Promise<GroupAssignment> {
    const reported = beat.topicPartitions && new Set(
      beat.topicPartitions.flatMap(({ topicId, partitions }) =>
        partitions.map((partition) => `${topicId}/${partition}`)
      ),
    );
    for (let assigned = current;;) {
      const revoked = assigned.partitions.filter(({ revoked }) => revoked);
      if (revoked.length === 0) return assigned;
      const ids = await this.host.topicIds.idsOf(topicsIn(revoked));
      // A member never reports giving up a partition that was revoked before it heard of the grant.
      const released = revoked.filter(({ topic, partition, generation }) =>
        reported === null
          ? generation > beat.memberEpoch
          : !reported.has(`${ids.get(topic)}/${partition}`)
      );
      if (released.length === 0) return assigned;
      const release = { ...questionOf(beat), released };
      const next = await peer.groups.request(groupHeartbeatMethod, release, REQUEST_MS);
      if (next.generation === assigned.generation) return next;
      assigned = next;
    }
  }

  /** A member leaves the group, or a static member stops and releases its instance id. */
  private async leave(beat: Heartbeat, { peer: { groups } }: RequestContext): Promise<Answer> {
    const { groupId: group, memberId: member, memberEpoch } = beat;
    this.told.delete(`${member} ${group}`);
    // This request also refuses a static member that another one has replaced.
    const suspension = { ...questionOf(beat), generation: 0, suspends: this.storesSuspensions };
    if (beat.instanceId !== null) {
      await groups.request(groupHeartbeatMethod, suspension, REQUEST_MS);
    }
    if (memberEpoch === LEAVES) {
      this.subscribed.delete(`${member} ${group}`);
      await groups.request(leaveGroupMethod, { group, member }, REQUEST_MS);
    }
    return answerTo(beat, kafkaError.none);
  }

  /** Below level 3 no coordinator knows whether a static member has stopped, so a newcomer replaces it. */
  private get storesSuspensions(): boolean {
    return (this.host.level?.() ?? THIRD_LEVEL) >= THIRD_LEVEL;
  }

  /** Null where the group knows what the member subscribes to now. */
  private async subscribe(beat: Heartbeat, context: RequestContext): Promise<Answer | null> {
    const { subscribedTopicNames: names, subscribedTopicRegex: pattern } = beat;
    const key = `${beat.memberId} ${beat.groupId}`;
    const joins = beat.memberEpoch === JOINS;
    const known = joins ? null : this.subscribed.get(key);
    if (names === null && pattern === null && !known) {
      if (joins) return answerTo(beat, kafkaError.invalidRequest);
      if (known === null) return null;
      await context.peer.groups.request(groupHeartbeatMethod, questionOf(beat), REQUEST_MS);
      // It may have told another broker of a pattern. After this error clients say all again.
      this.subscribed.set(key, null);
      return answerTo(beat, kafkaError.notCoordinator);
    }
    const wanted = { names: names ?? known?.names ?? [], pattern: pattern ?? known?.pattern ?? "" };
    const topics = await this.subscriptions.topicsOf(wanted, context);
    const joined = topics.join();
    const refusal = joined === known?.joined ? null : await this.join(beat, topics, context);
    if (refusal === null) this.subscribed.set(key, { ...wanted, joined });
    return refusal;
  }

  /** Null where the member is in the group with these topics, or has lost its place. */
  private async join(
    beat: Heartbeat,
    topics: readonly string[],
    context: RequestContext,
  ): Promise<Answer | null> {
    const { groupId: group, memberId: member } = beat;
    if (!mayConsume(context, topics)) return answerTo(beat, kafkaError.topicAuthorizationFailed);
    const view = await viewOf(this.host, group);
    if (view === null) return answerTo(beat, kafkaError.coordinatorLoadInProgress);
    const isClassic = view.members.length > 0 && view.protocolType !== "trilog";
    if (isClassic) {
      const message = `Members of group ${group} divide the partitions among themselves.`;
      return answerTo(beat, kafkaError.groupIdNotFound, message);
    }
    const others = view.members.filter(({ id }) => id !== member);
    // One that was expelled must hear of it: others may have what it takes for its own.
    if (beat.memberEpoch !== JOINS && others.length === view.members.length) return null;
    const wanted = ASSIGNORS[beat.serverAssignor ?? "uniform"];
    // All members of a group have the same, as in Kafka, where most decide.
    const strategy = others.length > 0 ? view.protocol as AssignmentStrategy : wanted;
    const instance = beat.instanceId ?? view.members.find(({ id }) => id === member)?.instance ??
      null;
    const request = {
      group,
      member,
      client: (context.clientId ?? "").replace(/[^!-~]/g, "_").slice(0, 249),
      topics,
      // Topics may be made later.
      returning: true,
      strategy,
      sessionTimeoutMs: SESSION_MS,
      instance,
      exclusive: instance !== null && this.storesSuspensions,
    };
    try {
      await context.peer.groups.request(joinGroupMethod, request, REQUEST_MS);
      return null;
    } catch (thrown) {
      const { code, message } = toTrilogError(thrown);
      if (code !== "fenced") throw thrown;
      return answerTo(beat, kafkaError.unreleasedInstanceId, message);
    }
  }
}

/** A heartbeat that releases nothing, and is answered at once. */
const QUESTION = {
  generation: 0,
  released: [],
  maxWaitMs: 0,
  instance: null,
} as const;

function questionOf(beat: Heartbeat) {
  const { groupId: group, memberId: member, instanceId: instance, memberEpoch: generation } = beat;
  return { ...QUESTION, group, member, instance, generation };
}

/** A member sends all fields when it joins and after any error, and then needs its whole assignment. */
function isFullRequest(beat: Heartbeat): boolean {
  const hasSubscription = beat.subscribedTopicNames !== null || beat.subscribedTopicRegex !== null;
  return hasSubscription && beat.rebalanceTimeoutMs !== -1 && beat.topicPartitions !== null;
}

function refusalOf(beat: Heartbeat): Answer | null {
  if (!isValidName(beat.groupId)) return answerTo(beat, kafkaError.invalidGroupId);
  if (!Object.hasOwn(ASSIGNORS, beat.serverAssignor ?? "uniform")) {
    return answerTo(beat, kafkaError.unsupportedAssignor, "The assignors are uniform and range.");
  }
  const isMember = /^[!-~]{1,249}$/.test(beat.memberId) && beat.memberEpoch >= PAUSES;
  const isPlace = beat.instanceId === null
    ? beat.memberEpoch !== PAUSES
    : isValidName(beat.instanceId);
  return isMember && isPlace ? null : answerTo(beat, kafkaError.invalidRequest);
}

function answerTo(
  { memberId, memberEpoch }: Heartbeat,
  errorCode: KafkaErrorCode,
  errorMessage: string | null = null,
): Answer {
  const heartbeatIntervalMs = HEARTBEAT_MS;
  return { errorCode, errorMessage, memberId, memberEpoch, heartbeatIntervalMs, assignment: null };
}

function codeOf(
  thrown: unknown,
  noGroup: KafkaErrorCode = kafkaError.unknownMemberId,
): KafkaErrorCode {
  return groupErrorOf(thrown, kafkaError.coordinatorLoadInProgress, {
    // A member that is none any more joins again.
    no_such_member: kafkaError.unknownMemberId,
    no_such_group: noGroup,
    fenced: kafkaError.fencedInstanceId,
    too_many_groups: kafkaError.groupMaxSizeReached,
  });
}

/** For groups whose members divide partitions among themselves, clients ask DescribeGroups. */
export function consumerGroupDescribeHandler(host: GroupsHost): Handler<"ConsumerGroupDescribe"> {
  const describe = async (groupId: string, context: RequestContext): Promise<Described> => {
    const group = storedGroupName(groupId);
    if (group === null) return undescribed(groupId, kafkaError.invalidGroupId);
    try {
      const found = await host.groups.request(describeGroupMethod, { group }, REQUEST_MS);
      const visible = visibleDescription(found, (topic) => mayConsume(context, [topic]));
      if (visible === null) return undescribed(groupId, kafkaError.groupAuthorizationFailed);
      const isOther = found.members.length === 0 || found.group.strategy === "kafka";
      if (isOther) return undescribed(groupId, kafkaError.groupIdNotFound);
      return await describedGroup(host, groupId, visible);
    } catch (thrown) {
      return undescribed(groupId, codeOf(thrown, kafkaError.groupIdNotFound));
    }
  };
  return async ({ groupIds }, context) => ({
    groups: await forParts(host.clock, [...new Set(groupIds)], (id) => describe(id, context)),
  });
}
type Described = KafkaResponse<"ConsumerGroupDescribe">["groups"][number];

function undescribed(groupId: string, errorCode: KafkaErrorCode): Described {
  const nothing = { groupState: "", groupEpoch: 0, assignmentEpoch: 0, assignorName: "" };
  return { errorCode, groupId, ...nothing, members: [] };
}

async function describedGroup(
  { topicIds }: GroupsHost,
  groupId: string,
  { group, members, partitions }: GroupDescription,
): Promise<Described> {
  const ids = await topicIds.idsOf(topicsIn(partitions));
  const assignment = (isMeant: (one: GroupDescription["partitions"][number]) => boolean) => ({
    topicPartitions: [...Map.groupBy(partitions.filter(isMeant), ({ topic }) => topic)]
      .flatMap(([topicName, places]) => {
        const topicId = ids.get(topicName);
        const numbers = places.map(({ partition }) => partition);
        return topicId === undefined ? [] : [{ topicId, topicName, partitions: numbers }];
      }),
  });
  return {
    errorCode: kafkaError.none,
    groupId,
    groupState: group.state === "stable" ? "Stable" : "Reconciling",
    groupEpoch: group.generation,
    assignmentEpoch: group.generation,
    assignorName: group.strategy === "range" ? "range" : "uniform",
    members: members.map(({ id, instance, client, host, topics }) => ({
      memberId: id,
      instanceId: instance,
      memberEpoch: group.generation,
      clientId: client,
      clientHost: `/${host ?? ""}`,
      subscribedTopicNames: topics,
      assignment: assignment(({ owner }) => owner === id),
      targetAssignment: assignment(({ target }) => target === id),
    })),
  };
}

/** New topics are noticed after this time. */
const LIST_MS = 1_000;
const MOST_PATTERNS = 100;

interface Matching {
  readonly pattern: NamePattern;
  /** Of the topics that were there at the last look. */
  verdicts: ReadonlyMap<string, boolean>;
}

/**
 * What consumers of KIP-848 subscribe to: names, and a pattern. The home of a group knows names only, so
 * the broker that gets a member's heartbeats keeps its pattern, and matches it.
 */
class Subscriptions {
  private readonly patterns = new RecentMap<string, Matching>(MOST_PATTERNS);
  /** One list serves all members. */
  private list: { readonly untilMs: number; readonly names: Promise<readonly string[]> } | null =
    null;

  constructor(private readonly host: Pick<GroupsHost, "clock" | "topicIds">) {}

  /** Sorted. A pattern passes over topics that the client may not consume, as in Kafka. */
  async topicsOf({ names, pattern }: Subscription, { peer }: RequestContext): Promise<string[]> {
    const matched = pattern === "" ? [] : await this.matched(pattern);
    const allowed = matched.filter((name) => peer.allows("consume", name));
    return [...new Set([...names, ...allowed])].sort();
  }

  private async matched(text: string): Promise<string[]> {
    const matching = this.patterns.get(text) ??
      { pattern: new NamePattern(text), verdicts: new Map<string, boolean>() };
    this.patterns.set(text, matching);
    const names = await this.allNames();
    const stretch = new Stretch(this.host.clock);
    const verdicts = new Map<string, boolean>();
    for (const name of names) {
      if (stretch.leftMs <= 0) await stretch.pause();
      verdicts.set(name, matching.verdicts.get(name) ?? matching.pattern.matches(name));
    }
    matching.verdicts = verdicts;
    return names.filter((name) => verdicts.get(name));
  }

  private allNames(): Promise<readonly string[]> {
    const nowMs = this.host.clock.monotonicMs();
    if (this.list === null || nowMs >= this.list.untilMs) {
      this.list = { untilMs: nowMs + LIST_MS, names: this.host.topicIds.allNames() };
    }
    return this.list.names;
  }
}
