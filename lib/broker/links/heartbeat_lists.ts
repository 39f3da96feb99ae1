/**
 * PURE. This module makes a broker's heartbeats incremental. A heartbeat lists the replicas that
 * the broker hosts and the partitions that it leads. If the leading manager has received the
 * previous heartbeat, the next one lists only the changes. In a large cluster most partitions are
 * idle, and processing complete lists would be most of the managers' work.
 */

import type { HeartbeatBrokerRequest } from "../../protocol/mod.ts";

export interface ReplicaLists extends Pick<HeartbeatBrokerRequest, "led" | "hosted"> {
  /** Whether the replicas that are missing from `hosted` are unchanged, rather than gone. */
  readonly isPartial?: boolean;
}
type Listed = ReplicaLists["led"][number] | ReplicaLists["hosted"][number];

/** One of the lists as it was last reported. */
class Reported<Item extends Listed> {
  private readonly byGroup = new Map<string, Item>();
  private lastItems: readonly Item[] = [];

  all(): Item[] {
    return [...this.byGroup.values()];
  }

  /** Replaces the items of the Raft groups in `scope`, which are all by default. */
  update(
    items: readonly Item[],
    scope: Iterable<string> = this.byGroup.keys(),
  ): { changed: Item[]; gone: string[] } {
    if (items === this.lastItems) return { changed: [], gone: [] };
    this.lastItems = items;
    const { byGroup } = this;
    const listed = new Set(items.map(({ raftGroupId }) => raftGroupId));
    const changed = items.filter((item) => !isSame(byGroup.get(item.raftGroupId), item));
    const gone = [...scope].filter((id) => !listed.has(id) && byGroup.has(id));
    for (const item of items) byGroup.set(item.raftGroupId, item);
    for (const id of gone) byGroup.delete(id);
    return { changed, gone };
  }
}

export class HeartbeatLists {
  private readonly led = new Reported<ReplicaLists["led"][number]>();
  private readonly hosted = new Reported<ReplicaLists["hosted"][number]>();
  private sendsAll = true;

  /**
   * `sequence` is the initial heartbeat sequence number. It must be higher than all numbers that
   * earlier processes of this broker have used.
   */
  constructor(private sequence: number) {}

  /**
   * Makes the next heartbeat contain the complete lists, because the leading manager has not
   * received the previous heartbeat.
   */
  resendAll(): void {
    this.sendsAll = true;
  }

  next(current: ReplicaLists): ReplicaLists & Pick<HeartbeatBrokerRequest, "updates"> {
    const scope = current.isPartial ? current.hosted.map((one) => one.raftGroupId) : undefined;
    const led = this.led.update(current.led, scope);
    const hosted = this.hosted.update(current.hosted, scope);
    const number = this.sequence += 1;
    if (this.sendsAll) {
      this.sendsAll = false;
      const updates = { number, after: 0, gone: [], noLongerLed: [] };
      return { led: this.led.all(), hosted: this.hosted.all(), updates };
    }
    const updates = { number, after: number - 1, gone: hosted.gone, noLongerLed: led.gone };
    return { led: led.changed, hosted: hosted.changed, updates };
  }
}

function isSame<Item extends Listed>(before: Item | undefined, current: Item): boolean {
  if (before === undefined || before === current) return before === current;
  return (Object.keys(current) as (keyof Item)[]).every((field) => {
    const oldValue = before[field];
    const newValue = current[field];
    return oldValue === newValue || Array.isArray(oldValue) && Array.isArray(newValue) &&
        oldValue.length === newValue.length && oldValue.every((value, at) =>
          value === newValue[at]
        );
  });
}
