/** What the gateway needs of the broker that it belongs to. */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/logger.ts";
import type { Random } from "../../base/prng.ts";
import type { ServerAddresses } from "../../consensus/net/client_origin.ts";
import type { Principal } from "../../consensus/net/credentials.ts";
import type { ServedPartition } from "../broker/served_partition.ts";
import type { Client } from "../client/client.ts";
import type { GroupRequests } from "../client/group_requests.ts";
import type { Managers } from "../client/managers.ts";

/** `admin` holds the others. */
export type TopicRight = "produce" | "consume" | "admin";

export interface KafkaHost {
  /** The broker's own name. */
  readonly name: string;
  /** Its own addresses, which it knows before the managers do. */
  addresses(): ServerAddresses;
  /** Whether a topic that a client asks for is made where there is none. */
  readonly makesTopics: boolean;
  /** The cluster's level, as this broker has heard; default: that of this build. */
  readonly level?: () => number;
  /** Until it resolves, that may be too low. */
  readonly levelHeard?: Promise<void>;
  /** Where its logs are, and what room is left there; null where that is not known. */
  readonly logDirectory: string;
  freeBytes(): number | null;
  /** Last and last committed entry of the managers' log; null where that is not known. */
  managersLog(): Promise<{ readonly last: number; readonly commit: number } | null>;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly managers: Pick<Managers, "request">;
  /** Who coordinates groups. */
  readonly groups: Pick<GroupRequests, "request" | "of">;
  /** Whether a caller has a right for a topic; `*` is the whole cluster. */
  allows(principal: Principal, right: TopicRight, topic: string): boolean;
  /** Reaches the leaders of all partitions, this broker's own among them. */
  readonly queue: Pick<Client, "partitionRequest" | "topic">;
  /** Makes the ids by which repeated changes are recognised. */
  readonly newRequestId: () => string;
  /** The id of the cluster; null before this broker belongs to one. */
  clusterId(): string | null;
  /** The topic that has this group, of which a replica is wanted here; undefined where none is. */
  topicOf(groupId: string): string | undefined;
  /** The replica here of a topic's partition; undefined where this broker has none. */
  served(topic: string, partition: number): ServedPartition | undefined;
  /** Raises a partition that is led here from level 1, if the cluster has a higher one. */
  leaveFirstLevel(partition: ServedPartition): Promise<void>;
  /** Whether this broker has a connection with the one of that replica id, in either direction. */
  hasConnection(replicaId: string): boolean;
}
