/** The state of a replayed machine in lines: accounts, keys, topics, or offsets. */

import { displayText, EMPTY_BYTES } from "../../base/bytes.ts";
import { formatCents } from "../../apps/bank/amounts.ts";
import { bankApp } from "../../apps/bank/application.ts";
import { BankMachine } from "../../apps/bank/machine.ts";
import { kvApp } from "../../apps/kv/application.ts";
import type { KeyValue } from "../../apps/kv/commands/get.ts";
import { KvMachine } from "../../apps/kv/machine.ts";
import { GroupMachine } from "../../queue/groups/machine.ts";
import { MetadataMachine } from "../../queue/metadata/machine.ts";
import { PartitionMachine } from "../../queue/partition/machine.ts";
import type { ReplayedMachine } from "./replay.ts";

/** One part of a state: what it is, and its value. */
export interface StatePart {
  readonly name: string;
  readonly value: string;
}

/** False for a partition after emptied commands, up to the next summary of all positions. */
export function arePositionsKnown(machine: ReplayedMachine): boolean {
  return !(machine instanceof PartitionMachine) || machine.isExact();
}

/** Parts in a fixed order, so that two states can be compared one by one. */
export function* partsOf(
  machine: ReplayedMachine,
  withPositions = arePositionsKnown(machine),
): Generator<StatePart> {
  if (machine instanceof BankMachine) yield* accountsOf(machine);
  else if (machine instanceof KvMachine) yield* keysOf(machine);
  else if (machine instanceof MetadataMachine) yield* metadataOf(machine);
  else if (machine instanceof GroupMachine) yield* positionsOf(machine);
  else {
    const described = machine.describe();
    yield { name: "first offset", value: String(described.startOffset) };
    yield { name: "end offset", value: String(described.endOffset) };
    if (withPositions) yield* positionParts(described, "");
  }
}

type Positions = Pick<ReturnType<PartitionMachine["describe"]>, "groups" | "consumers">;

function* positionParts({ groups, consumers }: Positions, place: string): Generator<StatePart> {
  for (const { group, offset } of groups) {
    const value = offset === null ? "nothing committed" : `at ${offset}`;
    yield { name: `group ${group}${place}`, value };
  }
  for (const { consumer, nextOffset } of consumers) {
    yield { name: `HTTP consumer ${consumer}${place}`, value: `at ${nextOffset}` };
  }
}

function* positionsOf(machine: GroupMachine): Generator<StatePart> {
  const known = [...machine.positions.all()]
    .sort((one, other) => one.groupId < other.groupId ? -1 : 1);
  for (const { topic, partition, groups, consumers } of known) {
    const positions = { groups: groups.list(), consumers: consumers.list() };
    yield* positionParts(positions, ` in ${topic}/${partition}`);
  }
  for (const { name, lanes } of machine.list()) {
    for (const { topic, partition, table } of lanes.values()) {
      const value = `open from ${table.first}, next ${table.next}`;
      yield { name: `work group ${name} in ${topic}/${partition}`, value };
    }
  }
}

function* accountsOf(machine: BankMachine): Generator<StatePart> {
  const accounts = itemsOf<readonly [name: string, cents: number]>((last) => {
    const question = bankApp.encodeQuestion({ op: "accounts", after: last?.[0] ?? "" });
    return bankApp.decodeAnswer(machine.query(question));
  });
  for (const [name, cents] of accounts) {
    yield { name: `account ${name}`, value: formatCents(cents) };
  }
}

function* keysOf(machine: KvMachine): Generator<StatePart> {
  const entries = itemsOf<KeyValue>((last) => {
    const after = last?.key ?? EMPTY_BYTES;
    const question = kvApp.encodeQuestion({ op: "list", prefix: EMPTY_BYTES, after });
    return kvApp.decodeAnswer(machine.query(question));
  });
  for (const { key, value } of entries) {
    yield { name: `key ${displayText(key)}`, value: displayText(value) };
  }
}

/** The items of all pages; `ask` gives the page after the item `last`. */
function* itemsOf<Item>(ask: (last?: Item) => object): Generator<Item> {
  let last: Item | undefined;
  for (let more = true; more;) {
    const page = ask(last) as { readonly items: readonly Item[]; readonly more: boolean };
    yield* page.items;
    last = page.items.at(-1);
    more = page.more;
  }
}

function* metadataOf({ state }: MetadataMachine): Generator<StatePart> {
  for (const { id, address, alive } of state.sortedBrokers()) {
    yield { name: `broker ${id}`, value: `${address}, ${alive ? "alive" : "dead"}` };
  }
  for (const { name, partitions } of state.sortedTopics()) {
    for (const [number, { replicas, leader }] of partitions.entries()) {
      const nameOf = (id: string) => state.brokerOf(id)?.id ?? id;
      const led = leader === null ? "none" : nameOf(leader);
      const value = `on ${replicas.map(nameOf).join(", ")}, led by ${led}`;
      yield { name: `partition ${name}/${number}`, value };
    }
  }
}
