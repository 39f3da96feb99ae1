/**
 * MACHINE. From this level on homes coordinate groups. The level's entry freezes what the managers have of
 * them, so a home takes over the same, however often it asks.
 */

import * as t from "../../base/codec.ts";
import { pack, unpack } from "../../base/msgpack.ts";
import { HOMES_SINCE } from "../protocol/work.ts";
import { command } from "./command.ts";
import {
  type ConsumerGroup,
  groupCodec,
  type KafkaGroup,
  kafkaGroupCodec,
} from "./group_records.ts";

/** Homes have taken these groups over. */
export const forgetGroups = command({
  name: "groups.forget",
  since: HOMES_SINCE,
  fields: t.record({ groups: t.list(t.name) }),
  answer: t.record<Record<never, never>>({}),
  apply(state, { groups }) {
    for (const group of groups) state.removeGroup(group);
    return {};
  },
});

const movedGroup = t.record({ group: groupCodec, kafka: t.nullable(kafkaGroupCodec) });
/** A group with its members, as it travels to its home and is stored there. */
export type MovedGroup = t.Decoded<typeof movedGroup>;

/** An entry of the home's log must hold it. */
const MOST_BYTES = 2 ** 20;

export function encodeMoved(group: ConsumerGroup, kafka: KafkaGroup | null): Uint8Array {
  return pack(movedGroup.encode({ group, kafka }));
}

/** The same in no more than an entry: hundreds of members with thousands of topics have to join again. */
export function encodeForEntry(group: ConsumerGroup, kafka: KafkaGroup | null): Uint8Array {
  const packed = encodeMoved(group, kafka);
  if (packed.length <= MOST_BYTES) return packed;
  return encodeMoved({ ...group, members: [], partitions: [] }, kafka);
}

export function decodeMoved(packed: Uint8Array): MovedGroup {
  return movedGroup.decode(unpack(packed), "group");
}
