/** This module runs members of a consumer group as real processes and analyses their output. */

import { assertEquals } from "@std/assert";
import { eventually, type Harness, type RunningProcess } from "../../tools/harness/harness.ts";
import type { QueueCluster } from "../../tools/harness/queue_cluster.ts";

export interface Printed {
  readonly partition: number;
  readonly offset: number;
  readonly value: string;
}

function consumeArgs(topic: string, group: string, flags: readonly string[]): string[] {
  return ["consume", topic, "--group", group, "--follow", "--json", ...flags];
}

/** A running `trilog consume --group` process. */
export class Member {
  private readonly parsed: Printed[] = [];

  constructor(readonly process: RunningProcess, private readonly lines: () => readonly string[]) {}

  get printed(): readonly Printed[] {
    for (const line of this.lines().slice(this.parsed.length)) this.parsed.push(JSON.parse(line));
    return this.parsed;
  }

  get count(): number {
    return this.lines().length;
  }

  /**
   * Sends Ctrl-C, on which the member commits the messages that it has printed and leaves the
   * group.
   */
  async leave(): Promise<void> {
    assertEquals(await this.process.interrupt(), 130, this.process.text("stderr"));
  }
}

/** A member that prints to a pipe. */
export class GroupMember extends Member {
  constructor(cluster: QueueCluster, topic: string, group: string, ...flags: string[]) {
    const process = cluster.start(...consumeArgs(topic, group, flags));
    super(process, () => process.lines("stdout"));
  }
}

/**
 * Starts a member that prints to a file. With a pipe and a slow reader, the messages that are still
 * in the pipe at Ctrl-C would be redelivered.
 */
export function memberWithFile(
  harness: Harness,
  { bootstrap }: QueueCluster,
  topic: string,
  group: string,
  ...flags: string[]
): Member {
  const path = harness.temporaryPath("printed");
  Deno.writeTextFileSync(path, "");
  const words = [harness.binary, ...consumeArgs(topic, group, flags), "--bootstrap", bootstrap];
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

/** The part of the output of `group describe --json` that the tests use. */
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

/** Waits until the group has this many members and every partition is assigned. */
export async function settled(cluster: QueueCluster, group: string, members: number) {
  return await eventually(`${members} members of ${group} to share its partitions`, async () => {
    const view = await describeGroup(cluster, group);
    const owners = new Set(view.partitions.map(({ owner }) => owner));
    const shared = view.partitions.every(({ owner }) => owner !== null);
    const done = view.state === "stable" && view.members.length === members && shared;
    return done && owners.size === Math.min(members, view.partitions.length) ? view : null;
  });
}

/** Counts the messages that a set of members printed. */
export class Tally {
  private readonly times = new Map<string, number>();

  constructor(members: readonly { readonly printed: readonly Printed[] }[]) {
    for (const { partition, offset } of members.flatMap(({ printed }) => printed)) {
      const key = `${partition}/${offset}`;
      this.times.set(key, (this.times.get(key) ?? 0) + 1);
    }
  }

  /** The number of distinct messages. */
  get distinct(): number {
    return this.times.size;
  }

  /** The `partition/offset` of each message that was printed more than once. */
  get duplicates(): string[] {
    return [...this.times].filter(([, times]) => times > 1).map(([key]) => key);
  }

  /** Returns how often a message was printed. */
  timesOf(partition: number, offset: number): number {
    return this.times.get(`${partition}/${offset}`) ?? 0;
  }
}

/** Returns the messages that a member printed out of order within their partition. */
export function outOfOrder({ printed }: { readonly printed: readonly Printed[] }): Printed[] {
  const last = new Map<number, number>();
  return printed.filter(({ partition, offset }) => {
    const before = last.get(partition) ?? -1;
    last.set(partition, offset);
    return offset <= before;
  });
}
