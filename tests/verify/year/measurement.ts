/**
 * This module measures the memory and the disks of simulated servers. It finds their tables by
 * following the fields of their objects, so a new table is measured without being declared. What only
 * a closure or a `WeakMap` holds appears only in the heap.
 */

import type { Client } from "../../../lib/client/client.ts";
import { COORDINATOR_TOPIC } from "../../../lib/protocol/mod.ts";
import { STORE_PARTITION } from "../../../lib/protocol/store.ts";
import type { Deployment } from "../../../lib/verify/sim/deployment/deployment.ts";
import type { ServerMachine } from "../../../lib/verify/sim/deployment/servers.ts";

/** The estimated sizes of an object and of a field or element. */
const [OBJECT_BYTES, SLOT_BYTES] = [16, 8];
/** A plain object with more fields counts as a table. */
const MAX_RECORD_FIELDS = 32;
/** The names of the simulator's classes, to which the servers refer as their clocks and sockets. */
const SIMULATOR_CLASS = /^(Sim[A-Z]|Scheduler$)/;

/** The name under which the files of the key-value store are measured. */
export const STORE_FILES = "the store";

/** All that one field of a class holds, in all instances of the class. */
export interface Table {
  /** The number of entries in its maps, sets and arrays, including nested ones. */
  entries: number;
  /** The number of entries in the largest of those. */
  largest: number;
  /** The estimated size of its objects, text and buffers. */
  bytes: number;
}

export interface Measurement {
  /** The tables of all servers and of the application's client, by `Class.field`. */
  readonly tables: ReadonlyMap<string, Table>;
  /** The bytes on all disks, by topic. The store, the managers and all other files have an entry too. */
  readonly diskBytes: ReadonlyMap<string, number>;
  readonly files: number;
}

export function measure(deployment: Deployment, client: Client): Measurement {
  const servers = deployment.machines as readonly ServerMachine[];
  const tables = findTables([
    client,
    ...servers.flatMap(({ broker, node, api }) => [broker, node, api]),
  ]);
  const topics = deployment.metadata!.sortedTopics();
  const diskBytes = new Map<string, number>();
  let files = 0;
  for (const server of servers) {
    const owners = new Map(
      server.storedGroups().map(({ directory, identity }) => {
        const holds = ({ raftGroupId }: { raftGroupId: string }) =>
          identity?.group.startsWith(`${raftGroupId}@`);
        const topic = topics.find(({ partitions }) => partitions.some(holds));
        const isStore = topic?.name === COORDINATOR_TOPIC &&
          topic.partitions.findIndex(holds) === STORE_PARTITION;
        return [directory, isStore ? STORE_FILES : topic && `topic ${topic.name}`];
      }),
    );
    for (const { path, sizeBytes } of server.disk.durableFiles()) {
      const other = path.startsWith("manager/") ? "the managers" : "other files";
      const owner = owners.get(path.slice(0, path.lastIndexOf("/"))) ?? other;
      diskBytes.set(owner, (diskBytes.get(owner) ?? 0) + sizeBytes);
      files += 1;
    }
  }
  return { tables, diskBytes, files };
}

/** Visits the objects breadth first, so that each belongs to the nearest field of a class. */
export function findTables(roots: readonly unknown[]): Map<string, Table> {
  const tables = new Map<string, Table>();
  const owners = new Map<object, Table>();
  const tableOf = (name: string) => {
    if (!tables.has(name)) tables.set(name, { entries: 0, largest: 0, bytes: 0 });
    return tables.get(name)!;
  };
  const add = (value: unknown, table: Table) => {
    table.bytes += SLOT_BYTES + (typeof value === "string" ? value.length : 0);
    if (typeof value === "object" && value !== null && !owners.has(value)) owners.set(value, table);
  };
  const count = (table: Table, entries: number) => {
    table.entries += entries;
    table.largest = Math.max(table.largest, entries);
  };
  for (const root of roots) add(root, tableOf("roots"));
  for (const [object, table] of owners) {
    const className = object.constructor?.name ?? "Object";
    if (SIMULATOR_CLASS.test(className)) continue;
    table.bytes += OBJECT_BYTES;
    if (ArrayBuffer.isView(object)) add(object.buffer, table);
    else if (object instanceof ArrayBuffer) table.bytes += object.byteLength;
    else if (object instanceof Map || object instanceof Set || Array.isArray(object)) {
      count(table, Array.isArray(object) ? object.length : object.size);
      if (object instanceof Map) { for (const key of object.keys()) add(key, table); }
      for (const value of object.values()) add(value, table);
    } else {
      const [names, isPlain] = [Object.keys(object), className === "Object"];
      if (isPlain && names.length > MAX_RECORD_FIELDS) count(table, names.length);
      for (const name of names) {
        // A getter is not called, because it could change the run.
        const { value } = Object.getOwnPropertyDescriptor(object, name)!;
        if (typeof value !== "object" && typeof value !== "string") table.bytes += SLOT_BYTES;
        else add(value, isPlain ? table : tableOf(`${className}.${name}`));
      }
    }
  }
  return tables;
}
