/** Members of a consumer group as real processes, and what they printed. */

import { assertEquals } from "@std/assert";
import { eventually, type Harness, type Running } from "./harness.ts";
import type { QueueCluster } from "./queue_cluster.ts";

export interface Printed {
  readonly partition: number;
  readonly offset: number;
  readonly value: string;
}

function wordsOf(topic: string, group: string, flags: readonly string[]): string[] {
  return ["consume", topic, "--group", group, "--follow", "--json", ...flags];
}

/** A `trilog consume --group` that goes on. */
export class Member {
  private readonly parsed: Printed[] = [];

  constructor(readonly process: Running, private readonly lines: () => readonly string[]) {}

  get printed(): readonly Printed[] {
    for (const line of this.lines().slice(this.parsed.length)) this.parsed.push(JSON.parse(line));
    return this.parsed;
  }

  get count(): number {
    return this.lines().length;
  }

  /** Ctrl-C: it commits what it has printed and leaves. */
  async leave(): Promise<void> {
    assertEquals(await this.process.interrupt(), 130, this.process.text("stderr"));
  }
}

/** One that prints into a pipe. */
export class GroupMember extends Member {
  constructor(cluster: QueueCluster, topic: string, group: string, ...flags: string[]) {
    const process = cluster.start(...wordsOf(topic, group, flags));
    super(process, () => process.lines("stdout"));
  }
}

/** One that prints into a file: what a pipe with a slow reader holds at Ctrl-C comes again. */
export function memberWithFile(
  harness: Harness,
  { bootstrap }: QueueCluster,
  topic: string,
  group: string,
  ...flags: string[]
): Member {
  const path = harness.temporaryPath("printed");
  Deno.writeTextFileSync(path, "");
  const words = [harness.binary, ...wordsOf(topic, group, flags), "--bootstrap", bootstrap];
  const process = harness.startCommand("sh", "-c", 'exec "$@" > "$0"', path, ...words);
  let lines: string[] = [];
  let readBytes = 0;
  return new Member(process, () => {
    const { size } = Deno.statSync(path);
    if (size > readBytes) lines = Deno.readTextFileSync(path).split("\n").slice(0, -1);
    readBytes = size;
    return lines;
  });
}

/** The part of `group describe --json` that tests look at. */
export interface GroupView {
  readonly state: string;
  readonly members: readonly { readonly id: string; readonly client: string }[];
  readonly partitions: readonly {
    readonly partition: number;
    readonly committed: number | null;
    readonly end: number;
    readonly lag: number;
    readonly owner: string | null;
  }[];
}

export async function describeGroup(cluster: QueueCluster, group: string): Promise<GroupView> {
  return await cluster.json("group", "describe", group);
}

export async function allCommitted(cluster: QueueCluster, group: string): Promise<void> {
  await eventually("every message to be committed", async () => {
    const { partitions } = await describeGroup(cluster, group);
    return partitions.every(({ lag }) => lag === 0);
  });
}

/** Waits until the group has that many members and every partition its owner. */
export async function settled(cluster: QueueCluster, group: string, members: number) {
  return await eventually(`${members} members of ${group} to share its partitions`, async () => {
    const view = await describeGroup(cluster, group);
    const owners = new Set(view.partitions.map(({ owner }) => owner));
    const shared = view.partitions.every(({ owner }) => owner !== null);
    const done = view.state === "stable" && view.members.length === members && shared;
    return done && owners.size === Math.min(members, view.partitions.length) ? view : null;
  });
}

/** What was printed by all of them together. */
export class Tally {
  private readonly times = new Map<string, number>();

  constructor(members: readonly { readonly printed: readonly Printed[] }[]) {
    for (const { partition, offset } of members.flatMap(({ printed }) => printed)) {
      const key = `${partition}/${offset}`;
      this.times.set(key, (this.times.get(key) ?? 0) + 1);
    }
  }

  /** Different messages. */
  get distinct(): number {
    return this.times.size;
  }

  /** `partition/offset` of those that came more than once. */
  get repeated(): string[] {
    return [...this.times].filter(([, times]) => times > 1).map(([key]) => key);
  }

  /** How often one message came. */
  timesOf(partition: number, offset: number): number {
    return this.times.get(`${partition}/${offset}`) ?? 0;
  }
}

/** Places where a member printed a partition's messages out of order. */
export function disorder({ printed }: { readonly printed: readonly Printed[] }): Printed[] {
  const last = new Map<number, number>();
  return printed.filter(({ partition, offset }) => {
    const before = last.get(partition) ?? -1;
    last.set(partition, offset);
    return offset <= before;
  });
}
