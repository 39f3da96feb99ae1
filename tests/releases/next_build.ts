/**
 * This module defines patches that simulate a future release. They add a feature level, a field of
 * a command and of the state, and a new log command, and they change the result of an existing
 * command.
 */

import { HIGHEST_LEVEL } from "../../lib/base/levels.ts";
import type { Patch } from "./builds.ts";

export const NEXT_LEVEL = HIGHEST_LEVEL + 1;

const LEVELS = "lib/base/levels.ts";
const TOPICS = "lib/manager/metadata/topics.ts";
const COMMANDS = "lib/partition/commands.ts";
const OWNER_FIELD = `  owner: t.since(${NEXT_LEVEL}, t.text, ""),\n`;

export const nextRelease: readonly Patch[] = [
  {
    file: LEVELS,
    find: `HIGHEST_LEVEL = ${HIGHEST_LEVEL};`,
    put: `HIGHEST_LEVEL = ${NEXT_LEVEL};`,
  },
  // Topics get an owner field.
  {
    file: "lib/protocol/metadata.ts",
    find: "    settings: topicSettings,\n  }, changed),",
    put: `  settings: topicSettings,\n${OWNER_FIELD}  }, changed),`,
  },
  {
    file: "lib/manager/metadata/state.ts",
    find: "  partitions: t.list(partitionCodec),\n",
    put: "  partitions: t.list(partitionCodec),\n" + OWNER_FIELD,
  },
  {
    file: TOPICS,
    find: "      settings: fields.settings,\n",
    put: "      settings: fields.settings,\n" +
      "      owner: fields.owner,\n",
  },
  {
    file: "lib/cli/shared/managers_client.ts",
    find: "name, partitions, settings };",
    put: 'name, partitions, settings, owner: name.startsWith("owned") ? "me" : "" };',
  },
  // The error for an existing topic gets a different message.
  {
    file: TOPICS,
    find: "`Cannot ${action}: it exists`",
    put: "`Cannot ${action}: ${(level ?? 1) >= " + NEXT_LEVEL +
      " ? 'there is one of that name' : 'it exists'}`",
  },
  {
    file: TOPICS,
    find: "  apply(state, fields, { timeMs }) {\n    const action = `create topic",
    put: "  apply(state, fields, { timeMs, level }) {\n    const action = `create topic",
  },
  // A new command commits the offsets of groups.
  {
    file: COMMANDS,
    find: "  commit: defineCommand(2,",
    put: "  commit_again: defineCommand(200, { group: t.name, generation: t.whole, member: " +
      `t.token, offset: t.whole }, ${NEXT_LEVEL}),\n` + "  commit: defineCommand(2,",
  },
  { file: COMMANDS, find: '  "commit",\n', put: '  "commit",\n  "commit_again",\n' },
  {
    file: "lib/partition/offsets/offset_tables.ts",
    find: '    case "commit":\n',
    put: '    case "commit_again":\n    case "commit":\n',
  },
  {
    file: "lib/coordinator/service/committed_offset_service.ts",
    find: "changeOffset(leadership.offsetManager, partitionRef, command)",
    put:
      "changeOffset(leadership.offsetManager, partitionRef, coordinatorPartition.replica.level >= " +
      NEXT_LEVEL +
      ' && command.kind === "commit" ? { ...command, kind: "commit_again" } : command)',
  },
];
