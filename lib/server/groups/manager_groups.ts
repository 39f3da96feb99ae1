/**
 * The managers serve the methods of consumer groups, and forward nearly every request to a coordinator
 * partition (`group_forwarding.ts`). The coordinators here never lead. They only answer reads until
 * the coordinator partitions exist, which a read must not depend on.
 */

import { ResponseThrottle } from "../../base/load/response_throttle.ts";
import { NativeGroupCoordinator } from "../../coordinator/consumer_groups/native_group_coordinator.ts";
import { ClassicGroupCoordinator } from "../../coordinator/consumer_groups/classic_group_coordinator.ts";
import { groupRetentionOf } from "../../manager/group_retention.ts";
import type { ExtensionContext } from "../../manager/extension.ts";
import { serveGroupExport } from "../migrations/group_export.ts";
import { GroupForwarder } from "./group_forwarding.ts";

export class ManagerGroups {
  private readonly groups: NativeGroupCoordinator;
  private readonly kafkaGroups: ClassicGroupCoordinator;

  constructor(options: ExtensionContext) {
    const { clock, gate, groupRetentionMs, responseThrottle } = options;
    serveGroupExport(options);
    const context = new GroupForwarder(options).newContext();
    // Kafka groups have a separate throttle, so that new members do not wait behind status
    // requests.
    this.kafkaGroups = new ClassicGroupCoordinator({
      ...context,
      responseThrottle: new ResponseThrottle(clock),
      nativeGroups: () => this.groups,
      mayConsume: (call, topic) => gate.allows(call, "consume", topic),
    });
    this.groups = new NativeGroupCoordinator({
      ...context,
      requireConsume: (call, topic) => gate.require(call, "consume", topic),
      mayConsume: (call, topic) => gate.allows(call, "consume", topic),
      responseThrottle,
      groupRetention: () => groupRetentionOf(groupRetentionMs),
      kafkaMembers: this.kafkaGroups.liveness,
    });
  }

  stop(): void {
    this.groups.stop();
    this.kafkaGroups.stop();
  }
}
