/**
 * PURE. What a broker leads and hosts, as its heartbeats say it: only what has changed, where the
 * leading manager has the heartbeat before. In a large cluster most partitions rest, and the lists of
 * all would be most of the managers' work.
 */

import type { HeartbeatBrokerRequest } from "../protocol/mod.ts";

export type Lists = Pick<HeartbeatBrokerRequest, "led" | "hosted">;
type Listed = Lists["led"][number] | Lists["hosted"][number];

/** One of the lists as it was last said. */
interface Said<Item> {
  readonly items: readonly Item[];
  readonly byGroup: ReadonlyMap<string, Item>;
}

const NOTHING = { items: [], byGroup: new Map() } as const;

export class HeartbeatLists {
  private led: Said<Lists["led"][number]> = NOTHING;
  private hosted: Said<Lists["hosted"][number]> = NOTHING;
  private whole = true;

  /** `number`: higher than all numbers of this broker's earlier processes. */
  constructor(private number: number) {}

  /** The leading manager lacks what was said before: it is told everything. */
  startAnew(): void {
    this.whole = true;
  }

  next(now: Lists): Lists & Pick<HeartbeatBrokerRequest, "news"> {
    const led = compare(this.whole ? NOTHING : this.led, now.led);
    const hosted = compare(this.whole ? NOTHING : this.hosted, now.hosted);
    const after = this.whole ? 0 : this.number;
    this.number += 1;
    this.led = led.now;
    this.hosted = hosted.now;
    this.whole = false;
    const news = { number: this.number, after, gone: hosted.gone, ledNoMore: led.gone };
    return { led: led.changed, hosted: hosted.changed, news };
  }
}

function compare<Item extends Listed>(before: Said<Item>, items: readonly Item[]) {
  if (before.items === items) return { now: before, changed: [], gone: [] };
  const byGroup = new Map(items.map((item) => [item.groupId, item]));
  const changed = items.filter((item) => !isSame(before.byGroup.get(item.groupId), item));
  const gone = [...before.byGroup.keys()].filter((groupId) => !byGroup.has(groupId));
  return { now: { items, byGroup }, changed, gone };
}

function isSame<Item extends Listed>(before: Item | undefined, now: Item): boolean {
  if (before === undefined || before === now) return before === now;
  return (Object.keys(now) as (keyof Item)[]).every((field) => {
    const [old, present] = [before[field], now[field]];
    return old === present || Array.isArray(old) && Array.isArray(present) &&
        old.length === present.length && old.every((value, at) => value === present[at]);
  });
}
