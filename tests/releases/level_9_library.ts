/**
 * This module creates and opens the directory of a member of `trilog/raft`, whose snapshot has every
 * kind of value that JSON would change.
 */

import { assertEquals } from "@std/assert";
import { Buffer } from "node:buffer";
import { inspect } from "node:util";
import { eventually, freeAddress } from "../../tools/harness/harness.ts";

const ITEMS = [
  undefined,
  { id: 1, owner: undefined, tags: Object.assign(Array(3), { 1: "between holes" }) },
  [NaN, Infinity, -Infinity, -0, "NaN", null],
  { large: -(2n ** 80n), bytes: new Uint8Array([0, 255]), buffer: Buffer.from("é") },
  Object.assign(Object.create(null), { without: "a prototype" }),
];

/** It shows the order of keys, holes, prototypes, `-0` and the class of bytes. */
const exactText = (value: unknown) => inspect(value, { depth: null });

/** Starts the only member of a cluster. A command sets its items to `proposed`. */
async function startMember(library: string, directory: string, proposed: readonly unknown[]) {
  const { startNode } = await import(library);
  const machine = () => ({
    items: [] as readonly unknown[],
    apply() {
      this.items = proposed;
    },
    snapshot() {
      return this.items;
    },
    restore(items: Iterable<unknown>) {
      this.items = [...items];
    },
  });
  const peers = { a: freeAddress() };
  return await startNode({ name: "a", peers, token: "secret", directory, machine, log() {} });
}

export async function storeLibrarySnapshot(library: string, directory: string): Promise<void> {
  const node = await startMember(library, directory, ITEMS);
  try {
    await node.propose("fill");
    await eventually("level 9", () => node.status().featureLevel >= 9);
    await node.snapshot();
  } finally {
    await node.stop();
  }
}

/** A replay of the log would leave no items, so they must come from the snapshot. */
export async function assertLibrarySnapshotOpens(directory: string): Promise<void> {
  const node = await startMember(import.meta.resolve("trilog/raft"), directory, []);
  try {
    assertEquals(await node.read(({ items }) => exactText(items)), exactText(ITEMS));
  } finally {
    await node.stop();
  }
}
