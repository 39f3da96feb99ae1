/**
 * PURE. This module makes a broker's heartbeats incremental. A heartbeat lists the replicas that
 * the broker hosts and the partitions that it leads. If the leading manager has received the
 * previous heartbeat, the next one lists only the changes. In a large cluster most partitions are
 * idle, and processing complete lists would be most of the managers' work.
 */

import type { HeartbeatBrokerRequest } from "../../protocol/mod.ts";

export type ReplicaLists = Pick<HeartbeatBrokerRequest, "led" | "hosted">;
type Listed = ReplicaLists["led"][number] | ReplicaLists["hosted"][number];

/** One of the lists as it was last reported. */
interface Reported<Item> {
  readonly items: readonly Item[];
  readonly byGroup: ReadonlyMap<string, Item>;
}

const EMPTY_LIST = { items: [], byGroup: new Map() } as const;

export class HeartbeatLists {
  private led: Reported<ReplicaLists["led"][number]> = EMPTY_LIST;
  private hosted: Reported<ReplicaLists["hosted"][number]> = EMPTY_LIST;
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
    const led = compare(this.sendsAll ? EMPTY_LIST : this.led, current.led);
    const hosted = compare(this.sendsAll ? EMPTY_LIST : this.hosted, current.hosted);
    const after = this.sendsAll ? 0 : this.sequence;
    this.sequence += 1;
    this.led = led.now;
    this.hosted = hosted.now;
    this.sendsAll = false;
    const updates = { number: this.sequence, after, gone: hosted.gone, noLongerLed: led.gone };
    return { led: led.changed, hosted: hosted.changed, updates };
  }
}

function compare<Item extends Listed>(before: Reported<Item>, items: readonly Item[]) {
  if (before.items === items) return { now: before, changed: [], gone: [] };
  const byGroup = new Map(items.map((item) => [item.raftGroupId, item]));
  const changed = items.filter((item) => !isSame(before.byGroup.get(item.raftGroupId), item));
  const gone = [...before.byGroup.keys()].filter((raftGroupId) => !byGroup.has(raftGroupId));
  return { now: { items, byGroup }, changed, gone };
}

function isSame<Item extends Listed>(before: Item | undefined, current: Item): boolean {
  if (before === undefined || before === current) return before === current;
  return (Object.keys(current) as (keyof Item)[]).every((field) => {
    const [oldValue, newValue] = [before[field], current[field]];
    return oldValue === newValue || Array.isArray(oldValue) && Array.isArray(newValue) &&
        oldValue.length === newValue.length && oldValue.every((value, at) =>
          value === newValue[at]
        );
  });
}
