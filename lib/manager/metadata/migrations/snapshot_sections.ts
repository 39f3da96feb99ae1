/**
 * MACHINE. This module defines the parts of a metadata snapshot that exist for earlier releases. A
 * snapshot consists of named sections. This module has the old versions of sections, and the
 * sections that hold consumer groups at feature level 1.
 */

import * as t from "../../../base/encoding/codec.ts";
import { groupCodec, groupFields, kafkaGroupCodec } from "../groups/group_records.ts";
import { storedRequest } from "../requests.ts";
import { listSection, recordSection, type Section } from "../section_builders.ts";
import { sortedValues, topicCodec } from "../state.ts";

/**
 * Decodes version 1 of the `topics` section. Its partitions do not record which replicas have
 * started or are quarantined.
 */
export const decodeVersion1Topics = t.list(topicCodec).decode;

/** Decodes version 1 of the `requests` section, whose entries have no timestamp. */
export const decodeVersion1Requests =
  t.list(t.extended(storedRequest, { fields: 3, added: [0] })).decode;

/**
 * The fields of a group in version 1 of the `groups` section, which lacks the generation in which
 * the group was created.
 */
const { born: _, ...version1GroupFields } = groupFields;
const version1GroupCodec = t.record(version1GroupFields);

/** The sections for the consumer groups that the managers store at feature level 1. */
export const levelOneGroupSections: readonly Section[] = [
  listSection("groups", groupCodec, {
    all: (state) => sortedValues(state.groups),
    add: (state, group) => state.groups.set(group.name, group),
    decodeVersion1: (saved, description) =>
      t.list(version1GroupCodec).decode(saved, description).map((group) => ({
        ...group,
        born: 0,
        isKafka: false,
      })),
  }),
  recordSection("kafka_groups", kafkaGroupCodec, "name", (state) => state.kafkaGroups),
];
