/**
 * This module reserves generations in groups without members. A reset gets a new generation. The
 * commits of Kafka consumers that assign their own partitions share one, because Kafka's generations
 * have 31 bits. A thousand commits a second would use them up within a month, for all groups of the
 * coordinator partition.
 */

import type { Call } from "../../consensus/net/rpc.ts";
import {
  COMMIT_REQUEST_PREFIX,
  type reserveGenerationMethod,
} from "../../protocol/groups/groups.ts";
import type { RequestOf, ResponseOf } from "../../protocol/method.ts";
import type { GroupContext } from "./context.ts";
import type { ConsumerGroup } from "../../manager/metadata/groups/group_records.ts";
import { reserveGeneration } from "../../manager/metadata/groups/groups.ts";

/** Only a new generation keeps a group from expiring, so each is used for a limited time. */
const MAX_REUSE_MS = 600_000;
const MIN_GENERATIONS_PER_RETENTION = 1_000;

type Reservation = ResponseOf<typeof reserveGenerationMethod>;

export class GenerationReservations {
  /**
   * The records whose generation was reserved for a commit. Any change to a group replaces its
   * record, such as a join or a reset.
   */
  private readonly forCommits = new WeakSet<ConsumerGroup>();
  private readonly inFlight = new Set<RequestOf<typeof reserveGenerationMethod>>();

  constructor(
    private readonly context: Pick<GroupContext, "machine" | "leadership">,
    private readonly groupRetentionMs: () => number,
  ) {}

  async reserve(
    request: RequestOf<typeof reserveGenerationMethod>,
    call: Call,
  ): Promise<Reservation> {
    const { machine, leadership } = this.context;
    const isOfBroker = call.principal.kind === "peer";
    const isForCommit = isOfBroker && request.requestId.startsWith(COMMIT_REQUEST_PREFIX);
    if (isForCommit && this.reusable(request.group, request.topic) !== null) {
      await leadership.barrier(call);
      const reused = this.reusable(request.group, request.topic);
      if (reused !== null) return reused;
    }
    // A broker's requests are not deduplicated, because they would fill the table of request ids,
    // and a retry merely reserves another generation.
    const requestId = isOfBroker ? "" : request.requestId;
    this.inFlight.add(request);
    const fields = { ...request, isKafkaCommit: isForCommit };
    const reserved = await leadership.run(reserveGeneration, fields, requestId, call)
      .finally(() => this.inFlight.delete(request));
    const group = machine.state.groups.get(request.group);
    if (isForCommit && group?.generation === reserved.generation) this.forCommits.add(group);
    return reserved;
  }

  /** Returns the topics that a group will have once the reservations in flight are applied. */
  topicsInFlight(name: string): string[] {
    return [...this.inFlight].filter(({ group }) => group === name).map(({ topic }) => topic);
  }

  /** Returns for how long after its last change a group may receive commits that do not change it. */
  reuseMsOf(group: ConsumerGroup): number {
    const retentionMs = this.groupRetentionMs() || Infinity;
    const reuseMs = Math.min(MAX_REUSE_MS, retentionMs / MIN_GENERATIONS_PER_RETENTION);
    return this.forCommits.has(group) ? reuseMs : 0;
  }

  private reusable(name: string, topic: string): Reservation | null {
    const { machine, leadership } = this.context;
    const group = machine.state.groups.get(name);
    if (group === undefined || !group.topics.includes(topic)) return null;
    const ageMs = Math.abs(leadership.logTimeMs() - group.changedAtMs);
    const { generation, born } = group;
    return ageMs < this.reuseMsOf(group) ? { generation, born } : null;
  }
}
