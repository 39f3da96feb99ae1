/** This module holds the parts of a plan that workloads add to while they draw their settings. */

import type { Prng } from "../../../base/prng.ts";
import type { ServerLimits } from "../../../base/server_limits.ts";
import type { ClusterPlan, FrontEnd, TopicPlan, UserPlan } from "./plan.ts";

export class Draft {
  readonly topics: TopicPlan[] = [];

  constructor(
    /** A workload may replace options on which its reach depends, such as the size of segments. */
    public cluster: ClusterPlan,
    /** The users, or none if the cluster is open. A workload may then add further ones. */
    readonly users: UserPlan[],
    readonly frontEnds: readonly FrontEnd[],
    /** The names of all workloads of the plan, in the order in which they are drawn. */
    readonly workloads: readonly string[],
    /** The faults that the caller has selected, some of which need a certain setting. */
    readonly kinds: readonly string[] = [],
    /** Whether a preset has chosen the workloads. */
    readonly isPreset = false,
  ) {}

  /** Raises a lowered limit at which the servers would rightly stop a workload. */
  raiseLimit(name: keyof ServerLimits, minimum: number): void {
    const { cluster, cluster: { limits } } = this;
    if ((limits?.[name] ?? Infinity) >= minimum) return;
    this.cluster = { ...cluster, limits: { ...limits, [name]: minimum } };
  }

  /** Declares a topic unless one of that name exists, and returns the one that the plan has. */
  topic(topic: TopicPlan): TopicPlan {
    const existing = this.topics.find(({ name }) => name === topic.name);
    if (existing === undefined) this.topics.push(topic);
    return existing ?? topic;
  }

  /** Returns a shared topic of an earlier workload in half of the cases, and otherwise `own`. */
  sharedTopicOr(random: Prng, own: TopicPlan): TopicPlan {
    const shared = this.topics.filter(({ isShared }) => isShared);
    return shared.length > 0 && random.chance(0.5) ? random.pick(shared) : this.topic(own);
  }

  /** Returns those of a workload's front ends that the seed has drawn, or else the first one. */
  frontEndsAmong<Supported extends FrontEnd>(supported: readonly Supported[]): Supported[] {
    const drawn = supported.filter((frontEnd) => this.frontEnds.includes(frontEnd));
    return drawn.length > 0 ? drawn : [supported[0]];
  }
}
