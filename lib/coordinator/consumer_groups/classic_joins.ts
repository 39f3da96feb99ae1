/** PURE. This module reads the join requests of Kafka's classic protocol and builds responses. */

import type {
  JoinKafkaGroupRequest,
  JoinKafkaGroupResponse,
  KafkaGroupRefusal,
} from "../../protocol/mod.ts";
import type { JoinedKafkaMember } from "../../manager/metadata/groups/group_records.ts";

/** The response after which the broker repeats the join. */
export const WAITING_TO_JOIN: JoinKafkaGroupResponse = {
  refusal: "none",
  pending: true,
  generation: 0,
  protocol: "",
  leader: "",
  members: [],
  skipsAssignment: false,
};

export function refusedJoin(refusal: KafkaGroupRefusal): JoinKafkaGroupResponse {
  return { ...WAITING_TO_JOIN, refusal, pending: false };
}

export function joinedMember(request: JoinKafkaGroupRequest): JoinedKafkaMember {
  const { member: id, instance, client, host, protocols } = request;
  const { sessionTimeoutMs, rebalanceTimeoutMs } = request;
  return { id, instance, client, host, sessionTimeoutMs, rebalanceTimeoutMs, protocols };
}
