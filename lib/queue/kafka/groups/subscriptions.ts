/**
 * What consumers of KIP-848 subscribe to: names, and a pattern. The home of a group knows names only, so
 * the broker that gets a member's heartbeats keeps its pattern, and matches it.
 */

import { RecentMap } from "../../../base/lru.ts";
import type { RequestContext } from "../dispatcher.ts";
import { Stretch } from "../parts.ts";
import type { GroupsHost } from "./host.ts";
import { NamePattern } from "../name_pattern.ts";

export interface Subscription {
  readonly names: readonly string[];
  /** Empty: none. */
  readonly pattern: string;
}

/** New topics are noticed after this time. */
const LIST_MS = 1_000;
const MOST_PATTERNS = 100;

interface Matching {
  readonly pattern: NamePattern;
  /** Of the topics that were there at the last look. */
  verdicts: ReadonlyMap<string, boolean>;
}

export class Subscriptions {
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
